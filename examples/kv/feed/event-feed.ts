/**
 * Publishes a node's events as JSON lines. The node never waits for a reader: a slow reader receives a summary of the
 * events that it missed, so memory use is bounded.
 */

import type { Entry, NodeEvent, NodeId, NodeStatus } from 'quorate'
import {
  eventLine,
  type FeedHeader,
  type FeedHello,
  type FeedState,
  type FeedSummary,
  feedVersion,
  type JsonLimits,
  toJson,
} from './format.ts'
import { EventBuffer, FeedReader, type FeedSink, type MissedEvents } from './feed-reader.ts'

/** The part of `RaftNode` that the feed uses. */
export interface FeedSource {
  readonly id: NodeId
  /** Returns the current status. Throws if the storage has failed. */
  status(): NodeStatus
  /** Streams events until `signal` is aborted. Drops the oldest when more than `buffer` are queued. */
  events(options: { readonly buffer: number; readonly signal: AbortSignal }): AsyncIterable<NodeEvent>
}

/** The position from which a reconnecting reader resumes. */
export interface FeedCursor {
  /** The `incarnation` of the previous `hello` line. */
  readonly incarnation: string
  /** The `sequence` of the last event or state received, or the `to` of the last summary. */
  readonly sequence: number
}

/** Options of {@link EventFeed.open}. */
export interface FeedRequest {
  /** The event types to send; by default all. Unknown types are ignored. */
  readonly types?: readonly string[] | null | undefined
  /** Resumes after this position. By default the reader receives only new events. */
  readonly after?: FeedCursor | null | undefined
}

/** A line without the common header fields. */
type LineBody = WithoutHeader<FeedHello> | WithoutHeader<FeedState> | WithoutHeader<FeedSummary>
type WithoutHeader<Line extends FeedHeader> = Omit<Line, 'v' | 'node'>

/**
 * Publishes the events of one node to any number of readers. It subscribes to the node only while it has readers, and
 * for `lingerMs` afterwards.
 */
export class EventFeed {
  readonly #source: FeedSource
  readonly #options: FeedOptions
  readonly #limits: JsonLimits
  readonly #buffer: EventBuffer
  readonly #readers = new Set<FeedReader>()
  #subscription: AbortController | null = null
  #lingerTimer: ReturnType<typeof setTimeout> | null = null
  #isClosed = false
  /** Whether a `state` line has shown the node as `starting`, and no later state was requested. */
  #wasStarting = false

  constructor(source: FeedSource, options: Partial<FeedOptions> = {}) {
    this.#source = source
    this.#options = { ...defaults(), ...options }
    const { maxBytes, maxEntries, maxBufferedEvents, maxBufferedChars } = this.#options
    this.#limits = { maxBytes, maxEntries }
    this.#buffer = new EventBuffer(maxBufferedEvents, maxBufferedChars)
  }

  /**
   * Adds a reader and sends it `hello`, followed by events.
   * @returns a function that removes the reader; call it when the connection closes
   */
  open(sink: FeedSink, { types = null, after = null }: FeedRequest = {}): () => void {
    if (this.#isClosed) {
      sink.end?.()
      return () => {}
    }
    const start = this.#startPosition(after)
    const typeFilter = types === null ? null : new Set(types)
    const { highWaterMark } = this.#options
    const formatter = { summary: (missed: MissedEvents) => this.#summary(missed), state: () => this.#state() }
    const reader = new FeedReader(this.#buffer, formatter, sink, start, { types: typeFilter, highWaterMark })
    this.#readers.add(reader)
    this.#subscribe()
    reader.send(this.#hello(!start.needsState))
    reader.flush()
    this.#removeClosedReaders()
    return () => {
      reader.close()
      this.#removeClosedReaders()
    }
  }

  /** Closes the feed and all its readers. */
  close(): void {
    this.#isClosed = true
    for (const reader of this.#readers) reader.close()
    this.#removeClosedReaders()
    this.#unsubscribe()
  }

  /** Returns a reader's start position. Ignores a cursor that is from another incarnation or ahead of the feed. */
  #startPosition(after: FeedCursor | null): { readonly next: number | null; readonly needsState: boolean } {
    const newest = this.#buffer.newest?.sequence
    const nextSequence = newest === undefined ? null : newest + 1
    if (after === null || after.incarnation !== this.#options.incarnation)
      return { next: nextSequence, needsState: true }
    const next = after.sequence + 1
    if (nextSequence !== null && next > nextSequence) return { next: nextSequence, needsState: true }
    const oldest = this.#buffer.oldest?.sequence ?? Infinity
    return { next, needsState: next < oldest }
  }

  #subscribe(): void {
    if (this.#lingerTimer !== null) clearTimeout(this.#lingerTimer)
    this.#lingerTimer = null
    if (this.#subscription !== null) return
    const subscription = new AbortController()
    this.#subscription = subscription
    void this.#consume(subscription)
  }

  async #consume(subscription: AbortController): Promise<void> {
    try {
      for await (const event of this.#source.events({ buffer: 8192, signal: subscription.signal })) {
        if (subscription.signal.aborted) return
        this.#add(event)
      }
    } finally {
      // The node has stopped.
      if (!subscription.signal.aborted) this.close()
    }
  }

  #add(event: NodeEvent): void {
    const { sequence, type } = event
    const text = JSON.stringify(eventLine(event, this.#limits))
    this.#buffer.push({ sequence, type, text })
    for (const reader of this.#readers)
      // A cursor that is ahead of the feed must not cause new events to be skipped.
      if (reader.next === null || reader.next > sequence) reader.next = sequence
    // No event carries the cluster id or the initial configuration.
    if (this.#wasStarting && this.#status()?.state !== 'starting') {
      this.#wasStarting = false
      for (const reader of this.#readers) reader.requestState()
    }
    // Flush before evicting, so that only slow readers miss events.
    if (this.#buffer.isOverCapacity) for (const reader of this.#readers) reader.flush()
    for (; this.#buffer.isOverCapacity; this.#buffer.dropOldest()) {
      const oldest = this.#buffer.oldest?.sequence ?? 0
      for (const reader of this.#readers) if ((reader.next ?? Infinity) <= oldest) reader.skip()
    }
    for (const reader of this.#readers) reader.flush()
    this.#removeClosedReaders()
  }

  /** Removes closed readers and starts the linger timer if none remain. */
  #removeClosedReaders(): void {
    for (const reader of this.#readers) if (reader.isClosed) this.#readers.delete(reader)
    if (this.#readers.size > 0 || this.#subscription === null || this.#lingerTimer !== null) return
    this.#lingerTimer = setTimeout(() => this.#unsubscribe(), this.#options.lingerMs).unref()
  }

  #unsubscribe(): void {
    if (this.#lingerTimer !== null) clearTimeout(this.#lingerTimer)
    this.#lingerTimer = null
    this.#subscription?.abort()
    this.#subscription = null
    // Later events are not recorded, so a reader could not resume from these.
    this.#buffer.clear()
  }

  #hello(resumed: boolean): string {
    const { incarnation, now, time } = this.#options
    return this.#line({ type: 'hello', incarnation, resumed, at: now(), time: time() })
  }

  #summary({ from, to, counts, unseen }: MissedEvents): string {
    return this.#line({ type: 'summary', from, to, missed: Object.fromEntries(counts), unseen })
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
    const status = this.#status()
    if (status?.state === 'starting') this.#wasStarting = true
    return this.#line({
      type: 'state',
      sequence: this.#buffer.newest?.sequence ?? null,
      at: this.#options.now(),
      status: toJson(status, this.#limits),
      entries: toJson(this.#options.recentEntries(), this.#limits),
    })
  }

  #line({ type, ...body }: LineBody): string {
    return JSON.stringify({ v: feedVersion, type, node: this.#source.id, ...body })
  }
}

/** Options of {@link EventFeed}. */
export interface FeedOptions {
  /** Maximum number of events buffered for slow or reconnecting readers. */
  readonly maxBufferedEvents: number
  /** Maximum total length of the buffered events, in characters. */
  readonly maxBufferedChars: number
  /** Number of unflushed characters at which the feed stops writing to a reader. */
  readonly highWaterMark: number
  /** Payloads are truncated to this many bytes. */
  readonly maxBytes: number
  /** The entry lists of events are truncated to this many entries. */
  readonly maxEntries: number
  /** Time in milliseconds for which events are still buffered after the last reader disconnects. */
  readonly lingerMs: number
  /** Returns the `entries` of a `state` line. See `trackRecentEntries`. */
  readonly recentEntries: () => readonly Entry[]
  /** Identifies this run of the node. Must differ after each restart. */
  readonly incarnation: string
  /** Returns monotonic time in milliseconds. Must match the node's clock. */
  readonly now: () => number
  /** Returns Unix time in milliseconds. */
  readonly time: () => number
}

const defaults = (): FeedOptions => ({
  maxBufferedEvents: 8192,
  maxBufferedChars: 4 * 2 ** 20,
  highWaterMark: 256 * 2 ** 10,
  maxBytes: 256,
  maxEntries: 64,
  lingerMs: 60_000,
  recentEntries: () => [],
  incarnation: crypto.randomUUID(),
  now: () => performance.now(),
  time: () => Date.now(),
})
