import { describe, expect, test } from 'vitest'
import { formatConfState } from '../../../../src/sim/raw-node/checkers/apply.ts'
import { LivenessChecker } from '../../../../src/sim/raw-node/checkers/liveness.ts'
import { Rng } from '../../../../src/sim/env/rng.ts'
import { runPartialConfChange } from '../../../../src/sim/raw-node/faults/partial-conf-change.ts'
import { directionsBetween } from '../../../../src/sim/env/partitions.ts'
import { Simulation } from '../../../../src/sim/raw-node/simulation.ts'
import { testConfig } from '../fixtures.ts'

/** Returns a running cluster whose fault phase has ended. */
function startCluster(
  voters: number,
  seed: number,
  learners = 0,
): { sim: Simulation; liveness: LivenessChecker } {
  const sim = new Simulation(testConfig({ voters, learners, seed }))
  sim.start()
  sim.run(3_000)
  sim.faults.stop()
  return { sim, liveness: new LivenessChecker(sim) }
}

/** Returns the configuration that each member reports. */
function memberships(sim: Simulation): readonly (string | undefined)[] {
  const { voters, learners } = sim.oracle.membership.latest
  return [...voters, ...learners].map((id) => {
    const { confState } = sim.nodes[id - 1]?.raw?.status() ?? {}
    return confState && formatConfState(confState)
  })
}

const keys = Array.from({ length: 8 }, (_, key) => key + 1)

describe('after a partial configuration change', () => {
  test.each([2, 3, 4])('a cluster of %i voters agrees on the configuration and commits', (voters) => {
    for (const key of keys) {
      const { sim, liveness } = startCluster(voters, key, key % 2)
      const { committed } = sim.oracle.ledger
      runPartialConfChange(sim, liveness, new Rng(key))

      const { latest } = sim.oracle.membership
      for (const text of memberships(sim)) expect([key, text]).toEqual([key, formatConfState(latest)])
      expect(latest.votersOutgoing).toEqual([])
      expect(sim.oracle.ledger.committed).toBeGreaterThan(committed)
    }
  })

  test('the network is healed and the clients resume', () => {
    for (const key of keys) {
      const { sim, liveness } = startCluster(3, key)
      runPartialConfChange(sim, liveness, new Rng(key))

      const running = sim.nodes.filter(({ isUp }) => isUp).map(({ id }) => id)
      for (const [from, to] of directionsBetween(running)) expect(sim.network.isOpen(from, to)).toBe(true)
      const count = sim.history.length
      sim.run(2_000)
      expect(sim.clients.isPaused).toBe(false)
      expect(sim.history.length).toBeGreaterThan(count)
    }
  })
})

describe('runPartialConfChange', () => {
  test('usually changes the configuration and reaches the recovery check', () => {
    let changed = 0
    let recovered = 0
    for (const key of keys) {
      const { sim, liveness } = startCluster(3, key)
      const before = formatConfState(sim.oracle.membership.latest)
      runPartialConfChange(sim, liveness, new Rng(key))
      if (formatConfState(sim.oracle.membership.latest) !== before) changed++
      recovered += sim.coverage.get('recovery from a partial configuration change') ?? 0
    }
    expect(changed).toBeGreaterThan(keys.length * 0.8)
    expect(recovered).toBeGreaterThan(keys.length / 2)
  })

  test('keeps a majority connected, including nodes with the old configuration', () => {
    let isolated = 0
    let outdated = 0
    for (const key of keys) {
      const { sim, liveness } = startCluster(5, key)
      const before = sim.oracle.membership.latest
      const cover = sim.cover.bind(sim)
      sim.cover = (point) => {
        cover(point)
        if (point !== 'recovery from a partial configuration change') return
        const { voters } = sim.oracle.membership.latest
        // Only an isolated node has a closed link to itself.
        const connected = voters.filter((id) => sim.network.isOpen(id, id))
        expect(connected.length).toBeGreaterThan(voters.length / 2)
        isolated += voters.length - connected.length
        const latest = formatConfState(sim.oracle.membership.latest)
        outdated += connected.filter(
          (id) => formatConfState(sim.oracle.logs.node(id)?.confState ?? before) !== latest,
        ).length
      }
      runPartialConfChange(sim, liveness, new Rng(key))
    }
    expect(isolated).toBeGreaterThan(3)
    expect(outdated).toBeGreaterThan(3)
  })

  test('does not change the voters of a single-voter cluster', () => {
    const { sim, liveness } = startCluster(1, 1)
    const { committed } = sim.oracle.ledger
    runPartialConfChange(sim, liveness, new Rng(4))
    expect(sim.oracle.membership.latest.voters).toEqual([1])
    expect(sim.coverage.get('recovery from a partial configuration change')).toBeUndefined()
    expect(sim.oracle.ledger.committed).toBeGreaterThan(committed)
  })

  test('is deterministic', () => {
    const hashes = [1, 2].map(() => {
      const { sim, liveness } = startCluster(3, 7)
      runPartialConfChange(sim, liveness, new Rng(7))
      return sim.recorder.hash
    })
    expect(hashes[0]).toBe(hashes[1])
  })
})
