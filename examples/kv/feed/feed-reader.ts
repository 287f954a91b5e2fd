/** Flow control for the readers of an event feed. */

/** The connection to a reader. Its methods must not throw. */
export interface FeedSink {
  /** Sends a line, which has no trailing newline. Must call `written` once the line has been flushed. */
  write(line: string, written: () => void): void
  /** Called when the reader is closed. */
  end?(): void
}

/** Formats the lines that are not events. */
interface LineFormatter {
  summary(missed: MissedEvents): string
  state(): string
}

/** A range of events that a reader missed. */
export interface MissedEvents {
  readonly from: number
  to: number
  /** The number of missed events by type. */
  readonly counts: Map<string, number>
  /** The number of missed events that are not in the buffer, so their type is unknown. */
  unseen: number
}

/** Tracks one reader's position and writes to its sink with backpressure. */
export class FeedReader {
  /** The sequence number of the next event to send, or `null` until the first event arrives. */
  next: number | null
  readonly #buffer: EventBuffer
  readonly #types: ReadonlySet<string> | null
  readonly #sink: FeedSink
  readonly #formatter: LineFormatter
  readonly #highWaterMark: number
  #unflushedChars = 0
  #missed: MissedEvents | null = null
  #needsState: boolean
  #isFlushing = false
  #isClosed = false

  constructor(
    buffer: EventBuffer,
    formatter: LineFormatter,
    sink: FeedSink,
    start: { readonly next: number | null; readonly needsState: boolean },
    limits: { readonly types: ReadonlySet<string> | null; readonly highWaterMark: number },
  ) {
    this.#buffer = buffer
    this.#formatter = formatter
    this.#sink = sink
    this.next = start.next
    this.#needsState = start.needsState
    this.#types = limits.types
    this.#highWaterMark = limits.highWaterMark
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#sink.end?.()
  }

  /** Sends a line, ignoring backpressure. */
  send(line: string): void {
    if (this.#isClosed) return
    this.#unflushedChars += line.length
    this.#sink.write(line, () => {
      this.#unflushedChars -= line.length
      this.flush()
    })
  }

  /** Sends buffered lines until the reader is up to date or the sink is full. */
  flush(): void {
    // A synchronous sink re-enters through its callback.
    if (this.#isFlushing) return
    this.#isFlushing = true
    try {
      while (!this.#isClosed && this.#unflushedChars < this.#highWaterMark && this.#sendNext()) continue
    } finally {
      this.#isFlushing = false
    }
  }

  /** Schedules a `state` line after the buffered events. */
  requestState(): void {
    this.#needsState = true
  }

  /** Skips to the end of the buffer and records the skipped events as missed. */
  skip(): void {
    const newest = this.#buffer.newest
    if (this.next === null || newest === undefined || newest.sequence < this.next) return
    this.#missed ??= { from: this.next, to: newest.sequence, counts: new Map(), unseen: 0 }
    const missed = this.#missed
    missed.to = newest.sequence
    let bufferedCount = 0
    for (const { type } of this.#buffer.since(this.next)) {
      bufferedCount++
      if (this.#matchesFilter(type)) missed.counts.set(type, (missed.counts.get(type) ?? 0) + 1)
    }
    missed.unseen += newest.sequence + 1 - this.next - bufferedCount
    this.next = newest.sequence + 1
  }

  /** Advances by one line. Returns `false` if there is nothing to send. */
  #sendNext(): boolean {
    if (this.#missed !== null) {
      this.skip()
      return this.#sendSummary(this.#missed)
    }
    const line = this.next === null ? undefined : this.#buffer.from(this.next)
    if (line === undefined || this.next === null) return this.#sendState()
    if (line.sequence > this.next) {
      const gap = {
        from: this.next,
        to: line.sequence - 1,
        counts: new Map(),
        unseen: line.sequence - this.next,
      }
      this.next = line.sequence
      return this.#sendSummary(gap)
    }
    this.next++
    if (this.#matchesFilter(line.type)) this.send(line.text)
    return true
  }

  #sendSummary(missed: MissedEvents): true {
    this.#missed = null
    this.#needsState = true
    this.send(this.#formatter.summary(missed))
    return true
  }

  #sendState(): boolean {
    if (!this.#needsState) return false
    this.#needsState = false
    this.send(this.#formatter.state())
    return true
  }

  #matchesFilter(type: string): boolean {
    return this.#types === null || this.#types.has(type)
  }
}

export interface BufferedLine {
  readonly sequence: number
  readonly type: string
  readonly text: string
}

/** A bounded buffer of recent serialized events, ordered by sequence number and shared by all readers. */
export class EventBuffer {
  readonly #maxEvents: number
  readonly #maxChars: number
  #lines: BufferedLine[] = []
  // Index of the oldest live line. Dropped lines are removed in batches because shift() is O(n).
  #head = 0
  #chars = 0

  constructor(maxEvents: number, maxChars: number) {
    this.#maxEvents = maxEvents
    this.#maxChars = maxChars
  }

  get oldest(): BufferedLine | undefined {
    return this.#lines[this.#head]
  }

  get newest(): BufferedLine | undefined {
    return this.#lines.length > this.#head ? this.#lines[this.#lines.length - 1] : undefined
  }

  get isOverCapacity(): boolean {
    return this.#lines.length - this.#head > this.#maxEvents || this.#chars > this.#maxChars
  }

  push(line: BufferedLine): void {
    this.#lines.push(line)
    this.#chars += line.text.length
  }

  dropOldest(): void {
    const line = this.oldest
    if (line === undefined) return
    this.#chars -= line.text.length
    this.#head++
    if (this.#head < 1024 || this.#head * 2 < this.#lines.length) return
    this.#lines = this.#lines.slice(this.#head)
    this.#head = 0
  }

  clear(): void {
    this.#lines = []
    this.#head = 0
    this.#chars = 0
  }

  /** Returns the first line at or after `sequence`. */
  from(sequence: number): BufferedLine | undefined {
    return this.#lines[this.#lowerBound(sequence)]
  }

  /** Returns all lines at or after `sequence`. */
  since(sequence: number): readonly BufferedLine[] {
    return this.#lines.slice(this.#lowerBound(sequence))
  }

  #lowerBound(sequence: number): number {
    let [lo, hi] = [this.#head, this.#lines.length]
    while (lo < hi) {
      const middle = (lo + hi) >>> 1
      if ((this.#lines[middle] as BufferedLine).sequence < sequence) lo = middle + 1
      else hi = middle
    }
    return lo
  }
}
