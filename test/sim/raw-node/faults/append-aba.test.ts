import { describe, expect, test } from 'vitest'
import type { NodeId } from '../../../../src/core/types.ts'
import { Rng } from '../../../../src/sim/env/rng.ts'
import { AppendAba } from '../../../../src/sim/raw-node/faults/append-aba.ts'
import { directionsBetween } from '../../../../src/sim/env/partitions.ts'
import { Simulation } from '../../../../src/sim/raw-node/simulation.ts'
import { testConfig } from '../fixtures.ts'

class TestCluster extends Simulation {
  readonly #appendAba = new AppendAba(this, this)

  inject(key: number): void {
    this.#appendAba.begin(new Rng(key))
  }

  get isolated(): readonly NodeId[] {
    const ids = this.nodes.map(({ id }) => id)
    const isCut = (id: NodeId): boolean =>
      directionsBetween(ids).every((ends) => !ends.includes(id) || !this.network.isOpen(...ends))
    return ids.filter(isCut)
  }
}

function startCluster(voters: number, seed: number): TestCluster {
  const raft = { checkQuorum: false, asyncStorageWrites: true }
  const cluster = new TestCluster(testConfig({ voters, seed, clients: 2, maxPendingWrites: 64, raft }))
  cluster.start()
  cluster.run(4_000)
  expect(cluster.leader()).toBeDefined()
  return cluster
}

const seeds = [1, 2, 3, 4]

describe('AppendAba', () => {
  test.each([3, 5])('isolates the leader of %i voters until it is replaced', (voters) => {
    for (const seed of seeds) {
      const cluster = startCluster(voters, seed)
      const old = cluster.leader()
      cluster.inject(seed)
      expect(cluster.isolated).toEqual([old?.id])

      for (let left = 400; cluster.isolated.length > 0 && left > 0; left--) cluster.run(5)
      expect([seed, cluster.isolated]).toEqual([seed, []])
      expect([seed, cluster.leader()?.id]).not.toEqual([seed, old?.id])
      expect(cluster.coverage.get('leader replaced during a stalled write')).toBe(1)
    }
  })

  test('overwrites entries while their write is in flight', () => {
    const overwritten = seeds.filter((seed) => {
      const cluster = startCluster(3, seed)
      for (let i = 0; i < 5; i++) {
        cluster.inject(seed + 100 * i)
        cluster.run(4_000)
      }
      return cluster.coverage.has('write finished after its entries were overwritten')
    })
    expect(overwritten).toEqual(seeds)
  })

  test('does nothing without a leader or a quorum of followers', () => {
    const leaderless = new TestCluster(testConfig())
    leaderless.start()
    leaderless.inject(1)
    const two = startCluster(2, 1)
    two.inject(1)
    for (const cluster of [leaderless, two])
      expect([cluster.isolated, cluster.coverage.get('leader replaced during a stalled write')]).toEqual([
        [],
        undefined,
      ])
  })

  test('stops when the fault phase ends', () => {
    const cluster = startCluster(5, 1)
    cluster.inject(1)
    cluster.faults.stop()
    cluster.network.heal()
    for (let i = 0; i < 100; i++) {
      cluster.run(50)
      expect(cluster.isolated).toEqual([])
    }
  })
})
