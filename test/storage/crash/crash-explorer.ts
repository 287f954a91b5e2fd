/**
 * Simulates power loss before each disk call of a workload, with sampled subsets of the unsynced writes surviving.
 * Recovery must restore all acknowledged writes, even if the power fails again during recovery.
 */

import { MemStorage } from 'quorate'
import type { FileCall, WalStorage } from 'quorate/wal'
import { afterKill, batchOf, contentsOf, entryOf, observe, openOn } from '../../support/wal.ts'
import { seededRandom } from '../../../src/core/random.ts'
import { SimulatedFileSystem } from '../../../src/sim/env/file-system.ts'
import type { Step } from './workload.ts'

interface CrashOptions {
  readonly segmentSize: number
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

/** Yields subsets of the pending operations: none, all, each alone, each omitted, each prefix, then random ones. */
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

export class CrashExplorer {
  readonly #random = createRandom(1)
  readonly #options: CrashOptions
  states = 0
  crashPoints = 0
  tornTails = 0

  constructor(options: CrashOptions) {
    this.#options = options
  }

  /** Runs the steps and throws if any crash state recovers incorrectly. */
  run(steps: readonly Step[]): void {
    const disk = new SimulatedFileSystem()
    let storage: WalStorage | null = null
    const model = new MemStorage()
    // Recovery may yield any contents from the last durable step to the current one.
    let allowed: string[] = [contentsOf(model)]
    const { rotationFailureInterval = Infinity } = this.#options
    let rotations = 0
    disk.fault = (call, path) => {
      if (isMutating(call)) this.#checkCrashPoint(disk, storage === null ? allowed.slice(0, 1) : allowed)
      // Fail at the last step, when the new segment already has its name and its first record.
      const isManifest = storage !== null && call.op === 'open' && path.endsWith('MANIFEST.tmp')
      return isManifest && ++rotations % rotationFailureInterval === 0 ? 'EMFILE' : undefined
    }
    storage = this.#open(disk)
    for (const step of steps) {
      step.apply(model)
      const expected = contentsOf(model)
      allowed.push(expected)
      step.apply(storage)
      assertOneOf(contentsOf(storage), [expected])
      if (step.mustSync) allowed = [expected]
    }
    this.#checkCrashPoint(disk, allowed)
  }

  #open(disk: SimulatedFileSystem): WalStorage {
    return openOn(disk, { segmentSize: this.#options.segmentSize, cacheSize })
  }

  #checkCrashPoint(disk: SimulatedFileSystem, allowed: readonly string[]): void {
    this.crashPoints++
    const pending = unsyncedChanges(disk)
    const survivals = [
      ...sample(survivingSubsets(pending, this.#random), this.#options.statesPerPoint - 2, this.#random),
      ...sample(tornWrites(pending), 2, this.#random),
    ]
    for (const survives of survivals) this.#checkState(disk, survives, allowed)
  }

  #checkState(disk: SimulatedFileSystem, survives: Survival, allowed: readonly string[]): void {
    this.states++
    const crashed = disk.durableCopy(survives)
    const storage = this.#open(crashed)
    const recovered = contentsOf(storage)
    if (storage.torn !== null) this.tornTails++
    assertOneOf(recovered, allowed)
    if (this.states % 4 === 0) checkWritable(afterKill(crashed), recovered, this.#options.segmentSize)
    if (this.states % this.#options.recoveryCrashInterval === 0)
      this.#crashDuringRecovery(disk, survives, recovered)
  }

  /** Cuts the power again before each disk call of recovery. */
  #crashDuringRecovery(disk: SimulatedFileSystem, survives: Survival, recovered: string): void {
    const crashed = disk.durableCopy(survives)
    observe(crashed, (call) => {
      if (!isMutating(call)) return
      this.states++
      const seed = this.#random(2 ** 31)
      const kept: Survival = (index, sector) => [false, true, (sector + seed) % 2 === 0][(seed + index) % 3]!
      assertOneOf(contentsOf(this.#open(crashed.durableCopy(kept))), [recovered])
    })
    this.#open(crashed)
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
function checkWritable(disk: SimulatedFileSystem, recovered: string, segmentSize: number): void {
  const storage = openOn(disk, { segmentSize, cacheSize })
  assertOneOf(contentsOf(storage), [recovered])
  const last = storage.lastIndex()
  for (const index of [1, 2, 3]) storage.append(batchOf({ entries: [entryOf(last + index, 100, 900)] }))
  const expected = contentsOf(storage)
  assertOneOf(contentsOf(openOn(disk.durableCopy(), { segmentSize })), [expected])
}
