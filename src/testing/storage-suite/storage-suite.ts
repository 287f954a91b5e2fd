import { OptionsError } from '../../base/errors.ts'
import { assertKnownOptions } from '../../base/validate.ts'
import type { AsyncStorage, Storage } from '../../storage/storage.ts'
import { type OptionalHook, checkFunction, parseSkips, registerSuite, type TestFunction } from '../runner.ts'
import { appendCases } from './append.ts'
import { clusterCases } from './cluster.ts'
import { durabilityCases } from './durability.ts'
import { StorageFixture, type StorageCase, type StorageHooks } from './fixture.ts'
import { largeLogCases } from './large-logs.ts'
import { metadataCases } from './metadata.ts'
import { randomCases } from './model.ts'
import { payloadCases } from './payloads.ts'
import { readCases } from './read.ts'
import { snapshotStoreCases } from './snapshot-store.ts'
import { snapshotCases } from './snapshots.ts'

/** Options of {@link storageSuite}. */
export interface StorageSuiteOptions<
  S extends Storage | AsyncStorage = Storage | AsyncStorage,
> extends StorageHooks<S> {
  /** Your test runner's `test` or `it` function. */
  readonly test: TestFunction
  /**
   * Reasons for skipping tests, keyed by test name or by the name of an omitted hook: `reopen`, `crash` or
   * `crashDuring`. A reason for `reopen` also covers omitted crash hooks, and a reason for `crash` covers an
   * omitted `crashDuring`. The tests of an absent `snapshotStore` are skipped without an entry.
   */
  readonly skip?: Readonly<Record<string, string>> | undefined
  /**
   * Seeds for the randomized tests, which are deterministic. Each names its seed, so you can run it again.
   * @defaultValue 1 to 10
   */
  readonly seeds?: readonly number[] | undefined
}

const cases: readonly StorageCase[] = [
  ...readCases,
  ...appendCases,
  ...payloadCases,
  ...snapshotCases,
  ...metadataCases,
  ...snapshotStoreCases,
  ...randomCases,
  ...durabilityCases,
  ...largeLogCases,
  ...clusterCases,
]

/**
 * Registers tests of the `Storage` or `AsyncStorage` contract. They cannot verify that a sync reaches the
 * physical disk. Without the crash hooks, they cannot see a missing transaction, sync or `await` either. A
 * correct storage that syncs can take a minute, and can exceed Vitest's default timeout of 5 s, so pass
 * `--testTimeout=120000` there.
 * @throws OptionsError if an option is invalid, or a hook is omitted without a reason in `skip`
 *
 * @remarks
 * The tests cannot make a write fail, or verify that the storage syncs when it opens. They never open a
 * storage twice at once, so they cannot see a missing lock. They find a race between overlapping writes only
 * by chance.
 *
 * The tests write entries of up to 4 MiB and batches of up to 10 MiB. If the storage has a cache with higher
 * limits, lower them for the suite.
 *
 * @example
 * ```ts
 * import { test } from 'node:test'
 * import { MemStorage } from 'quorate-raft'
 * import { storageSuite } from 'quorate-raft/testing'
 *
 * storageSuite({
 *   test,
 *   create: () => new MemStorage(),
 *   skip: { reopen: 'it is not durable' },
 * })
 * ```
 */
export function storageSuite<S extends Storage | AsyncStorage>(options: StorageSuiteOptions<S>): void {
  assertKnownOptions('options', options, [
    'test',
    'create',
    'reopen',
    'crash',
    'crashDuring',
    'destroy',
    'skip',
    'seeds',
  ])
  checkFunction(options, 'test', false, 'Pass the `test` function of your test runner')
  checkFunction(options, 'create', false, 'Pass a function that creates an empty storage')
  for (const name of ['reopen', 'crash', 'crashDuring', 'destroy'])
    checkFunction(options, name, true, 'Pass a function or omit the option')
  const seeds = parseSeeds(options.seeds)
  // The cast is safe because the hooks only receive storages that they created.
  const hooks = options as unknown as StorageHooks<Storage | AsyncStorage>
  registerSuite({
    test: options.test,
    cases,
    reasonToSkip: parseSkips(options.skip, cases, optionalHooks(hooks)),
    setUp: () => new StorageFixture(hooks, seeds),
    tearDown: (fixture) => fixture.destroyAll(),
  })
}

function optionalHooks({
  reopen,
  crash,
  crashDuring,
}: StorageHooks<Storage | AsyncStorage>): readonly OptionalHook[] {
  return [
    { name: 'reopen', isProvided: reopen !== undefined },
    { name: 'crash', isProvided: crash !== undefined, coveredBy: 'reopen' },
    { name: 'crashDuring', isProvided: crashDuring !== undefined, coveredBy: 'crash' },
  ]
}

function parseSeeds(seeds: unknown = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]): readonly number[] {
  if (!Array.isArray(seeds) || seeds.length === 0 || !seeds.every((seed) => Number.isSafeInteger(seed)))
    throw new OptionsError('seeds', 'a non-empty array of safe integers', seeds)
  return seeds as readonly number[]
}
