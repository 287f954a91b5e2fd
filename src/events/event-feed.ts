/**
 * The events of a node for readers outside of its process: as lines of JSON, over whatever connection there is. Who is slow loses events and
 * is told so; who comes back goes on where it was; what a reader does or does not do costs the node nothing but a bounded amount of memory.
 */

import { UsageError } from '../core/errors.ts'
import type { Status } from '../core/status.ts'
import type { NodeId } from '../core/types.ts'
import {
  eventLine,
  type FeedHead,
  type FeedHello,
  type FeedLog,
  type FeedState,
  type FeedSummary,
  feedVersion,
  type JsonLimits,
  toJson,
} from './event-json.ts'
import { EventWindow } from './event-window.ts'
import type { NodeEvent } from '../node/events.ts'
import {
  type FeedLogReader,
  type FeedOptions,
  type ResolvedFeedOptions,
  resolveFeedOptions,
} from './feed-options.ts'
import { FeedReader, type FeedSink, type Missed } from './feed-reader.ts'

/** What the feed needs of a node; every RaftNode has it. */
export interface FeedSource {
  readonly id: NodeId
  /** What is so now. Throws if the storage has failed. */
  status(): Status
  /** All events from now on, until `signal` ends them; of more than `buffer` that wait the oldest are lost. */
  events(options: { readonly buffer: number; readonly signal: AbortSignal }): AsyncIterable<NodeEvent>
}

/** Where a reader that was here before has stopped. */
export interface FeedCursor {
  /** What `hello` has said. */
  readonly life: string
  /** Of the last event, state or summary that it got: a `sequence`, or a `to`. */
  readonly sequence: number
}

/** What a reader wants. */
export interface FeedRequest {
  /** Only events of these types; `null` for all. What it does not know of is no error. */
  readonly types?: readonly string[] | null | undefined
  /** Go on after this. What is not kept any more is summed up. `null` for from now on. */
  readonly after?: FeedCursor | null | undefined
}

/** What a line says, but for what every line begins with. */
type Said = Without<FeedHello> | Without<FeedState> | Without<FeedSummary>
type Without<Line extends FeedHead> = Omit<Line, 'v' | 'node'>

/** Events of one node for any number of readers. It listens to the node only while there are some, and for a while after. */
export class EventFeed {
  readonly #source: FeedSource
  readonly #log: FeedLogReader | null
  readonly #options: ResolvedFeedOptions
  readonly #limits: JsonLimits
  readonly #window: EventWindow
  readonly #readers = new Set<FeedReader>()
  #listening: AbortController | null = null
  #linger: ReturnType<typeof setTimeout> | null = null
  #isClosed = false

  /** @throws OptionsError if an option is out of range */
  constructor(source: FeedSource, options: FeedOptions = {}) {
    this.#source = source
    this.#options = resolveFeedOptions(options)
    const { maxBytes, maxEntries, keepEvents, keepChars } = this.#options
    this.#log = this.#options.log
    this.#limits = { maxBytes, maxEntries }
    this.#window = new EventWindow(keepEvents, keepChars)
  }

  /** How many readers there are. */
  get size(): number {
    return this.#readers.size
  }

  /**
   * Begins to send to a reader: `hello`, then events.
   * @returns ends it, when the connection is gone
   * @throws UsageError if the request is no proper one
   */
  open(sink: FeedSink, { types = null, after = null }: FeedRequest = {}): () => void {
    checkRequest(types, after)
    if (this.#isClosed) {
      sink.end?.()
      return () => {}
    }
    const start = this.#startOf(after)
    const wanted = types === null ? null : new Set(types)
    const { maxWaitingChars: maxWaiting } = this.#options
    const words = { summary: (missed: Missed) => this.#summary(missed), state: () => this.#state() }
    const reader = new FeedReader(this.#window, words, sink, start, { types: wanted, maxWaiting })
    this.#readers.add(reader)
    this.#listen()
    reader.say(this.#hello(!start.owesState))
    reader.pump()
    this.#sweep()
    return () => {
      reader.close()
      this.#sweep()
    }
  }

  /** Ends all readers, for good. */
  close(): void {
    this.#isClosed = true
    for (const reader of this.#readers) reader.close()
    this.#sweep()
    this.#stopListening()
  }

  /** Where a reader begins. A place that cannot be, of another life or in the future, is none. */
  #startOf(after: FeedCursor | null): { readonly next: number | null; readonly owesState: boolean } {
    const newest = this.#window.newest?.sequence
    const present = newest === undefined ? null : newest + 1
    if (after === null || after.life !== this.#options.life) return { next: present, owesState: true }
    const next = after.sequence + 1
    if (present !== null && next > present) return { next: present, owesState: true }
    const oldest = this.#window.oldest?.sequence ?? Infinity
    return { next, owesState: next < oldest }
  }

  #listen(): void {
    if (this.#linger !== null) clearTimeout(this.#linger)
    this.#linger = null
    if (this.#listening !== null) return
    const listening = new AbortController()
    this.#listening = listening
    void this.#take(listening)
  }

  async #take(listening: AbortController): Promise<void> {
    try {
      for await (const event of this.#source.events({ buffer: 8192, signal: listening.signal })) {
        if (listening.signal.aborted) return
        this.#add(event)
      }
    } finally {
      // The node has stopped.
      if (!listening.signal.aborted) this.close()
    }
  }

  #add(event: NodeEvent): void {
    const { sequence, type } = event
    const text = JSON.stringify(eventLine(event, this.#limits))
    this.#window.push({ sequence, type, text })
    for (const reader of this.#readers)
      // What a reader says it has seen already cannot be still to come.
      if (reader.next === null || reader.next > sequence) reader.next = sequence
    // First those that are up to date: nothing need be kept for them.
    if (this.#window.isOver) for (const reader of this.#readers) reader.pump()
    for (; this.#window.isOver; this.#window.dropOldest()) {
      const oldest = this.#window.oldest?.sequence ?? 0
      for (const reader of this.#readers) if ((reader.next ?? Infinity) <= oldest) reader.skip()
    }
    for (const reader of this.#readers) reader.pump()
    this.#sweep()
  }

  /** Readers that are gone are forgotten, and without any the node is not listened to for ever. */
  #sweep(): void {
    for (const reader of this.#readers) if (reader.isClosed) this.#readers.delete(reader)
    if (this.#readers.size > 0 || this.#listening === null || this.#linger !== null) return
    const timer = setTimeout(() => {
      this.#stopListening()
    }, this.#options.lingerMs)
    this.#linger = timer
    // In Node a timer keeps the process alive unless told otherwise; a browser has no such call.
    ;(timer as { unref?: () => void }).unref?.()
  }

  #stopListening(): void {
    if (this.#linger !== null) clearTimeout(this.#linger)
    this.#linger = null
    this.#listening?.abort()
    this.#listening = null
    // From now on events come and go without being seen.
    this.#window.clear()
  }

  #hello(resumed: boolean): string {
    const { life, now, time } = this.#options
    return this.#line({ type: 'hello', life, resumed, at: now(), time: time() })
  }

  #summary({ from, to, counts, unseen }: Missed): string {
    return this.#line({ type: 'summary', from, to, missed: Object.fromEntries(counts), unseen })
  }

  #state(): string {
    return this.#line({
      type: 'state',
      sequence: this.#window.newest?.sequence ?? null,
      at: this.#options.now(),
      status: orNull(() => toJson(this.#source.status(), this.#limits)),
      log: orNull(() => (this.#log === null ? null : logJson(this.#log, this.#limits))),
    })
  }

  #line({ type, ...said }: Said): string {
    return JSON.stringify({ v: feedVersion, type, node: this.#source.id, ...said })
  }
}

/** A storage that has failed makes no difference to who is only told of it. */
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
    throw badRequest('`types` to be names of events', 'Pass an array of strings, or nothing', types)
  if (after === null) return
  const { life, sequence } = after as Partial<Record<keyof FeedCursor, unknown>>
  if (typeof life !== 'string' || !Number.isSafeInteger(sequence) || (sequence as number) < 0)
    throw badRequest(
      '`after` to be a life and a sequence number >= 0',
      'Pass what the feed has said before',
      after,
    )
}

function badRequest(expected: string, fix: string, value: unknown): UsageError {
  return new UsageError('ERR_INVALID_ARGUMENT', `Expected ${expected}`, fix, value)
}
