import { toAsyncStorage } from '../node/api/options.ts'
import { MemStorage } from '../storage/mem-storage.ts'
import type { AsyncStorage, SharedStorage } from '../storage/storage.ts'

/**
 * Keeps the logs of a `RaftHost` in memory, for tests and examples. Pass the same object again to restart a host.
 *
 * @example
 * ```ts
 * import { MemNetwork, MemTransport } from 'quorate'
 * import { MemSharedStorage, RaftHost } from 'quorate/host'
 *
 * declare function createRoom(name: string): typeof stateMachine
 *
 * const transport = new MemTransport(new MemNetwork(), { address: 'a' })
 * const host = await RaftHost.start({
 *   name: 'a',
 *   storage: new MemSharedStorage(),
 *   transport,
 *   stateMachine: createRoom,
 * })
 * ```
 * @experimental
 */
export class MemSharedStorage implements SharedStorage {
  readonly #logs = new Map<string, AsyncStorage>()

  /** See {@link SharedStorage.logs}. */
  logs(): readonly string[] {
    const isWritten = (log: AsyncStorage): boolean =>
      log.metadata() !== null || log.hardState() !== null || log.lastIndex() > 0
    return [...this.#logs].flatMap(([name, log]) => (isWritten(log) ? [name] : []))
  }

  /** See {@link SharedStorage.log}. */
  log(name: string): AsyncStorage {
    let log = this.#logs.get(name)
    if (log === undefined) this.#logs.set(name, (log = toAsyncStorage(new MemStorage())))
    return log
  }

  /** See {@link SharedStorage.deleteLog}. */
  deleteLog(name: string): Promise<void> {
    this.#logs.delete(name)
    return Promise.resolve()
  }
}
