/**
 * Simulates power loss before each disk call of a workload, with sampled subsets of the unsynced writes
 * surviving. Several writes may be in flight, and background deletions run in random order with them.
 * Recovery must restore all acknowledged writes, even if the power fails again during recovery.
 */

import { MemStorage } from 'quorate-raft'
import type { WalStorage } from 'quorate-raft/wal'
import { toAsyncStorage } from '../../../src/cluster/api/storage-adapter.ts'
import { seededRandom } from '../../../src/core/random.ts'
import type { FileCall } from '../../../src/storage/fs/file-system.ts'
import { SimulatedFileSystem } from '../../../tools/sim/common/env/file-system.ts'
import { afterKill, batchOf, contentsOf, diskIdle, entryOf, observe, openOn } from '../../support/wal.ts'
import type { Step } from './workload.ts'

interface CrashOptions {
  readonly segmentSize: number
  /** The number of steps that may be incomplete at a time. Above 1, steps share records. */
  readonly maxInFlight: number
  /** The maximum number of disk states to check at each crash point. */
  readonly statesPerPoint: number
  /** Recovery itself is interrupted for every nth state. */
  readonly recoveryCrashInterval: number
  /** Every nth attempt to create a segment fails, so that the active segment grows. */
  readonly rotationFailureInterval?: number
}

/** Holds only a few entries, so that most are read from disk. */
const cacheSize = 4096

type Survival = (change: number, sector: number) => boolean

export function isMutating(call: FileCall): boolean {
  if (call.op === 'open') return call.mode === 'create'
  return ['write', 'truncate', 'sync', 'rename', 'remove', 'syncDirectory'].includes(call.op)
}

/** Returns the number of sectors in each unsynced change. */
function unsyncedChanges(disk: SimulatedFileSystem): number[] {
  const sectors: number[] = []
  disk.durableCopy((change, sector) => {
    sectors[change] = sector + 1
    return false
  })
  return sectors
}

/** Returns a seeded generator of integers in `[0, bound)`. */
function createRandom(seed: number): (bound: number) => number {
  const random = seededRandom(seed)
  return (bound) => Math.floor(random() * bound)
}

/**
 * Yields subsets of the pending operations: none, all, each alone, each omitted, each prefix, then random
 * ones.
 */
function* survivingSubsets(
  pending: readonly number[],
  random: (bound: number) => number,
): Generator<Survival> {
  yield () => false
  if (pending.length === 0) return
  yield () => true
  for (let i = 0; i < pending.length; i++) {
    yield (index) => index === i
    yield (index) => index !== i
    yield (index) => index < i
  }
  for (;;) {
    const seed = random(2 ** 31)
    yield (index, sector) => {
      const kind = Math.floor(seededRandom(seed + index)() * 3)
      return kind === 2 ? seededRandom(seed + 1000 * index + sector + 1)() < 0.5 : kind === 1
    }
  }
}

/** Yields ways to tear the last write: keep a prefix of its sectors, a suffix, or all but one. */
function* tornWrites(pending: readonly number[]): Generator<Survival> {
  const last = pending.findLastIndex((sectors) => sectors > 1)
  for (let cut = 1; cut < Math.min(pending[last] ?? 0, 40); cut++) {
    yield (index, sector) => index !== last || sector < cut
    yield (index, sector) => index !== last || sector >= cut
    yield (index, sector) => index !== last || sector !== cut
  }
}

function sample(
  survivals: Generator<Survival>,
  limit: number,
  random: (bound: number) => number,
): Survival[] {
  const taken: Survival[] = []
  const pool: Survival[] = []
  for (const survival of survivals) {
    pool.push(survival)
    if (pool.length >= 4 * limit + 200) break
  }
  while (taken.length < limit && pool.length > 0) taken.push(...pool.splice(random(pool.length), 1))
  return taken
}

/** A disk after a power loss, and the contents that it may recover to. */
interface CrashState {
  readonly disk: SimulatedFileSystem
  readonly allowed: readonly string[]
}

export class CrashExplorer {
  readonly #random = createRandom(1)
  readonly #options: CrashOptions
  /** The disk calls in flight. */
  readonly #calls: (() => void)[] = []
  readonly #disk = new SimulatedFileSystem({ schedule: (_, run) => this.#calls.push(run) })
  /** The expected contents after each number of started steps. */
  readonly #history: string[] = []
  /** The number of completed steps. */
  #completed = 0
  /** The number of steps that have been acknowledged as durable. */
  #durable = 0
  readonly #unchecked: CrashState[] = []
  readonly #errors: unknown[] = []
  states = 0
  crashPoints = 0
  tornTails = 0
  /** The number of records that completed more than one step. */
  sharedRecords = 0

  constructor(options: CrashOptions) {
    this.#options = options
  }

  /** Runs the steps and rejects if any crash state recovers incorrectly. */
  async run(steps: readonly Step[]): Promise<void> {
    const { maxInFlight, rotationFailureInterval = Infinity } = this.#options
    const model = toAsyncStorage(new MemStorage())
    this.#history.push(contentsOf(model))
    let rotations = 0
    this.#disk.fault = (call, path) => {
      if (isMutating(call)) this.#addCrashPoint()
      // Fail at the last step, when the new segment already has its name and its first record.
      const isManifest = this.#history.length > 1 && call.op === 'open' && path.endsWith('MANIFEST.tmp')
      return isManifest && ++rotations % rotationFailureInterval === 0 ? 'EMFILE' : undefined
    }
    const storage = await this.#runAll(this.#open(this.#disk))
    for (const [position, step] of steps.entries()) {
      while (position - this.#completed >= (step.waits === true ? 1 : maxInFlight)) {
        const before = this.#completed
        await this.#runCall()
        if (this.#completed > before + 1) this.sharedRecords++
        assertOneOf(contentsOf(storage), [this.#history[this.#completed]!])
      }
      await step.apply(model)
      this.#history.push(contentsOf(model))
      Promise.resolve(step.apply(storage)).then(
        () => this.#complete(position, step),
        (error: unknown) => this.#errors.push(error),
      )
      await diskIdle()
      assertOneOf(contentsOf(storage), [this.#history[this.#completed]!])
    }
    await this.#runAll(storage.close())
    this.#durable = steps.length
    this.#addCrashPoint()
    await this.#checkCrashPoints()
  }

  #complete(position: number, { mustSync }: Step): void {
    if (position !== this.#completed++)
      this.#errors.push(new Error(`step ${position} completed out of order`))
    if (mustSync) this.#durable = this.#completed
  }

  async #runAll<Result>(result: Promise<Result>): Promise<Result> {
    result.catch((error: unknown) => this.#errors.push(error))
    await diskIdle()
    while (this.#calls.length > 0) await this.#runCall()
    return result
  }

  /** Completes one disk call, and waits for the promises that it resolves. */
  async #runCall(): Promise<void> {
    const [run] = this.#calls.splice(this.#random(this.#calls.length), 1)
    if (run === undefined) throw new Error('a step is incomplete, but no disk call is in flight')
    run()
    await diskIdle()
    if (this.#errors.length > 0) throw this.#errors[0]
    await this.#checkCrashPoints()
  }

  #open(disk: SimulatedFileSystem): Promise<WalStorage> {
    return openOn(disk, { segmentSize: this.#options.segmentSize, cacheSize })
  }

  #addCrashPoint(): void {
    this.crashPoints++
    const pending = unsyncedChanges(this.#disk)
    const survivals = [
      ...sample(survivingSubsets(pending, this.#random), this.#options.statesPerPoint - 2, this.#random),
      ...sample(tornWrites(pending), 2, this.#random),
    ]
    // Recovery may yield any contents from the last durable step to the last started one.
    const allowed = this.#history.slice(this.#durable)
    for (const survives of survivals)
      this.#unchecked.push({ disk: this.#disk.durableCopy(survives), allowed })
  }

  async #checkCrashPoints(): Promise<void> {
    for (const { disk, allowed } of this.#unchecked.splice(0)) {
      this.states++
      const crashed = disk.durableCopy()
      const storage = await this.#open(crashed)
      const recovered = contentsOf(storage)
      if (storage.torn !== null) this.tornTails++
      assertOneOf(recovered, allowed)
      if (this.states % 4 === 0) await checkWritable(afterKill(crashed), recovered, this.#options.segmentSize)
      if (this.states % this.#options.recoveryCrashInterval === 0)
        await this.#crashDuringRecovery(disk, recovered)
    }
  }

  /** Cuts the power again before each disk call of recovery. */
  async #crashDuringRecovery(crashed: SimulatedFileSystem, recovered: string): Promise<void> {
    const copies: SimulatedFileSystem[] = []
    observe(crashed, (call) => {
      if (!isMutating(call)) return
      const seed = this.#random(2 ** 31)
      const kept: Survival = (index, sector) => [false, true, (sector + seed) % 2 === 0][(seed + index) % 3]!
      copies.push(crashed.durableCopy(kept))
    })
    await this.#open(crashed)
    this.states += copies.length
    for (const copy of copies) assertOneOf(contentsOf(await this.#open(copy)), [recovered])
  }
}

/** Reports only the text around the first difference, because the contents are long. */
function assertOneOf(recovered: string, allowed: readonly string[]): void {
  if (allowed.includes(recovered)) return
  const latest = allowed.at(-1) ?? ''
  let i = 0
  while (recovered[i] === latest[i]) i++
  const excerpt = (text: string): string => text.slice(Math.max(0, i - 60), i + 60)
  throw new Error(
    `expected one of ${allowed.length} states, such as …${excerpt(latest)}…, got …${excerpt(recovered)}…`,
  )
}

/** Checks that a recovered log accepts writes and survives another power loss. */
async function checkWritable(
  disk: SimulatedFileSystem,
  recovered: string,
  segmentSize: number,
): Promise<void> {
  const storage = await openOn(disk, { segmentSize, cacheSize })
  assertOneOf(contentsOf(storage), [recovered])
  const last = storage.lastIndex()
  for (const index of [1, 2, 3]) await storage.write(batchOf({ entries: [entryOf(last + index, 100, 900)] }))
  const expected = contentsOf(storage)
  assertOneOf(contentsOf(await openOn(disk.durableCopy(), { segmentSize })), [expected])
}
