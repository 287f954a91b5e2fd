import { MemStorage, type WriteBatch } from 'quorate-raft'
import type { Disk } from '../replica.ts'

type Write<T = unknown> = (storage: MemStorage) => T

/** The disk of one node. Only the synced writes survive a crash. */
export class SimulatedDisk {
  /** What the node would find after a crash. */
  readonly durable = new MemStorage()
  /** A stalled disk completes no writes. */
  isStalled = false
  readonly #synced: Write[] = []
  #pending: (() => void)[] = []

  constructor(firstBatch: WriteBatch | null) {
    if (firstBatch !== null) this.#sync([(storage) => storage.append(firstBatch)])
  }

  /**
   * Returns the storage for a new process. The pending writes of the previous process never complete. Its
   * compactions are undone, as they can be in a WalStorage.
   */
  open(): Disk {
    const visible = new MemStorage()
    for (const write of this.#synced) write(visible)
    const unsynced: Write[] = []
    const pending: (() => void)[] = []
    this.#pending = pending

    // A write is visible only when it completes. Otherwise a missing `await` would have no effect.
    const enqueue = async <T>(write: Write<T>, mustSync = true): Promise<T> => {
      await new Promise<void>((complete) => pending.push(complete))
      const result = write(visible)
      unsynced.push(write)
      if (mustSync) this.#sync(unsynced.splice(0))
      return result
    }

    return Object.assign(visible, {
      write: (batch) => enqueue((storage) => storage.append(batch), batch.mustSync),
      writeSnapshot: (...args) => enqueue((storage) => storage.createSnapshot(...args)),
      writeConfState: (...args) => enqueue((storage) => storage.saveConfState(...args)),
      writeMetadata: (data) => enqueue((storage) => storage.saveMetadata(data)),
      close: () => Promise.resolve(),
    } satisfies Partial<Disk>)
  }

  completeWrites(): void {
    if (this.isStalled) return
    for (const complete of this.#pending.splice(0)) complete()
  }

  #sync(writes: Write[]): void {
    for (const write of writes) write(this.durable)
    this.#synced.push(...writes)
  }
}
