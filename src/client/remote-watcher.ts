/** A watcher of a client. Each poll names the position from which to continue, so any member can answer the next one. */

import { WatchStream } from '../machines/watch-stream.ts'
import { checkWatchOptions, type Watched, type WatchOptions } from '../machines/watchers.ts'
import { settlesWithin } from '../node/util/async.ts'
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

export class RemoteWatcher extends WatchStream<Watched<unknown>> {
  readonly #feed: RemoteFeed
  readonly #failsIfStale: boolean
  /** The rest of one page, in reverse order. The next page is requested once this is empty. */
  #events: Watched<unknown>[] = []

  constructor(feed: RemoteFeed, options: WatchOptions) {
    super()
    checkWatchOptions(options)
    const { signal, failIfStale = false, ...selection } = options
    this.#feed = feed
    this.#failsIfStale = failIfStale
    const end = (): void => this.end(null)
    const unsubscribe = feed.onStop(end)
    signal?.addEventListener('abort', end)
    this.ended.addEventListener('abort', () => {
      unsubscribe()
      signal?.removeEventListener('abort', end)
    })
    if (signal?.aborted === true) end()
    this.#read(selection).catch((error: unknown) => this.end(error))
  }

  async next(): Promise<IteratorResult<Watched<unknown>>> {
    while (!this.ended.aborted) {
      const value = this.#events.pop()
      if (value === undefined) await this.#wait()
      else {
        if (this.#events.length === 0) this.notify()
        return { done: false, value }
      }
    }
    return this.finalResult()
  }

  async #read(selection: WatchOptions): Promise<void> {
    const feed = this.#feed
    const signal = this.ended
    let after = selection.after ?? ((await feed.request('position', {}, signal)) as string)
    while (!signal.aborted)
      if (this.#events.length > 0) await this.changed()
      else {
        const page = (await feed.request('poll', { ...selection, after }, signal)) as EventPage
        after = page.position
        this.#events = page.events.toReversed()
        this.notify()
      }
  }

  async #wait(): Promise<unknown> {
    if (!this.#failsIfStale) return this.changed()
    const error = this.#feed.staleness()
    return error === null
      ? settlesWithin(this.#feed.clock, stalenessCheckMs, this.changed())
      : this.end(error)
  }
}
