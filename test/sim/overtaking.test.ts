import { describe, expect, test } from 'vitest'
import type { NodeId } from '../../src/core/types.ts'
import { Dice } from '../../src/sim/dice.ts'
import { Overtaking } from '../../src/sim/overtaking.ts'
import { Simulation } from '../../src/sim/simulation.ts'
import { directionsBetween } from '../../src/sim/victims.ts'
import { calmSetup } from './calm.ts'

/** A group in peace but for a leader that is overtaken. */
class Road extends Simulation {
  readonly #overtaking = new Overtaking(this, this)

  overtake(key: number): void {
    this.#overtaking.begin(new Dice(key))
  }

  /** Who cannot be heard by anybody. */
  get isolated(): readonly NodeId[] {
    const ids = this.nodes.map(({ id }) => id)
    const isCut = (id: NodeId): boolean =>
      directionsBetween(ids).every((ends) => !ends.includes(id) || !this.network.isOpen(...ends))
    return ids.filter(isCut)
  }
}

function roadOf(voters: number, seed: number): Road {
  const raft = { checkQuorum: false, asyncStorageWrites: true }
  const road = new Road(calmSetup({ voters, seed, clients: 2, writesWaiting: 64, raft }))
  road.start()
  road.run(4_000)
  expect(road.leader()).toBeDefined()
  return road
}

const seeds = [1, 2, 3, 4]

describe('a leader that is overtaken', () => {
  test.each([3, 5])('among %i is cut off until another leads, and hears of it then', (voters) => {
    for (const seed of seeds) {
      const road = roadOf(voters, seed)
      const old = road.leader()
      road.overtake(seed)
      expect(road.isolated).toEqual([old?.id])

      for (let left = 400; road.isolated.length > 0 && left > 0; left--) road.run(5)
      expect([seed, road.isolated]).toEqual([seed, []])
      expect([seed, road.leader()?.id]).not.toEqual([seed, old?.id])
      expect(road.reached.get('leader overtaken by its disk')).toBe(1)
    }
  })

  test('has entries on their way to its disk that are overwritten before they are there', () => {
    const overwritten = seeds.filter((seed) => {
      const road = roadOf(3, seed)
      for (let i = 0; i < 5; i++) {
        road.overtake(seed + 100 * i)
        road.run(4_000)
      }
      return road.reached.has('write finished of entries that were overwritten')
    })
    expect(overwritten).toEqual(seeds)
  })

  test('is nothing without a leader, or with too few besides', () => {
    const leaderless = new Road(calmSetup())
    leaderless.start()
    leaderless.overtake(1)
    const two = roadOf(2, 1)
    two.overtake(1)
    for (const road of [leaderless, two])
      expect([road.isolated, road.reached.get('leader overtaken by its disk')]).toEqual([[], undefined])
  })

  test('is let go with the faults', () => {
    const road = roadOf(5, 1)
    road.overtake(1)
    road.faults.stop()
    road.network.heal()
    for (let i = 0; i < 100; i++) {
      road.run(50)
      expect(road.isolated).toEqual([])
    }
  })
})
