/**
 * Publishes a node's events as JSON lines. The node never waits for a reader: a slow reader receives a summary of the
 * events that it missed, so memory use is bounded.
 */

import { assertInteger, withDefaults } from '../core/validate.ts'
import { UsageError } from '../core/errors.ts'
import type { NodeId } from '../core/types.ts'
import type { NodeStatus } from '../node/driver.ts'
import type { NodeEvent } from '../node/events.ts'
import type { AsyncStorage } from '../storage/storage.ts'
import {
  eventLine,
  type FeedHeader,
  type FeedHello,
  type FeedLog,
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
 *
 * @example
 * ```ts
 * import type { WebSocket } from 'ws'
 * import { EventFeed } from 'quorate/events'
 *
 * declare const socket: WebSocket
 *
 * const feed = new EventFeed(node)
 * const close = feed.open({ write: (line, written) => socket.send(line, written) })
 * socket.on('close', close)
 * ```
 */
export class EventFeed {
  readonly #source: FeedSource
  readonly #log: FeedLogReader | null
  readonly #options: ResolvedFeedOptions
  readonly #limits: JsonLimits
  readonly #buffer: EventBuffer
  readonly #readers = new Set<FeedReader>()
  #subscription: AbortController | null = null
  #lingerTimer: ReturnType<typeof setTimeout> | null = null
  #isClosed = false
  /** Whether a `state` line has shown the node as `starting`, and no later state was requested. */
  #wasStarting = false

  /** @throws OptionsError if an option is out of range */
  constructor(source: FeedSource, options: FeedOptions = {}) {
    this.#source = source
    this.#options = resolveFeedOptions(options)
    const { maxBytes, maxEntries, maxBufferedEvents, maxBufferedChars } = this.#options
    this.#log = this.#options.log
    this.#limits = { maxBytes, maxEntries }
    this.#buffer = new EventBuffer(maxBufferedEvents, maxBufferedChars)
  }

  /** The number of readers. */
  get size(): number {
    return this.#readers.size
  }

  /**
   * Adds a reader and sends it `hello`, followed by events.
   * @returns a function that removes the reader; call it when the connection closes
   * @throws UsageError if `types` or `after` is invalid
   */
  open(sink: FeedSink, { types = null, after = null }: FeedRequest = {}): () => void {
    checkRequest(types, after)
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
    const timer = setTimeout(() => {
      this.#unsubscribe()
    }, this.#options.lingerMs)
    this.#lingerTimer = timer
    // The timer must not keep a Node process alive. Browsers have no unref().
    ;(timer as { unref?: () => void }).unref?.()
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

  #status(): NodeStatus | null {
    return orNull(() => this.#source.status())
  }

  #state(): string {
    const status = this.#status()
    if (status?.state === 'starting') this.#wasStarting = true
    return this.#line({
      type: 'state',
      sequence: this.#buffer.newest?.sequence ?? null,
      at: this.#options.now(),
      status: toJson(status, this.#limits),
      log: orNull(() => (this.#log === null ? null : logJson(this.#log, this.#limits))),
    })
  }

  #line({ type, ...body }: LineBody): string {
    return JSON.stringify({ v: feedVersion, type, node: this.#source.id, ...body })
  }
}

/** Returns `null` if `read` throws. A storage failure must not end the feed before the `fatal` event. */
function orNull<T>(read: () => T): T | null {
  try {
    return read()
  } catch {
    return null
  }
}

function logJson(log: FeedLogReader, limits: JsonLimits): FeedLog | null {
  const [firstIndex, lastIndex] = [log.firstIndex(), log.lastIndex()]
  const term = log.term(firstIndex - 1)
  if (typeof term !== 'number') return null
  const lo = Math.max(firstIndex, lastIndex + 1 - limits.maxEntries)
  const entries = lo > lastIndex ? [] : log.entries(lo, lastIndex + 1, Infinity)
  if (typeof entries === 'string') return null
  return { compacted: { index: firstIndex - 1, term }, lastIndex, entries: toJson(entries, limits) }
}

function checkRequest(types: unknown, after: unknown): void {
  if (types !== null && !(Array.isArray(types) && types.every((type) => typeof type === 'string')))
    throw badRequest('`types` to list event names', 'Pass an array of strings, or omit it', types)
  if (after === null) return
  const { incarnation, sequence } = after as Partial<Record<keyof FeedCursor, unknown>>
  if (typeof incarnation !== 'string' || !Number.isSafeInteger(sequence) || (sequence as number) < 0)
    throw badRequest(
      '`after` to have a string `incarnation` and an integer `sequence` >= 0',
      'Pass the values last received from the feed',
      after,
    )
}

function badRequest(expected: string, fix: string, value: unknown): UsageError {
  return new UsageError('ERR_INVALID_ARGUMENT', `Expected ${expected}`, fix, value)
}

/** The storage methods that the feed uses. */
export type FeedLogReader = Pick<AsyncStorage, 'firstIndex' | 'lastIndex' | 'term' | 'entries'>

/** Options of {@link EventFeed}. */
export interface FeedOptions {
  /**
   * Maximum number of events buffered for slow or reconnecting readers.
   * @defaultValue 8,192
   */
  readonly maxBufferedEvents?: number | undefined
  /**
   * Maximum total length of the buffered events, in characters.
   * @defaultValue 4 Mi
   */
  readonly maxBufferedChars?: number | undefined
  /**
   * Number of unflushed characters at which the feed stops writing to a reader.
   * @defaultValue 256 Ki
   */
  readonly highWaterMark?: number | undefined
  /**
   * Payloads are truncated to this many bytes.
   * @defaultValue 256
   */
  readonly maxBytes?: number | undefined
  /**
   * Entry lists are truncated to this many entries.
   * @defaultValue 64
   */
  readonly maxEntries?: number | undefined
  /**
   * Time in milliseconds for which events are still buffered after the last reader disconnects.
   * @defaultValue 60,000
   */
  readonly lingerMs?: number | undefined
  /** The node's log, such as `node.log`. If set, `state` lines include the tail of the log. */
  readonly log?: FeedLogReader | undefined
  /**
   * Identifies this run of the node. Must differ after each restart.
   * @defaultValue a random id
   */
  readonly incarnation?: string | undefined
  /** Returns monotonic time in milliseconds. Must match the node's clock. Defaults to `performance.now`. */
  readonly now?: (() => number) | undefined
  /** Returns Unix time in milliseconds. Defaults to `Date.now`. */
  readonly time?: (() => number) | undefined
}

const defaults = () => ({
  maxBufferedEvents: 8192,
  maxBufferedChars: 4 * 2 ** 20,
  highWaterMark: 256 * 2 ** 10,
  maxBytes: 256,
  maxEntries: 64,
  lingerMs: 60_000,
  log: null,
  incarnation: null,
  now: () => performance.now(),
  time: () => Date.now(),
})

type ResolvedFeedOptions = ReturnType<typeof resolveFeedOptions>

function resolveFeedOptions(input: FeedOptions) {
  const { incarnation, ...options } = withDefaults(input, defaults)
  for (const name of ['maxBufferedEvents', 'maxBufferedChars', 'maxBytes', 'maxEntries', 'lingerMs'] as const)
    assertInteger(name, options[name], 0)
  assertInteger('highWaterMark', options.highWaterMark, 1)
  return { ...options, incarnation: incarnation ?? randomId() }
}

function randomId(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(12))
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')
}
