import type { Storage, WriteBatch } from '../../storage/storage.ts'
import { ConformanceError } from '../assert.ts'
import type { Awaitable } from '../../node/api/state-machine.ts'
import type { TestCase } from '../runner.ts'

/** The hooks through which {@link storageSuite} manages the storage under test. */
export interface StorageHooks<S extends Storage> {
  /** Creates an empty storage that shares no state with any other. */
  readonly create: () => Awaitable<S>
  /** Simulates a restart: closes the storage and returns a new instance on the same data. */
  readonly reopen?: ((storage: S) => Awaitable<S>) | undefined
  /**
   * Simulates a power loss and returns a new instance on the surviving data. The more unsynced data it
   * discards, the stronger the test.
   */
  readonly crash?: ((storage: S) => Awaitable<S>) | undefined
  /**
   * Appends `batch`, simulates a power loss after `steps` I/O operations, and returns the reopened storage.
   * Returns `null`, with the batch written, if the append completed first. The suite calls it with 0, 1, 2
   * and so on, each time on a new storage, until it returns `null`.
   */
  readonly crashDuring?: ((storage: S, batch: WriteBatch, steps: number) => Awaitable<S | null>) | undefined
  /** Closes the storage and deletes its data. */
  readonly destroy?: ((storage: S) => Awaitable<void>) | undefined
}

/** Calls the user's hooks and tracks the open storages of one test. */
export class StorageFixture {
  readonly #hooks: StorageHooks<Storage>
  readonly #open = new Set<Storage>()
  readonly seeds: readonly number[]

  constructor(hooks: StorageHooks<Storage>, seeds: readonly number[]) {
    this.#hooks = hooks
    this.seeds = seeds
  }

  async open(): Promise<Storage> {
    return this.#track(await this.#hooks.create())
  }

  async reopen(storage: Storage): Promise<Storage> {
    const { reopen } = this.#hooks
    this.#open.delete(storage)
    return this.#track(await (reopen as NonNullable<typeof reopen>)(storage))
  }

  async crash(storage: Storage): Promise<Storage> {
    const { crash } = this.#hooks
    this.#open.delete(storage)
    return this.#track(await (crash as NonNullable<typeof crash>)(storage))
  }

  async crashDuring(storage: Storage, batch: WriteBatch, steps: number): Promise<Storage | null> {
    const { crashDuring } = this.#hooks
    const recovered = await (crashDuring as NonNullable<typeof crashDuring>)(storage, batch, steps)
    if (recovered === null) return null
    this.#open.delete(storage)
    return this.#track(recovered)
  }

  async destroyAll(): Promise<void> {
    for (const storage of this.#open) await this.#hooks.destroy?.(storage)
    this.#open.clear()
  }

  #track(storage: Storage): Storage {
    if (typeof (storage as unknown) !== 'object' || (storage as unknown) === null)
      throw new ConformanceError('Expected the hook to return a storage')
    this.#open.add(storage)
    return storage
  }
}

export type StorageCase = TestCase<StorageFixture>

/** Returns a synchronous test of one empty storage. */
export function storageCase(name: string, check: (storage: Storage) => void): StorageCase {
  return {
    name,
    async run(fixture) {
      check(await fixture.open())
    },
  }
}
