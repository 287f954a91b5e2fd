import { expect, test } from 'vitest'
import { LivenessChecker } from '../../../../src/sim/raw-node/checkers/liveness.ts'
import { Rng } from '../../../../src/sim/env/rng.ts'
import { runStaleLeaseRead } from '../../../../src/sim/raw-node/faults/stale-lease-read.ts'
import { Simulation } from '../../../../src/sim/raw-node/simulation.ts'
import { testConfig } from '../fixtures.ts'

/** Runs the scenario on a cluster that uses lease-based reads. */
function runScenario(voters: number, seed: number): { sim: Simulation; wasReplaced: boolean } {
  const sim = new Simulation(testConfig({ voters, seed, raft: { readOnly: 'lease-based' } }))
  sim.start()
  sim.run(3_000)
  sim.faults.stop()
  const before = sim.leader()?.id
  runStaleLeaseRead(sim, new LivenessChecker(sim), new Rng(seed))
  return { sim, wasReplaced: sim.leader()?.id !== before }
}

const seeds = Array.from({ length: 16 }, (_, i) => i + 1)

test('usually replaces the leader, without causing a stale read', () => {
  const replaced = seeds.filter((seed) => runScenario(3, seed).wasReplaced)
  expect(replaced.length).toBeGreaterThan(seeds.length / 2)
})

test('lets the cluster recover afterward', () => {
  for (const seed of seeds) {
    const { sim } = runScenario(5, seed)
    const { committed } = sim.oracle.ledger
    new LivenessChecker(sim).awaitRecovery(() => sim.nodes)
    expect(sim.oracle.ledger.committed).toBeGreaterThan(committed)
  }
})

test('skips a cluster of two voters, which cannot elect without the leader', () => {
  expect(runScenario(2, 1).sim.coverage.get('election during a lease')).toBeUndefined()
})
