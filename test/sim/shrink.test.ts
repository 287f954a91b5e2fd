import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { faultKinds } from '../../src/sim/faults.ts'
import type * as Sim from '../../src/sim/index.ts'
import { simulate } from '../../src/sim/run.ts'
import { shrink } from '../../src/sim/shrink.ts'
import { bundle } from '../../tools/mutants/plant.ts'
import type { Mutant } from '../../tools/mutants/table.ts'
import { calmSetup, rates } from './calm.ts'

/** Two syncs that fail in one run are one too many: nothing else has to do with it. */
const planted: Mutant = {
  id: 'planted',
  what: 'the second sync that fails ends the run',
  file: 'src/sim/disk.ts',
  find: `throw new DiskError('EIO: fsync')`,
  replace: `if (this.#faults.counts.get('failedSync') === 2) throw new Error('planted')
      throw new DiskError('EIO: fsync')`,
}

const large = calmSetup({
  voters: 5,
  learners: 1,
  clients: 4,
  padding: 10,
  durableMachine: true,
  priorities: [1, 0, 2],
  faults: rates({
    failedSync: 60_000,
    drop: 100_000,
    duplicate: 100_000,
    crash: 1_000,
    skew: 20,
    stall: 2_000,
  }),
  raft: { asyncStorageWrites: true, readOnly: 'lease-based', maxSizePerMsg: 100 },
})

function kindsOn({ faults }: Sim.Setup): readonly Sim.FaultKind[] {
  return faultKinds.filter((kind) => faults[kind] > 0)
}

/** The first run that fails, after some faults of other kinds. */
function firstFailing(sim: typeof Sim): Sim.Outcome {
  for (let seed = 1; seed <= 20; seed++) {
    const outcome = sim.simulate({ ...large, seed }, { rememberFaults: true })
    if (outcome.failure !== null && outcome.faultNames.length >= 5) return outcome
  }
  throw new Error('no run failed')
}

describe('a run that fails because of two faults among many', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-shrink-'))
  const told: number[] = []
  let sim: typeof Sim
  let failing: Sim.Outcome
  let shrunk: Sim.Shrunk

  beforeAll(async () => {
    const file = join(folder, 'sim.mjs')
    await bundle(planted, file, 'src/sim/index.ts')
    sim = (await import(pathToFileURL(file).href)) as typeof Sim
    failing = firstFailing(sim)
    shrunk = sim.shrink(failing, { maxRuns: 700, onRun: (runs) => told.push(runs) })
  })
  afterAll(() => {
    rmSync(folder, { recursive: true })
  })

  test('comes down to these two, and to others only if it does not fail without them', () => {
    expect(failing.failure).toMatchObject({ invariant: 'crash', what: 'planted' })
    const { faultNames } = shrunk.outcome
    expect(faultNames.filter((name) => name.startsWith('failedSync-')).length).toBe(2)
    expect(faultNames.length).toBeLessThan(failing.faultNames.length)
    for (const name of faultNames) {
      const without = new Set([...shrunk.without, name])
      // It may have no clients any more: then it does not come right, but it does not fail like this.
      expect([name, sim.simulate(shrunk.setup, { without }).failure?.what]).not.toEqual([name, 'planted'])
    }
  })

  test('is left with fewer kinds of faults, and with that of these two', () => {
    expect(kindsOn(shrunk.setup)).toContain('failedSync')
    expect(kindsOn(shrunk.setup).length).toBeLessThan(kindsOn(large).length / 2)
  })

  test('has no more nodes and clients than before, one key, and what may be left out is', () => {
    const { setup } = shrunk
    expect(setup).toMatchObject({ learners: 0, keys: 1, padding: 0, durableMachine: false, priorities: [] })
    expect(setup.raft).toMatchObject({ readOnly: 'safe', maxSizePerMsg: 1 << 20 })
    expect(setup.voters).toBeLessThanOrEqual(large.voters)
    expect(setup.clients).toBeLessThan(large.clients)
  })

  test('is over, as far as faults go, as soon as it fails', () => {
    const { failure } = shrunk.outcome
    expect(shrunk.setup.faultyMs).toBe((failure?.atMs ?? 0) + 1)
    expect(shrunk.setup.faultyMs).toBeLessThan(large.faultyMs)
  })

  test('can be brought back from what is handed out', () => {
    const { setup, without, outcome } = shrunk
    const again = sim.simulate(setup, { without })
    expect(again.hash).toBe(outcome.hash)
    expect(again.failure).toMatchObject({ invariant: 'crash', what: 'planted' })
    expect(outcome.setup).toEqual(setup)
  })

  test('is told of after each run', () => {
    expect(told).toEqual(Array.from({ length: shrunk.runs }, (_, i) => i + 1))
    expect(told.length).toBeGreaterThan(50)
  })

  test('is not tried more often than it may be', () => {
    const runs: Sim.Outcome[] = []
    const early = sim.shrink(failing, { maxRuns: 7, onRun: (_, best) => runs.push(best) })
    expect([early.runs, runs.length]).toEqual([7, 7])
    expect(early.outcome).toBe(runs.at(-1))
    for (const { failure } of runs) expect(failure?.invariant).toBe('crash')
  })
})

describe('a smaller run', () => {
  // Broken: that nobody committed anything was taken for a failure, so that a link to a shrunk run was red even without its bug.
  test('may have no clients at all, and is well without any commit', () => {
    expect(simulate(calmSetup({ voters: 2, clients: 0, faultyMs: 0 })).failure).toBe(null)
  })

  test('counts only if it fails in the same way', () => {
    // Nothing arrives: so nobody is ever elected, however small it gets.
    const lonely = calmSetup({ voters: 5, clients: 4, faultyMs: 1_000, linkCapacity: 0 })
    const outcome = simulate(lonely)
    const { failure } = outcome
    if (failure === null) throw new Error('it did not fail')
    expect(failure.invariant).toBe('I21')

    const same = shrink(outcome, { maxRuns: 20 })
    expect(same.setup.faultyMs).toBeLessThan(500)
    expect(same.setup.voters).toBeLessThan(5)

    const other = shrink({ ...outcome, failure: { ...failure, invariant: 'I5' } }, { maxRuns: 20 })
    expect(other.setup).toEqual(lonely)
    expect([other.runs, other.without.size]).toEqual([20, 0])
  })

  // Broken: with no kind of fault left, to leave out all of them was taken for a step forward, for ever.
  test('comes from other dice too, when there is nothing left to leave out', () => {
    const lonely = calmSetup({ voters: 5, clients: 4, faultyMs: 1_000, linkCapacity: 0 })
    const seeds = new Set<number>()
    shrink(simulate(lonely), { maxRuns: 200, onRun: (_, { setup }) => seeds.add(setup.seed) })
    expect(seeds.size).toBeGreaterThan(1)
  })

  // Broken: nothing is less than nothing.
  test('may have a trace without a line', () => {
    const wrong = calmSetup({ voters: 5, raft: { electionTick: 1, heartbeatTick: 2 } })
    const outcome = simulate(wrong)
    expect([outcome.failure?.invariant, outcome.traced]).toEqual(['ERR_INVALID_OPTION', 0])
    expect(shrink(outcome, { maxRuns: 40 }).setup.voters).toBe(1)
  })
})

test('each single fault has a name of its own, whatever life of a node it happens in', () => {
  const faults = rates({ crash: 1_000, slowSync: 300_000 })
  const { faultNames } = simulate(calmSetup({ faultyMs: 10_000, faults }), { rememberFaults: true })
  expect(faultNames.length).toBeGreaterThan(50)
  expect(new Set(faultNames).size).toBe(faultNames.length)
})
