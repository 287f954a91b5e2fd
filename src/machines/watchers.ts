/**
 * Streams the events of one machine. A watcher has no queue: it reads the history when its consumer asks for the next event.
 * A watcher that has read everything waits in an index by key, so the events of other keys cost it nothing.
 */

import { describeValue, OptionsError } from '../core/errors.ts'
import { assertKnownOptions } from '../core/validate.ts'
import { checkSignal } from '../node/util/async.ts'
import { PositionError } from './errors.ts'
import { eventOf, type History, sequenceOf } from './history.ts'
import type { TimeSlice } from './time-slice.ts'
import { WatchStream } from './watch-stream.ts'

/** Options of `watch`. */
export interface WatchOptions {
  /**
   * The position of an event or a query, from any member.
   * @defaultValue the cluster's present. A member that is starting or cut off first catches up, and skips the events that it
   * replays. The events of commands that this member proposes after the call are always included
   */
  readonly after?: string | undefined
  /** Selects the events with this key. */
  readonly key?: string | undefined
  /** Selects the events whose keys start with this string. */
  readonly prefix?: string | undefined
  /** Ends the stream. */
  readonly signal?: AbortSignal | undefined
  /**
   * Makes the stream throw a `RefusedError` with the reason `stale` instead of waiting, while the member is cut off from the
   * quorum, is stalled or is lagging. The member notices that after five election timeouts, so an election is no error.
   * @defaultValue false
   */
  readonly failIfStale?: boolean | undefined
}

/** An item of the stream that `watch` returns. */
export interface Watched<Event> {
  /** A copy of the emitted event. */
  readonly event: Event
  /** An opaque string. Pass it as `after` to resume with the next event. */
  readonly position: string
}

/** What a watcher needs from the node. */
export interface WatchSource {
  readonly slice: TimeSlice
  barrier(options: { readonly signal: AbortSignal }): Promise<unknown>
  /** Returns the revision of the cluster's present, or `null` if this member's own state will do. */
  findPresent(signal: AbortSignal): Promise<number> | null
  /** Returns the error for `failIfStale`, or `null` unless the member is stale. */
  staleness(): Error | null
  /** Returns a function that removes the listener. */
  onHealthChanged(listener: () => void): () => void
  /** Calls `listener` once the node no longer serves requests: with `null` after `stop()`, and otherwise with the error. */
  onEnd(listener: (error: Error | null) => void): () => void
}

/** The watchers that have read all their events. */
export class WaitingWatchers {
  readonly #byKey = new Map<string, Set<Watcher>>()
  /** By the length of the prefix, so that an event needs one lookup per length. */
  readonly #byPrefix = new Map<number, Map<string, Set<Watcher>>>()

  add(watcher: Watcher): void {
    const { selector, isPrefix } = watcher
    const index = isPrefix
      ? (this.#byPrefix.get(selector.length) ?? new Map<string, Set<Watcher>>())
      : this.#byKey
    if (isPrefix) this.#byPrefix.set(selector.length, index)
    index.set(selector, (index.get(selector) ?? new Set()).add(watcher))
  }

  delete(watcher: Watcher): void {
    const { selector, isPrefix } = watcher
    const index = isPrefix ? this.#byPrefix.get(selector.length) : this.#byKey
    const watchers = index?.get(selector)
    watchers?.delete(watcher)
    if (watchers?.size === 0) index?.delete(selector)
    if (isPrefix && index?.size === 0) this.#byPrefix.delete(selector.length)
  }

  /** Resumes the watchers that select a new event. */
  emitted(key: string, sequence: number): void {
    if (this.#byKey.size > 0) resumeAll(this.#byKey.get(key), sequence)
    if (this.#byPrefix.size === 0) return
    for (const [length, index] of this.#byPrefix) resumeAll(index.get(key.slice(0, length)), sequence)
  }

  /** Resumes all watchers, because a snapshot has brought the events from `sequence` on. */
  restored(sequence: number): void {
    for (const index of [this.#byKey, ...this.#byPrefix.values()])
      for (const watchers of index.values()) resumeAll(watchers, sequence)
  }
}

function resumeAll(watchers: ReadonlySet<Watcher> | undefined, sequence: number): void {
  if (watchers !== undefined) for (const watcher of watchers) watcher.resume(sequence)
}

/** @throws OptionsError if an option is unknown or invalid */
export function checkWatchOptions(options: WatchOptions): void {
  assertKnownOptions('options', options, ['after', 'key', 'prefix', 'signal', 'failIfStale'])
  const { key, prefix, failIfStale = false } = options
  if (typeof failIfStale !== 'boolean') throw new OptionsError('failIfStale', 'true or false', failIfStale)
  if (key !== undefined && prefix !== undefined)
    throw new OptionsError('prefix', 'omitted with `key`', prefix)
  if (typeof (key ?? prefix ?? '') !== 'string')
    throw new OptionsError(key === undefined ? 'prefix' : 'key', 'a string', key ?? prefix)
  checkSignal(options.signal)
}

interface Feed {
  readonly name: string
  readonly history: History
  readonly waiting: WaitingWatchers
}

export class Watcher extends WatchStream<Watched<unknown>> {
  readonly selector: string
  readonly isPrefix: boolean
  readonly #feed: Feed
  readonly #source: WatchSource
  /** The sequence number from which to read, or `null` while the watcher is starting or waiting. */
  #next: number | null = null
  readonly #failsIfStale: boolean
  #hasStarted = false

  constructor(feed: Feed, source: WatchSource, options: WatchOptions) {
    super()
    checkWatchOptions(options)
    const { after, key, prefix, signal, failIfStale = false } = options
    this.selector = key ?? prefix ?? ''
    this.isPrefix = key === undefined
    this.#feed = feed
    this.#source = source
    this.#failsIfStale = failIfStale

    const abort = (): void => this.end(null)
    const unsubscribe = source.onEnd((error) => this.end(error))
    const ignoreHealth = failIfStale ? source.onHealthChanged(() => this.notify()) : null
    signal?.addEventListener('abort', abort)
    this.ended.addEventListener('abort', () => {
      feed.waiting.delete(this)
      unsubscribe()
      ignoreHealth?.()
      signal?.removeEventListener('abort', abort)
    })
    if (signal?.aborted === true) abort()
    else
      (after === undefined ? this.#startNow() : this.#startAfter(after)).catch((error: unknown) =>
        this.end(error),
      )
  }

  /** The position of the machine's latest event while the watcher waits for a later one, and otherwise `null`. */
  get idlePosition(): string | null {
    const { history } = this.#feed
    const isWaiting = this.#hasStarted && this.#next === null && !this.ended.aborted
    return isWaiting ? history.positionOf(history.last) : null
  }

  async next(): Promise<IteratorResult<Watched<unknown>>> {
    const { name, history } = this.#feed
    const { slice } = this.#source
    while (!this.ended.aborted) {
      const sequence = this.#next
      const stored = sequence === null ? undefined : history.at(sequence)
      if (sequence === null) await this.#wait()
      else if (stored === undefined) {
        const summary = `Cannot continue to watch ${name}: the watcher needs event ${sequence}, but the history starts at ${history.first}`
        this.end(new PositionError('expired', summary))
      } else if (slice.isOver()) await slice.next()
      else {
        this.#seek(sequence + 1)
        return {
          done: false,
          value: { event: eventOf(stored), position: history.positionOf(sequence) },
        }
      }
    }
    return this.finalResult()
  }

  /** Continues with the first selected event from `sequence` on. */
  resume(sequence: number): void {
    this.#seek(sequence)
    if (this.#next !== null) this.notify()
  }

  #wait(): Promise<void> | void {
    const error = this.#failsIfStale ? this.#source.staleness() : null
    return error === null ? this.changed() : this.end(error)
  }

  async #startNow(): Promise<void> {
    const { history } = this.#feed
    const present = this.#source.findPresent(this.ended)
    const sequence = present === null ? history.last + 1 : history.firstAfter(await present)
    if (!this.ended.aborted) this.resume(sequence)
  }

  async #startAfter(position: string): Promise<void> {
    const { name, history } = this.#feed
    const sequence = sequenceOf(position)
    // The position may come from a member that is ahead of this one.
    if (sequence !== null && sequence > history.last) await this.#source.barrier({ signal: this.ended })
    if (this.ended.aborted) return
    const summary = `Cannot watch ${name} after the position ${describeValue(position)}`
    if (sequence !== null && sequence > 0 && sequence < history.first)
      throw new PositionError('expired', `${summary}: the history starts at event ${history.first}`, position)
    if (sequence === null || sequence > history.last || history.positionOf(sequence) !== position)
      throw new PositionError('unknown', `${summary}: this machine has no such event`, position)
    this.resume(sequence + 1)
  }

  /** Skips the events of other keys at once. If it left them for later, they could push a slow watcher out of the history. */
  #seek(from: number): void {
    const { history, waiting } = this.#feed
    const wasWaiting = this.#next === null
    this.#hasStarted = true
    this.#next = null
    for (let sequence = from; sequence <= history.last && this.#next === null; sequence++) {
      const key = history.at(sequence)?.key
      if (key === undefined || (this.isPrefix ? key.startsWith(this.selector) : key === this.selector))
        this.#next = sequence
    }
    if (this.#next === null) waiting.add(this)
    else if (wasWaiting) waiting.delete(this)
  }
}
