/** Streams the events of one machine on a member. A watcher reads the history when its consumer asks for the next event. */

import { OptionsError } from '../../core/errors.ts'
import { assertKnownOptions } from '../../core/validate.ts'
import { checkSignal } from '../../common/async.ts'
import { Cursor, type Feed } from './cursor.ts'
import { eventOf, sequenceOf, type StoredEvent, withoutBarrier } from './history.ts'
import type { TimeSlice } from '../../common/time-slice.ts'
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
  /**
   * The version that the machine's data had when the event was emitted: that of its latest completed migration, or 1. No migration
   * converts events, so the event of another version may not have the declared type.
   */
  readonly version: number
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

/** @throws OptionsError if an option is unknown or invalid */
export function checkWatchOptions(options: WatchOptions): void {
  assertKnownOptions('options', options, ['after', 'key', 'prefix', 'signal', 'failIfStale'])
  const { key, prefix, failIfStale = false } = options
  if (typeof failIfStale !== 'boolean') throw new OptionsError('failIfStale', 'true or false', failIfStale)
  if (key !== undefined && prefix !== undefined)
    throw new OptionsError('prefix', 'omitted with `key`', prefix)
  for (const [name, value] of Object.entries({ key, prefix }))
    if (value !== undefined && typeof value !== 'string') throw new OptionsError(name, 'a string', value)
  checkSignal(options.signal)
}

export class Watcher extends WatchStream<Watched<unknown>> {
  readonly #cursor: Cursor
  readonly #source: WatchSource
  readonly #failsIfStale: boolean

  constructor(feed: Feed, source: WatchSource, options: WatchOptions) {
    super(feed.name)
    checkWatchOptions(options)
    const { after, signal, failIfStale = false } = options
    this.#cursor = new Cursor(feed, options, () => {
      this.#cursor.skipOtherKeys()
      this.notify()
    })
    this.#source = source
    this.#failsIfStale = failIfStale

    const abort = (): void => this.end(null)
    const unsubscribe = source.onEnd((error) => this.end(error))
    const ignoreHealth = failIfStale ? source.onHealthChanged(() => this.notify()) : null
    signal?.addEventListener('abort', abort)
    this.ended.addEventListener('abort', () => {
      this.#cursor.close()
      unsubscribe()
      ignoreHealth?.()
      signal?.removeEventListener('abort', abort)
    })
    if (signal?.aborted === true) abort()
    else if (withoutBarrier in options && after === undefined) this.#cursor.resume(feed.history.last + 1)
    else
      (after === undefined ? this.#startNow() : this.#startAfter(after)).catch((error: unknown) =>
        this.end(error),
      )
  }

  async next(): Promise<IteratorResult<Watched<unknown>>> {
    const { history } = this.#cursor.feed
    const { slice } = this.#source
    try {
      while (!this.ended.aborted)
        if (this.#cursor.isWaiting) await this.#wait()
        else if (slice.isOver()) await slice.next()
        else {
          const sequence = this.#cursor.take() as number
          const stored = history.at(sequence) as StoredEvent
          const position = history.positionOf(sequence)
          return { done: false, value: { event: eventOf(stored), position, version: stored.version } }
        }
    } catch (error) {
      this.end(error)
    }
    return this.finalResult()
  }

  #wait(): Promise<void> | void {
    const error = this.#failsIfStale ? this.#source.staleness() : null
    return error === null ? this.changed() : this.end(error)
  }

  async #startNow(): Promise<void> {
    const { history } = this.#cursor.feed
    const present = this.#source.findPresent(this.ended)
    const sequence = present === null ? history.last + 1 : history.firstAfter(await present)
    if (!this.ended.aborted) this.#cursor.resume(sequence)
  }

  async #startAfter(position: string): Promise<void> {
    // The position may come from a member that is ahead of this one.
    if ((sequenceOf(position) ?? 0) > this.#cursor.feed.history.last)
      await this.#source.barrier({ signal: this.ended })
    if (!this.ended.aborted) this.#cursor.resumeAfter(position)
  }
}
