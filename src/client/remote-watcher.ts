/** A watcher of a client. Each poll names the position from which to continue, so any member can answer the next one. */

import { checkWatchOptions, type Watched, type WatchOptions } from '../machines/watchers.ts'
import { type Deferred, deferred, settlesWithin } from '../node/util/async.ts'
import type { Clock } from '../node/util/clock.ts'
import type { EventPage } from './protocol.ts'

const stalenessCheckMs = 500

export interface RemoteFeed {
  readonly clock: Clock
  /** Returns the error for `failIfStale`, or `null`. */
  staleness(): Error | null
  /** Sends a request without a timeout. */
  request(type: 'position' | 'poll', options: WatchOptions, signal: AbortSignal): Promise<unknown>
  /** Calls `listener` when the client is closed. */
  onStop(listener: () => void): () => void
}

/** It is not a generator, which would start only at the first `next`, and whose `return` would not interrupt a pending one. */
export class RemoteWatcher implements AsyncIterableIterator<Watched<unknown>> {
  readonly #feed: RemoteFeed
  readonly #failsIfStale: boolean
  readonly #ended = new AbortController()
  /** The rest of one page, in reverse order. The next page is requested once this is empty. */
  #events: Watched<unknown>[] = []
  #changed: Deferred<void> = deferred()
  #error: unknown = null

  constructor(feed: RemoteFeed, options: WatchOptions) {
    checkWatchOptions(options)
    const { signal, failIfStale = false, ...selection } = options
    this.#feed = feed
    this.#failsIfStale = failIfStale
    const end = (): void => this.#end(null)
    const unsubscribe = feed.onStop(end)
    signal?.addEventListener('abort', end)
    this.#ended.signal.addEventListener('abort', () => {
      unsubscribe()
      signal?.removeEventListener('abort', end)
      this.#notify()
    })
    if (signal?.aborted === true) end()
    this.#read(selection).catch((error: unknown) => this.#end(error))
  }

  async next(): Promise<IteratorResult<Watched<unknown>>> {
    while (!this.#ended.signal.aborted) {
      const value = this.#events.pop()
      if (value === undefined) await this.#wait()
      else {
        if (this.#events.length === 0) this.#notify()
        return { done: false, value }
      }
    }
    const error = this.#error
    this.#error = null
    if (error !== null) throw error as Error
    return { done: true, value: undefined }
  }

  return(): Promise<IteratorResult<Watched<unknown>>> {
    this.#end(null)
    return Promise.resolve({ done: true, value: undefined })
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  async #read(selection: WatchOptions): Promise<void> {
    const feed = this.#feed
    const { signal } = this.#ended
    let after = selection.after ?? ((await feed.request('position', {}, signal)) as string)
    while (!signal.aborted)
      if (this.#events.length > 0) await this.#changed.promise
      else {
        const page = (await feed.request('poll', { ...selection, after }, signal)) as EventPage
        after = page.position
        this.#events = page.events.toReversed()
        this.#notify()
      }
  }

  async #wait(): Promise<unknown> {
    if (!this.#failsIfStale) return this.#changed.promise
    const error = this.#feed.staleness()
    return error === null
      ? settlesWithin(this.#feed.clock, stalenessCheckMs, this.#changed.promise)
      : this.#end(error)
  }

  #end(error: unknown): void {
    if (!this.#ended.signal.aborted) this.#error = error
    this.#ended.abort()
  }

  #notify(): void {
    this.#changed.resolve()
    this.#changed = deferred()
  }
}
