/** What the watchers of members (watchers.ts) and of clients (client/remote-watcher.ts) have in common. */

import { type Deferred, deferred } from '../../common/time/async.ts'
import { errorOfCall } from '../api/errors.ts'
import type { WatchStream } from '../api/watch.ts'

/**
 * A subclass implements `next`: it awaits `changed` until it has an item, and returns `finalResult` once the
 * stream has ended. The stream is not a generator, because a generator would start only at the first `next`,
 * and its `return` would not interrupt a pending `next`.
 */
export abstract class BaseWatcher<Item> implements WatchStream<Item> {
  readonly #machine: string
  readonly #ended = new AbortController()
  #changed: Deferred<void> | null = null
  #error: unknown = null
  /** Is aborted when the stream ends. */
  protected readonly ended: AbortSignal = this.#ended.signal

  constructor(machine: string) {
    this.#machine = machine
  }

  abstract get position(): string | undefined

  abstract next(): Promise<IteratorResult<Item>>

  return(): Promise<IteratorResult<Item>> {
    this.end(null)
    return Promise.resolve({ done: true, value: undefined })
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  /** Ends the stream with an error, or normally with `null`. Only the first call has an effect. */
  protected end(error: unknown): void {
    if (this.ended.aborted) return
    this.#error = error
    this.#ended.abort()
    this.notify()
  }

  /** The result of `next` after the end. Like a generator, the stream throws its error only once. */
  protected finalResult(): IteratorResult<Item> {
    const error = this.#error
    this.#error = null
    if (error !== null) throw errorOfCall(error, this.#machine, 'watch')
    return { done: true, value: undefined }
  }

  /** Resolves at the next call of `notify`. */
  protected changed(): Promise<void> {
    return (this.#changed ??= deferred()).promise
  }

  protected notify(): void {
    this.#changed?.resolve()
    this.#changed = null
  }
}
