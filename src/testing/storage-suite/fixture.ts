import { toAsyncStorage } from '../../cluster/api/storage-adapter.ts'
import type { AsyncStorage, Storage, WriteBatch } from '../../storage/storage.ts'
import { assertEqual, ConformanceError, deepCopy } from '../assert.ts'
import type { TestCase } from '../runner.ts'
import { contentsOf, write } from './helpers.ts'

/** The hooks through which {@link storageSuite} manages the storage under test. */
export interface StorageHooks<S extends Storage | AsyncStorage> {
  /** Creates an empty storage that shares no state with any other. */
  readonly create: () => S | PromiseLike<S>
  /** Simulates a restart: closes the storage and returns a new instance on the same data. */
  readonly reopen?: ((storage: S) => S | PromiseLike<S>) | undefined
  /**
   * Simulates a power loss and returns a new instance on the surviving data. The more unsynced data it
   * discards, the stronger the test.
   */
  readonly crash?: ((storage: S) => S | PromiseLike<S>) | undefined
  /**
   * Writes `batch`, simulates a power loss after `steps` I/O operations, and returns the reopened storage.
   * Returns `null`, with the batch written, if the write completed first. The suite calls it with 0, 1, 2
   * and so on, each time on a new storage, until it returns `null`.
   */
  readonly crashDuring?:
    | ((storage: S, batch: WriteBatch, steps: number) => S | null | PromiseLike<S | null>)
    | undefined
  /** Closes the storage and deletes its data. */
  readonly destroy?: ((storage: S) => void | PromiseLike<void>) | undefined
}

/**
 * Calls the user's hooks and tracks the open storages of one test. The tests see each storage as an
 * `AsyncStorage`. The casts of optional hooks are safe, because a test is skipped without the hook it needs.
 */
export class StorageFixture {
  readonly #hooks: StorageHooks<Storage | AsyncStorage>
  /** Maps each adapter that the tests use to the hook's original storage. */
  readonly #open = new Map<AsyncStorage, Storage | AsyncStorage>()
  readonly seeds: readonly number[]

  constructor(hooks: StorageHooks<Storage | AsyncStorage>, seeds: readonly number[]) {
    this.#hooks = hooks
    this.seeds = seeds
  }

  async open(): Promise<AsyncStorage> {
    return this.#track(await this.#hooks.create())
  }

  async reopen(storage: AsyncStorage): Promise<AsyncStorage> {
    const { reopen } = this.#hooks
    return this.#track(await (reopen as NonNullable<typeof reopen>)(this.#untrack(storage)))
  }

  /** Reopens a storage whose writes are all synced, and asserts that its contents are the same. */
  async reopenUnchanged(storage: AsyncStorage): Promise<AsyncStorage> {
    const before = deepCopy({ ...contentsOf(storage), metadata: storage.metadata() })
    const reopened = await this.reopen(storage)
    const after = { ...contentsOf(reopened), metadata: reopened.metadata() }
    assertEqual('the storage after a restart', after, before)
    return reopened
  }

  /**
   * Syncs with an empty batch and reopens the storage, given a `reopen` hook. Many storages read from memory,
   * so only a restart shows what they have stored.
   */
  async verifyStored(storage: AsyncStorage): Promise<AsyncStorage> {
    if (this.#hooks.reopen === undefined) return storage
    await write(storage, {})
    return this.reopenUnchanged(storage)
  }

  async crash(storage: AsyncStorage): Promise<AsyncStorage> {
    const { crash } = this.#hooks
    return this.#track(await (crash as NonNullable<typeof crash>)(this.#untrack(storage)))
  }

  async crashDuring(storage: AsyncStorage, batch: WriteBatch, steps: number): Promise<AsyncStorage | null> {
    const { crashDuring } = this.#hooks
    const original = this.#open.get(storage) ?? storage
    const recovered = await (crashDuring as NonNullable<typeof crashDuring>)(original, batch, steps)
    if (recovered === null) return null
    this.#untrack(storage)
    return this.#track(recovered)
  }

  async destroyAll(): Promise<void> {
    for (const storage of this.#open.values()) await this.#hooks.destroy?.(storage)
    this.#open.clear()
  }

  #track(original: Storage | AsyncStorage): AsyncStorage {
    if (typeof (original as unknown) !== 'object' || (original as unknown) === null)
      throw new ConformanceError('Expected the hook to return a storage')
    const storage = toAsyncStorage(original)
    this.#open.set(storage, original)
    return storage
  }

  #untrack(storage: AsyncStorage): Storage | AsyncStorage {
    const original = this.#open.get(storage) ?? storage
    this.#open.delete(storage)
    return original
  }
}

export type StorageCase = TestCase<StorageFixture>

/** Returns a test of one empty storage. What `check` writes must also survive a restart. */
export function storageCase(
  name: string,
  check: (storage: AsyncStorage) => Promise<void> | void,
): StorageCase {
  return {
    name,
    async run(fixture) {
      const storage = await fixture.open()
      await check(storage)
      await fixture.verifyStored(storage)
    },
  }
}
