/**
 * Warns if a call of the snapshot store hangs, as on a network volume that has gone away. Such a call stops
 * the compaction or a follower's transfer without any error. The call is not cancelled, because it may still
 * complete, and the node's health does not change, because its log still works.
 *
 * Only the time in which the node waits for the store counts. A `save` also waits for its chunks, and a
 * `read` for its consumer, either of which may be a slow peer.
 */

import { promiseTry } from '../../common/time/async.ts'
import type { SnapshotRef, SnapshotStore } from '../../storage/snapshot-store.ts'
import type { Config } from '../runtime/config.ts'

type Options = Config<'clock' | 'log'>

const warningIntervalMs = 60_000

/** Wraps a store, and times each of its calls. */
export class WatchedStore implements SnapshotStore {
  readonly #options: Options
  readonly #store: SnapshotStore
  /** The functions that cancel the running timers. */
  readonly #timers = new Set<() => void>()
  #isStopped = false

  constructor(options: Options, store: SnapshotStore) {
    this.#options = options
    this.#store = store
  }

  async save(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<SnapshotRef> {
    let cancel = this.#startTimer('save')
    // A store that has failed may still be waiting for a chunk, whose arrival must not start a timer.
    let isSettled = false
    const restartTimer = (): void => {
      cancel()
      if (!isSettled) cancel = this.#startTimer('save')
    }
    // This generator runs from the store's request for a chunk until the store has that chunk.
    async function* timed(): AsyncGenerator<Uint8Array> {
      try {
        cancel()
        for await (const chunk of chunks) {
          restartTimer()
          yield chunk
          cancel()
        }
      } finally {
        restartTimer()
      }
    }

    try {
      return await this.#store.save(timed())
    } finally {
      isSettled = true
      cancel()
    }
  }

  async *read(ref: SnapshotRef): AsyncGenerator<Uint8Array> {
    let cancel = this.#startTimer('read')
    try {
      for await (const chunk of this.#store.read(ref)) {
        cancel()
        try {
          yield chunk
        } finally {
          // If the consumer has ended the iteration, the store may hang while it closes its reader.
          cancel = this.#startTimer('read')
        }
      }
    } finally {
      cancel()
    }
  }

  delete(ref: SnapshotRef): Promise<void> {
    return this.#watch('delete', () => this.#store.delete(ref))
  }

  prune(keep: SnapshotRef | null): Promise<void> {
    return this.#watch('prune', () => this.#store.prune(keep))
  }

  isEmpty(): Promise<boolean> {
    // A store without this method is taken to be empty, so that it prevents no start.
    return this.#watch('isEmpty', async () => (await this.#store.isEmpty?.()) ?? true)
  }

  /** Ends the warnings, so that a call that hangs leaves no timer behind a stopped node. */
  stop(): void {
    this.#isStopped = true
    for (const cancel of this.#timers) cancel()
  }

  #watch<T>(method: keyof SnapshotStore, call: () => Promise<T>): Promise<T> {
    const cancel = this.#startTimer(method)
    return promiseTry(call).finally(cancel)
  }

  /** Warns once a minute, until the returned function is called. */
  #startTimer(method: keyof SnapshotStore): () => void {
    if (this.#isStopped) return () => {}
    const { clock, log } = this.#options
    const warn = (): void => {
      log(
        'warn',
        `a call of ${method}() on the snapshot store has made no progress for a minute; check its disk or service`,
      )
      cancelTimer = clock.setTimer(warningIntervalMs, warn)
    }
    let cancelTimer = clock.setTimer(warningIntervalMs, warn)
    const cancel = (): void => {
      if (this.#timers.delete(cancel)) cancelTimer()
    }
    this.#timers.add(cancel)
    return cancel
  }
}
