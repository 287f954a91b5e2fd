/**
 * Publishes a node's events as JSON lines. The node never waits for a reader: a slow reader receives a
 * summary of the events that it missed, so memory use is bounded.
 */

import type { Entry, NodeId } from 'quorate-raft'
import type { NodeEvent, NodeStatus } from 'quorate-raft/cluster'
import { feedVersion, isPublished, toJson } from './format.ts'

/** The part of `RaftNode` that the feed uses. */
interface FeedSource {
  readonly id: NodeId
  /** Returns the current status. Throws if the storage has failed. */
  status(): NodeStatus
  /** Streams events until `signal` is aborted. Drops the oldest when more than `buffer` are queued. */
  events(options: { readonly buffer: number; readonly signal: AbortSignal }): AsyncIterable<NodeEvent>
}

/** The connection to a reader. Its methods must not throw. */
interface FeedSink {
  /**
   * Sends a line, which has no trailing newline. Must call `written` later, once the line has been flushed.
   */
  write(line: string, written: () => void): void
  /** Called when the feed closes. */
  end(): void
}

/** Options of {@link EventFeed.open}. */
export interface FeedRequest {
  /** The event types to send; by default all that the feed publishes. Unknown types are ignored. */
  readonly types?: readonly string[] | undefined
  /**
   * Resumes after the last `sequence` received in an `incarnation`. By default the reader receives only new
   * events.
   */
  readonly after?: { readonly incarnation: string; readonly sequence: number } | undefined
}

interface Reader {
  readonly sink: FeedSink
  readonly types: FeedRequest['types']
  /** The sequence number of the next event to send, or `null` until the first event arrives. */
  next: number | null
  /** Whether a `state` line follows the buffered events. */
  needsState: boolean
  unflushedChars: number
}

const defaults = {
  /** Limits of the events that are buffered for slow or reconnecting readers. */
  maxBufferedEvents: 8192,
  maxBufferedChars: 4 * 2 ** 20,
  /** Number of unflushed characters at which the feed stops writing to a reader. */
  highWaterMark: 256 * 2 ** 10,
  /** Time for which events are still buffered after the last reader disconnects. */
  lingerMs: 60_000,
  /** Returns the `entries` of a `state` line. See `trackRecentEntries`. */
  recentEntries: (): readonly Entry[] => [],
  /** Returns monotonic time in milliseconds. Must match the node's clock. */
  now: () => performance.now(),
}

/**
 * Publishes the events of one node to any number of readers. It subscribes to the node only while it has
 * readers, and for `lingerMs` afterwards.
 */
export class EventFeed {
  /** Identifies this run of the node. */
  readonly incarnation = crypto.randomUUID()
  readonly #source: FeedSource
  readonly #options: typeof defaults
  readonly #readers = new Set<Reader>()
  /** The latest events by sequence number, without gaps. All readers share them. */
  readonly #buffer = new Map<number, { readonly type: string; readonly text: string }>()
  #bufferedChars = 0
  /** The sequence number of the latest event, or `null` if the subscription has delivered none. */
  #latest: number | null = null
  #subscription: AbortController | null = null
  #lingerTimer: ReturnType<typeof setTimeout> | undefined
  #isClosed = false
  /** Whether a `state` line has shown the node as `starting`, and no later state was requested. */
  #wasStarting = false

  constructor(source: FeedSource, options: Partial<typeof defaults> = {}) {
    this.#source = source
    this.#options = { ...defaults, ...options }
  }

  /**
   * Adds a reader and sends it `hello`, followed by events.
   * @returns a function that removes the reader; call it when the connection closes
   */
  open(sink: FeedSink, { types, after }: FeedRequest = {}): () => void {
    if (this.#isClosed) {
      sink.end()
      return () => {}
    }
    const { incarnation } = this
    // Ignore a cursor that is from another incarnation or ahead of the feed.
    const hasCursor = after?.incarnation === incarnation && after.sequence <= (this.#latest ?? -1)
    const position = hasCursor ? after.sequence : this.#latest
    const resumed = hasCursor && (position === this.#latest || this.#buffer.has(after.sequence + 1))
    const next = position === null ? null : position + 1
    const reader: Reader = { sink, types, next, needsState: !resumed, unflushedChars: 0 }
    this.#readers.add(reader)
    clearTimeout(this.#lingerTimer)
    if (this.#subscription === null) void this.#subscribe()
    this.#send(
      reader,
      this.#line('hello', { incarnation, resumed, at: this.#options.now(), time: Date.now() }),
    )
    this.#flush(reader)
    return () => {
      if (this.#readers.delete(reader) && this.#readers.size === 0)
        this.#lingerTimer = setTimeout(() => this.#unsubscribe(), this.#options.lingerMs).unref()
    }
  }

  /** Closes the feed and all its readers. */
  close(): void {
    this.#isClosed = true
    for (const { sink } of this.#readers) sink.end()
    this.#readers.clear()
    this.#unsubscribe()
  }

  async #subscribe(): Promise<void> {
    this.#subscription = new AbortController()
    const { signal } = this.#subscription
    try {
      for await (const event of this.#source.events({ buffer: 8192, signal }))
        if (!signal.aborted) this.#add(event)
    } finally {
      // The node has stopped.
      if (!signal.aborted) this.close()
    }
  }

  #unsubscribe(): void {
    this.#subscription?.abort()
    this.#subscription = null
    // Later events are not recorded, so a reader could not resume from these.
    this.#clearBuffer()
  }

  #clearBuffer(): void {
    this.#buffer.clear()
    this.#bufferedChars = 0
    this.#latest = null
  }

  #add(event: NodeEvent): void {
    const { sequence, type } = event
    // The node has dropped events. The readers find their next event missing, and receive a summary.
    if (this.#latest !== sequence - 1) this.#clearBuffer()
    const text = JSON.stringify({ v: feedVersion, ...toJson(event), node: this.#source.id })
    this.#buffer.set(sequence, { type, text })
    this.#bufferedChars += text.length
    this.#latest = sequence
    // No event carries the cluster id or the initial configuration.
    const hasStarted = this.#wasStarting && this.#status()?.state !== 'starting'
    if (hasStarted) this.#wasStarting = false
    for (const reader of this.#readers) {
      reader.next ??= sequence
      reader.needsState ||= hasStarted
      this.#flush(reader)
    }
    const { maxBufferedEvents, maxBufferedChars } = this.#options
    while (
      this.#buffer.size > 1 &&
      (this.#buffer.size > maxBufferedEvents || this.#bufferedChars > maxBufferedChars)
    ) {
      const oldest = sequence - this.#buffer.size + 1
      this.#bufferedChars -= this.#buffer.get(oldest)?.text.length ?? 0
      this.#buffer.delete(oldest)
    }
  }

  /** Sends lines until the reader is up to date or its sink is full. */
  #flush(reader: Reader): void {
    while (this.#readers.has(reader) && reader.unflushedChars < this.#options.highWaterMark) {
      const [{ next, types }, latest] = [reader, this.#latest]
      if (next === null || latest === null || next > latest) {
        if (reader.needsState) this.#send(reader, this.#state())
        reader.needsState = false
        return
      }
      const event = this.#buffer.get(next)
      if (event === undefined) {
        // The reader continues with the latest event, which may be `fatal`.
        reader.next = latest
        reader.needsState = true
        this.#send(reader, this.#line('summary', { from: next, to: latest - 1 }))
      } else {
        reader.next = next + 1
        const isRequested = types?.includes(event.type) ?? true
        if (isRequested && isPublished(event.type)) this.#send(reader, event.text)
      }
    }
  }

  #send(reader: Reader, line: string): void {
    reader.unflushedChars += line.length
    reader.sink.write(line, () => {
      reader.unflushedChars -= line.length
      this.#flush(reader)
    })
  }

  /** A storage failure must not end the feed before the `fatal` event. */
  #status(): NodeStatus | null {
    try {
      return this.#source.status()
    } catch {
      return null
    }
  }

  #state(): string {
    const { now, recentEntries } = this.#options
    const status = this.#status()
    if (status?.state === 'starting') this.#wasStarting = true
    const entries = toJson(recentEntries())
    return this.#line('state', { sequence: this.#latest, at: now(), status: toJson(status), entries })
  }

  #line(type: 'hello' | 'state' | 'summary', body: object): string {
    return JSON.stringify({ v: feedVersion, type, node: this.#source.id, ...body })
  }
}
