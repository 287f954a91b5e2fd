import { describe, expect, test } from 'vitest'
import type { NodeId } from '../../../../src/core/types.ts'
import { Rng } from '../../../../src/sim/env/rng.ts'
import { LeaderChurn } from '../../../../src/sim/raw-node/faults/leader-churn.ts'
import { directionsBetween } from '../../../../src/sim/env/partitions.ts'
import { Simulation } from '../../../../src/sim/raw-node/simulation.ts'
import { testConfig } from '../fixtures.ts'

/** A cluster whose only source of faults is leader churn. */
class TestCluster extends Simulation {
  readonly elections: { readonly id: NodeId; readonly at: number }[] = []
  readonly #leaderChurn = new LeaderChurn(this, this)

  override elected(id: NodeId): void {
    super.elected(id)
    this.elections.push({ id, at: this.scheduler.now })
    this.#leaderChurn.elected(id)
  }

  forceElection(key: number): void {
    this.#leaderChurn.forceElection(new Rng(key))
  }

  duelingLeaders(key: number): void {
    this.#leaderChurn.duelingLeaders(new Rng(key))
  }

  /** Runs in steps of `ms` until no link is cut. */
  runWhileCut(ms: number, afterStep: () => void = () => undefined): void {
    for (let left = 20_000; this.cuts.length > 0; left -= ms) {
      if (left < 0) throw new Error('the network did not heal within 20 s')
      this.run(ms)
      afterStep()
    }
  }

  /** The directions that are cut, as `from>to`. */
  get cuts(): readonly string[] {
    const all = directionsBetween(this.nodes.map(({ id }) => id))
    return all.filter(([from, to]) => !this.network.isOpen(from, to)).map(([from, to]) => `${from}>${to}`)
  }
}

/** Returns a cluster with an established leader. */
function startCluster(voters: number, seed: number, clients = 2): TestCluster {
  const cluster = new TestCluster(testConfig({ voters, seed, clients, raft: { checkQuorum: false } }))
  cluster.start()
  cluster.run(4_000)
  expect(cluster.leader()).toBeDefined()
  cluster.elections.length = 0
  return cluster
}

const seeds = [1, 2, 3, 4]

describe('forceElection', () => {
  test('isolates only the leader and later reconnects it', () => {
    for (const seed of seeds) {
      const cluster = startCluster(5, seed)
      const deposed = cluster.leader()?.id ?? 0
      const around = directionsBetween(cluster.nodes.map(({ id }) => id)).filter((ends) =>
        ends.includes(deposed),
      )
      cluster.forceElection(seed)
      expect(cluster.cuts).toEqual(around.map(([from, to]) => `${from}>${to}`))

      // Three election timeouts at most.
      cluster.run(1_501)
      expect(cluster.cuts).toEqual([])
      expect(cluster.coverage.get('forced election')).toBe(1)
    }
  })

  test('elects a new leader while the old one still considers itself leader', () => {
    let overlaps = 0
    for (const seed of seeds) {
      const cluster = startCluster(5, seed)
      const old = cluster.leader()
      cluster.forceElection(seed)
      cluster.runWhileCut(5, () => {
        const { role } = old?.raw?.status() ?? {}
        if (cluster.leader() !== old && role === 'leader' && cluster.cuts.length > 0) overlaps++
      })
      expect(cluster.elections.every(({ id }) => id !== old?.id)).toBe(true)
    }
    expect(overlaps).toBeGreaterThan(20)
  })

  test('elects a leader in less than one election timeout', () => {
    const soon = seeds.filter((seed) => {
      const cluster = startCluster(5, seed)
      cluster.forceElection(seed)
      cluster.run(499)
      return cluster.elections.length > 0
    })
    expect(soon).toEqual(seeds)
  })

  test('does nothing without a leader or without followers', () => {
    const leaderless = new TestCluster(testConfig())
    leaderless.start()
    leaderless.forceElection(1)
    const alone = startCluster(1, 1)
    alone.forceElection(1)
    for (const cluster of [leaderless, alone])
      expect([cluster.cuts, cluster.coverage.get('forced election')]).toEqual([[], undefined])
  })

  test('stops when the fault phase ends', () => {
    const cluster = startCluster(5, 1)
    cluster.forceElection(1)
    cluster.faults.stop()
    cluster.network.heal()
    cluster.run(2_000)
    expect(cluster.elections.length).toBeLessThanOrEqual(1)
    expect(cluster.cuts).toEqual([])
  })
})

describe('duelingLeaders', () => {
  test.each([5, 6, 7])('alternates leadership between exactly two of %i voters', (voters) => {
    for (const seed of seeds) {
      const cluster = startCluster(voters, seed)
      const first = cluster.leader()?.id ?? 0
      cluster.duelingLeaders(seed)
      cluster.runWhileCut(5)

      const winners = [first, ...cluster.elections.map(({ id }) => id)]
      expect([seed, new Set(winners).size]).toEqual([seed, 2])
      expect(winners.filter((id, i) => id === winners[i - 1])).toEqual([])
    }
  })

  test('connects each leader to exactly one follower', () => {
    const cluster = startCluster(5, 2)
    cluster.duelingLeaders(2)
    let turns = 0
    cluster.runWhileCut(1, () => {
      const last = cluster.elections.at(-1)
      if (cluster.elections.length === turns || last === undefined || cluster.cuts.length === 0) return
      turns++
      const followers = cluster.nodes.filter(
        ({ id }) => id !== last.id && cluster.network.isOpen(last.id, id),
      )
      expect(followers.length).toBe(1)
    })
    expect(turns).toBeGreaterThan(1)
  })

  test('heals the network after a few rounds', () => {
    for (const seed of seeds) {
      const cluster = startCluster(5, seed)
      cluster.duelingLeaders(seed)
      expect(cluster.cuts.length).toBeGreaterThan(0)
      cluster.run(5_000)
      expect(cluster.cuts).toEqual([])
      expect(cluster.coverage.get('dueling leaders')).toBe(1)
    }
  })

  test('needs three voters and runs one duel at a time', () => {
    const two = startCluster(2, 1)
    two.duelingLeaders(1)
    expect([two.cuts, two.coverage.get('dueling leaders')]).toEqual([[], undefined])

    const five = startCluster(5, 1)
    five.duelingLeaders(1)
    five.duelingLeaders(2)
    expect(five.coverage.get('dueling leaders')).toBe(1)
    five.run(5_000)
    five.duelingLeaders(3)
    expect(five.coverage.get('dueling leaders')).toBe(2)
  })

  test('stops cutting links when the fault phase ends', () => {
    const cluster = startCluster(5, 1)
    cluster.duelingLeaders(1)
    cluster.faults.stop()
    cluster.network.heal()
    for (let i = 0; i < 100; i++) {
      cluster.run(50)
      expect(cluster.cuts).toEqual([])
    }
  })
})
