/**
 * Simulates power loss before each disk call of a workload, with sampled subsets of the unsynced writes surviving.
 * Recovery must restore all acknowledged writes, even if the power fails again during recovery.
 */

import { MemStorage } from 'quorate'
import type { WalStorage } from 'quorate/wal'
import { batchOf, contentsOf, entryOf, openOn } from '../../support/wal.ts'
import { PowerCut, type Pending, sectorsOf, type Survival, WalDisk } from '../../support/wal-disk.ts'
import type { Step } from './workload.ts'

interface CrashOptions {
  readonly segmentSize: number
  /** The maximum number of disk states to check at each crash point. */
  readonly statesPerPoint: number
  /** Recovery itself is interrupted for every nth state. */
  readonly recoveryCrashInterval: number
}

/** Returns a seeded generator of integers in `[0, bound)`. */
function createRandom(seed: number): (bound: number) => number {
  let state = seed
  return (bound) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return Math.floor((state / 2 ** 32) * bound)
  }
}

/** Yields subsets of the pending operations: none, all, each alone, each omitted, each prefix, then random ones. */
function* survivingSubsets(
  pending: readonly Pending[],
  random: (bound: number) => number,
): Generator<Survival> {
  yield () => false
  if (pending.length === 0) return
  yield () => true
  for (let i = 0; i < pending.length; i++) {
    yield (_, index) => index === i
    yield (_, index) => index !== i
    yield (_, index) => index < i
  }
  for (;;) {
    const seed = random(2 ** 31)
    yield (_, index) => {
      const choose = createRandom(seed + index)
      const kind = choose(3)
      return kind === 0 ? false : kind === 1 ? true : () => choose(2) === 0
    }
  }
}

/** Yields ways to tear the last write: keep a prefix of its sectors, a suffix, or all but one. */
function* tornWrites(pending: readonly Pending[]): Generator<Survival> {
  const last = pending.findLastIndex((operation) => operation.kind === 'write')
  const write = pending[last]
  if (write?.kind !== 'write') return
  const count = sectorsOf(write).length
  for (let cut = 1; cut < Math.min(count, 40); cut++) {
    yield (_, index) => (index === last ? (sector) => sector < cut : true)
    yield (_, index) => (index === last ? (sector) => sector >= cut : true)
    yield (_, index) => (index === last ? (sector) => sector !== cut : true)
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
    const disk = new WalDisk()
    let storage: WalStorage | null = null
    const model = new MemStorage()
    // Recovery may yield any contents from the last durable step to the current one.
    let allowed: string[] = [contentsOf(model)]
    disk.onMutation = () => {
      this.#checkCrashPoint(disk, storage === null ? allowed.slice(0, 1) : allowed)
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

  #open(disk: WalDisk): WalStorage {
    return openOn(disk, { segmentSize: this.#options.segmentSize })
  }

  #checkCrashPoint(disk: WalDisk, allowed: readonly string[]): void {
    this.crashPoints++
    const survivals = [
      ...sample(survivingSubsets(disk.pending, this.#random), this.#options.statesPerPoint - 2, this.#random),
      ...sample(tornWrites(disk.pending), 2, this.#random),
    ]
    for (const survives of survivals) this.#checkState(disk, survives, allowed)
  }

  #checkState(disk: WalDisk, survives: Survival, allowed: readonly string[]): void {
    this.states++
    const crashed = disk.afterPowerCut(survives)
    const storage = this.#open(crashed)
    const recovered = contentsOf(storage)
    if (storage.torn !== null) this.tornTails++
    assertOneOf(recovered, allowed)
    if (this.states % 4 === 0) checkWritable(crashed.afterKill(), recovered, this.#options.segmentSize)
    if (this.states % this.#options.recoveryCrashInterval === 0)
      this.#crashDuringRecovery(disk, survives, recovered)
  }

  /** Cuts the power again before each disk call of recovery. */
  #crashDuringRecovery(disk: WalDisk, survives: Survival, recovered: string): void {
    for (let budget = 0; ; budget++) {
      const crashed = disk.afterPowerCut(survives)
      crashed.callsUntilPowerCut = budget
      try {
        this.#open(crashed)
        return
      } catch (error) {
        if (!((error as Error).cause instanceof PowerCut)) throw error
      }
      this.states++
      const seed = this.#random(2 ** 31)
      const kept: Survival = (_, index) =>
        [false, true, (sector: number) => (sector + seed) % 2 === 0][(seed + index) % 3]!
      assertOneOf(contentsOf(this.#open(crashed.afterPowerCut(kept))), [recovered])
    }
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
function checkWritable(disk: WalDisk, recovered: string, segmentSize: number): void {
  const storage = openOn(disk, { segmentSize })
  assertOneOf(contentsOf(storage), [recovered])
  const last = storage.lastIndex()
  for (const index of [1, 2, 3]) storage.append(batchOf({ entries: [entryOf(last + index, 100, 900)] }))
  const expected = contentsOf(storage)
  assertOneOf(contentsOf(openOn(disk.afterPowerCut(), { segmentSize })), [expected])
}
