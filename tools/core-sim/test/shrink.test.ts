import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { faultKinds } from '../faults/faults.ts'
import type * as Sim from '../index.ts'
import { shrink } from '../shrink.ts'
import { simulateRawNode } from '../simulate.ts'
import { bundle } from '../../mutants/inject.ts'
import type { Mutant } from '../../mutants/catalog.ts'
import { testConfig, rates } from './fixtures.ts'

/** A bug that needs exactly two failed syncs and no other fault. */
const injected: Mutant = {
  id: 'injected',
  description: 'the second failed sync throws an unexpected error',
  file: 'tools/core-sim/env/disk.ts',
  find: `throw new DiskError('EIO: fsync')`,
  replace: `if (this.#faults.counts.get('failedSync') === 2) throw new Error('injected')
      throw new DiskError('EIO: fsync')`,
}

const large = testConfig({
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

function kindsOn({ faults }: Sim.SimConfig): readonly Sim.FaultKind[] {
  return faultKinds.filter((kind) => faults[kind] > 0)
}

/** Returns the first failing run with at least five faults. */
function firstFailing(sim: typeof Sim): Sim.SimResult {
  for (let seed = 1; seed <= 20; seed++) {
    const result = sim.simulateRawNode({ ...large, seed }, { recordFaults: true })
    if (result.failure !== null && result.faultNames.length >= 5) return result
  }
  throw new Error('no run failed')
}

describe('shrinking a failure caused by two faults among many', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-shrink-'))
  const progress: number[] = []
  let sim: typeof Sim
  let failing: Sim.SimResult
  let shrunk: Sim.ShrinkResult

  beforeAll(async () => {
    const file = join(folder, 'sim.mjs')
    await bundle(injected, file, 'tools/core-sim/index.ts')
    sim = (await import(pathToFileURL(file).href)) as typeof Sim
    failing = firstFailing(sim)
    shrunk = sim.shrink(failing, { maxRuns: 700, onRun: (runs) => progress.push(runs) })
  })
  afterAll(() => {
    rmSync(folder, { recursive: true })
  })

  test('keeps only the faults that the failure needs', () => {
    expect(failing.failure).toMatchObject({ invariant: 'UnexpectedError', message: 'injected' })
    const { faultNames } = shrunk.result
    expect(faultNames.filter((name) => name.startsWith('failedSync-')).length).toBe(2)
    expect(faultNames.length).toBeLessThan(failing.faultNames.length)
    for (const name of faultNames) {
      const excludedFaults = new Set([...shrunk.excludedFaults, name])
      expect([name, sim.simulateRawNode(shrunk.config, { excludedFaults }).failure?.message]).not.toEqual([
        name,
        'injected',
      ])
    }
  })

  test('disables unrelated fault kinds', () => {
    expect(kindsOn(shrunk.config)).toContain('failedSync')
    expect(kindsOn(shrunk.config).length).toBeLessThan(kindsOn(large).length / 2)
  })

  test('reduces the cluster, the workload and the options', () => {
    const { config } = shrunk
    expect(config).toMatchObject({ learners: 0, keys: 1, padding: 0, durableMachine: false, priorities: [] })
    expect(config.raft).toMatchObject({ readOnly: 'safe', maxSizePerMsg: 1 << 20 })
    expect(config.voters).toBeLessThanOrEqual(large.voters)
    expect(config.clients).toBeLessThan(large.clients)
  })

  test('ends the fault phase at the failure', () => {
    const { failure } = shrunk.result
    expect(shrunk.config.faultPhaseMs).toBe((failure?.atMs ?? 0) + 1)
    expect(shrunk.config.faultPhaseMs).toBeLessThan(large.faultPhaseMs)
  })

  test('returns a result that reproduces the failure', () => {
    const { config, excludedFaults, result } = shrunk
    const replay = sim.simulateRawNode(config, { excludedFaults })
    expect(replay.hash).toBe(result.hash)
    expect(replay.failure).toMatchObject({ invariant: 'UnexpectedError', message: 'injected' })
    expect(result.config).toEqual(config)
  })

  test('calls onRun after each run', () => {
    expect(progress).toEqual(Array.from({ length: shrunk.runs }, (_, i) => i + 1))
    expect(progress.length).toBeGreaterThan(50)
  })

  test('respects maxRuns', () => {
    const runs: Sim.SimResult[] = []
    const early = sim.shrink(failing, { maxRuns: 7, onRun: (_, best) => runs.push(best) })
    expect([early.runs, runs.length]).toEqual([7, 7])
    expect(early.result).toBe(runs.at(-1))
    for (const { failure } of runs) expect(failure?.invariant).toBe('UnexpectedError')
  })
})

describe('shrink', () => {
  test('can remove all clients without causing a liveness failure', () => {
    expect(simulateRawNode(testConfig({ voters: 2, clients: 0, faultPhaseMs: 0 })).failure).toBe(null)
  })

  test('accepts only runs that violate the same invariant', () => {
    // No message is delivered, so no leader is elected.
    const disconnected = testConfig({ voters: 5, clients: 4, faultPhaseMs: 1_000, linkCapacity: 0 })
    const result = simulateRawNode(disconnected)
    const { failure } = result
    if (failure === null) throw new Error('it did not fail')
    expect(failure.invariant).toBe('Liveness')

    const same = shrink(result, { maxRuns: 20 })
    expect(same.config.faultPhaseMs).toBeLessThan(500)
    expect(same.config.voters).toBeLessThan(5)

    const other = shrink(
      { ...result, failure: { ...failure, invariant: 'StateMachineSafety' } },
      { maxRuns: 20 },
    )
    expect(other.config).toEqual(disconnected)
    expect([other.runs, other.excludedFaults.size]).toEqual([20, 0])
  })

  test('tries other seeds when no fault kind is left to disable', () => {
    const disconnected = testConfig({ voters: 5, clients: 4, faultPhaseMs: 1_000, linkCapacity: 0 })
    const seeds = new Set<number>()
    shrink(simulateRawNode(disconnected), { maxRuns: 200, onRun: (_, { config }) => seeds.add(config.seed) })
    expect(seeds.size).toBeGreaterThan(1)
  })

  test('handles a failure with an empty trace', () => {
    const wrong = testConfig({ voters: 5, raft: { electionTick: 1, heartbeatTick: 2 } })
    const result = simulateRawNode(wrong)
    expect([result.failure?.invariant, result.traceEvents]).toEqual(['ERR_INVALID_OPTION', 0])
    expect(shrink(result, { maxRuns: 40 }).config.voters).toBe(1)
  })
})

test('fault names are unique across node restarts', () => {
  const faults = rates({ crash: 1_000, slowSync: 300_000 })
  const { faultNames } = simulateRawNode(testConfig({ faultPhaseMs: 10_000, faults }), { recordFaults: true })
  expect(faultNames.length).toBeGreaterThan(50)
  expect(new Set(faultNames).size).toBe(faultNames.length)
})
