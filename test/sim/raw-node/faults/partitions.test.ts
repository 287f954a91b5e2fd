import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { NodeId } from '../../../../src/core/types.ts'
import { Rng } from '../../../../src/sim/env/rng.ts'
import { directionsBetween, partition, type PartitionStyle } from '../../../../src/sim/env/partitions.ts'

/** The connectivity that results from a partition. */
class Topology {
  readonly ids: readonly NodeId[]
  readonly #cut: ReadonlySet<string>

  constructor(style: PartitionStyle, size: number, leader: NodeId, key: number) {
    this.ids = Array.from({ length: size }, (_, i) => i + 1)
    const cut = partition(style, this.ids, leader, new Rng(key))
    this.#cut = new Set(cut.map(([from, to]) => `${from}>${to}`))
    expect(this.#cut.size).toBe(cut.length)
  }

  receives(to: NodeId, from: NodeId): boolean {
    return !this.#cut.has(`${from}>${to}`)
  }

  /** Returns the other nodes that can reach `to`. */
  sendersTo(to: NodeId): readonly NodeId[] {
    return this.ids.filter((from) => from !== to && this.receives(to, from))
  }

  others(except: NodeId): readonly NodeId[] {
    return this.ids.filter((id) => id !== except)
  }

  get isSymmetric(): boolean {
    return this.ids.every((a) => this.ids.every((b) => this.receives(a, b) === this.receives(b, a)))
  }

  /** The distinct sets formed by a node and the nodes that can reach it. */
  get groups(): readonly (readonly NodeId[])[] {
    const texts = this.ids.map((id) => [id, ...this.sendersTo(id)].sort((a, b) => a - b).join())
    return [...new Set(texts)].map((text) => text.split(',').map(Number))
  }

  /** The nodes that can neither send nor receive. */
  get isolated(): readonly NodeId[] {
    return this.ids.filter((id) =>
      this.others(id).every((to) => !this.receives(to, id) && !this.receives(id, to)),
    )
  }
}

function forAll(
  style: PartitionStyle,
  minSize: number,
  check: (topology: Topology, leader: NodeId) => void,
): void {
  const sizes = fc.integer({ min: minSize, max: 9 })
  fc.assert(
    fc.property(sizes, fc.nat(), fc.integer(), (size, offset, key) => {
      const leader = 1 + (offset % size)
      check(new Topology(style, size, leader, key), leader)
    }),
  )
}

describe('partition styles', () => {
  test('halves creates at most two disjoint, fully connected groups', () => {
    forAll('halves', 1, (topology) => {
      expect(topology.isSymmetric).toBe(true)
      expect(topology.groups.length).toBeLessThanOrEqual(2)
      expect(topology.groups.flat().length).toBe(topology.ids.length)
    })
  })

  test('halves produces every split of three nodes', () => {
    const variants = new Set<string>()
    for (let key = 0; key < 100; key++)
      variants.add(new Topology('halves', 3, 1, key).groups.map((group) => group.join('')).join('|'))
    expect([...variants].sort()).toEqual(['123', '12|3', '13|2', '1|23'])
  })

  test('single-node isolates exactly one node', () => {
    forAll('single-node', 3, (topology) => {
      expect(topology.isSymmetric).toBe(true)
      expect(topology.isolated.length).toBe(1)
      const [one] = topology.isolated as readonly [NodeId]
      for (const id of topology.others(one))
        expect(topology.sendersTo(id).length).toBe(topology.ids.length - 2)
    })
  })

  test('single-node can choose any node', () => {
    const isolated = Array.from(
      { length: 100 },
      (_, key) => new Topology('single-node', 5, 1, key).isolated[0],
    )
    expect(new Set(isolated)).toEqual(new Set([1, 2, 3, 4, 5]))
  })

  test('leader isolates only the leader', () => {
    forAll('leader', 3, (topology, leader) => {
      expect(topology.isSymmetric).toBe(true)
      expect(topology.isolated).toEqual([leader])
      for (const id of topology.others(leader))
        expect(topology.sendersTo(id).length).toBe(topology.ids.length - 2)
    })
  })

  test('leader-inbound cuts only the links to the leader', () => {
    forAll('leader-inbound', 2, (topology, leader) => {
      expect(topology.sendersTo(leader)).toEqual([])
      for (const id of topology.others(leader)) expect(topology.sendersTo(id)).toEqual(topology.others(id))
    })
  })

  test('leader-outbound cuts only the links from the leader', () => {
    forAll('leader-outbound', 2, (topology, leader) => {
      expect(topology.sendersTo(leader)).toEqual(topology.others(leader))
      for (const id of topology.others(leader))
        expect(topology.sendersTo(id)).toEqual(topology.others(id).filter((from) => from !== leader))
    })
  })

  test('bridge keeps one node connected to both halves', () => {
    forAll('bridge', 3, (topology) => {
      expect(topology.isSymmetric).toBe(true)
      const bridges = topology.ids.filter((id) => topology.sendersTo(id).length === topology.ids.length - 1)
      expect(bridges.length).toBeGreaterThan(0)
      const around = topology.groups.filter((group) => group.length < topology.ids.length)
      expect([0, 2]).toContain(around.length)
      // Only the bridge node is in both halves.
      if (around.length === 2) expect(around.flat().length).toBe(topology.ids.length + 1)
    })
  })

  test('bridge usually creates two non-empty halves', () => {
    const topology = Array.from({ length: 100 }, (_, key) => new Topology('bridge', 5, 1, key))
    expect(topology.filter(({ groups }) => groups.length === 3).length).toBeGreaterThan(70)
  })

  test('ring gives each node a different majority', () => {
    forAll('ring', 1, (topology) => {
      const { ids } = topology
      const majority = Math.floor(ids.length / 2) + 1
      for (const id of ids) {
        expect(topology.sendersTo(id).length + 1).toBe(majority)
        expect(topology.others(id).filter((to) => topology.receives(to, id)).length + 1).toBe(majority)
      }
      if (ids.length > 2) {
        const senders = ids.map((id) => [id, ...topology.sendersTo(id)].sort((a, b) => a - b).join())
        expect(new Set(senders).size).toBe(ids.length)
        expect(topology.isSymmetric).toBe(false)
      }
    })
  })

  test('ring orders nodes by position, not by id', () => {
    const cut = partition('ring', [4, 9, 6], 4, new Rng(1))
    expect(cut.map(String).sort()).toEqual(['4,6', '6,9', '9,4'])
  })
})

test('directionsBetween returns all ordered pairs of distinct nodes', () => {
  expect(directionsBetween([1, 2, 5]).map(String)).toEqual(['1,2', '1,5', '2,1', '2,5', '5,1', '5,2'])
  expect(directionsBetween([3])).toEqual([])
})
