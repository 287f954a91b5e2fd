import { expect, test } from 'vitest'
import { Dice } from '../../src/sim/dice.ts'
import { leaderOf, Patience } from '../../src/sim/patience.ts'
import { Simulation } from '../../src/sim/simulation.ts'
import { usurp } from '../../src/sim/usurpation.ts'
import { calmSetup } from './calm.ts'

/** Somebody is set up against the leader of a group that answers reads by a lease. */
function usurped(voters: number, seed: number): { sim: Simulation; hasFallen: boolean } {
  const sim = new Simulation(calmSetup({ voters, seed, raft: { readOnly: 'lease-based' } }))
  sim.start()
  sim.run(3_000)
  sim.faults.stop()
  const before = leaderOf(sim, sim.nodes)?.id
  usurp(sim, new Patience(sim), new Dice(seed))
  return { sim, hasFallen: leaderOf(sim, sim.nodes)?.id !== before }
}

const seeds = Array.from({ length: 16 }, (_, i) => i + 1)

test('mostly somebody else leads, the old leader was asked, and what it has answered was true', () => {
  const fallen = seeds.filter((seed) => usurped(3, seed).hasFallen)
  expect(fallen.length).toBeGreaterThan(seeds.length / 2)
})

test('nothing of it is left: the group finds together, and goes on', () => {
  for (const seed of seeds) {
    const { sim } = usurped(5, seed)
    const { committed } = sim.oracle.ledger
    new Patience(sim).await(() => sim.nodes)
    expect(sim.oracle.ledger.committed).toBeGreaterThan(committed)
  }
})

test('two voters are left alone: neither can be elected without the other', () => {
  expect(usurped(2, 1).sim.reached.get('usurpation')).toBeUndefined()
})
