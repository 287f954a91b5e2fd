import { MemStorage, RawNode, UsageError } from 'quorate'
import { expect, test } from 'vitest'

import { Cluster } from '../../support/cluster.ts'
import { bytes } from '../../support/entries.ts'

const threePeers = [{ id: 1, context: bytes('one') }, { id: 2 }, { id: 3 }]

/** Returns three servers with empty storage. */
function emptyCluster(): Cluster {
  const c = new Cluster({ voters: 0 })
  for (const id of [1, 2, 3]) c.add(id)
  return c
}

test('the initial configuration takes effect immediately, but elections wait until its entries are applied', () => {
  const c = emptyCluster()
  c.node(1).bootstrap(threePeers)
  expect(c.status(1).confState.voters).toEqual([1, 2, 3])

  c.node(1).campaign()
  expect(c.role(1)).toBe('follower')
  c.stabilize(1)
  c.node(1).campaign()

  expect(c.role(1)).toBe('candidate')
})

test('servers bootstrapped with the same peers elect a leader and commit', () => {
  const c = emptyCluster()
  for (const id of [1, 2, 3]) c.node(id).bootstrap(threePeers)
  c.stabilize()

  c.elect(2)
  c.propose(2, 'x')
  c.stabilize()

  for (const id of [1, 2, 3]) expect(c.applied(id)).toEqual(['x'])
  expect(c.terms(1)).toEqual([1, 1, 1, 2, 2])
})

test('bootstrap() rejects a node that has entries or a snapshot', () => {
  const c = emptyCluster()
  c.node(1).bootstrap(threePeers)
  expect(() => c.node(1).bootstrap(threePeers)).toThrow(/storage is not empty/)

  const node = new RawNode({ id: 1, storage: MemStorage.bootstrap({ voters: [1] }) })
  expect(() => node.bootstrap([{ id: 1 }])).toThrow(UsageError)
  expect(node.status().confState.voters).toEqual([1])
})

test('bootstrap() rejects an invalid peer list without changing state', () => {
  const c = emptyCluster()

  for (const peers of [[], [{ id: 0 }], [{ id: 1 }, { id: 1 }], [{ id: 1, context: 'x' }], 5])
    expect(() => c.node(1).bootstrap(peers as never)).toThrow(UsageError)

  expect(c.status(1)).toMatchObject({ term: 0, lastIndex: 0, confState: { voters: [] } })
  expect(c.node(1).hasReady()).toBe(false)
})

test('MemStorage.bootstrap creates a snapshot that is sent to servers that join later', () => {
  const c = new Cluster({ voters: [1, 2], learners: [3] })
  expect(c.status(1)).toMatchObject({ firstIndex: 2, lastIndex: 1, commit: 1, applied: 1 })
  expect(c.status(1).confState).toMatchObject({ voters: [1, 2], learners: [3] })
  c.elect(1)
  c.propose(1, 'x')

  c.join(9, 1)

  expect(c.sentOf('MsgSnap', (m) => m.to === 9)).toMatchObject([{ snapshot: { index: 1, term: 1 } }])
  expect(c.applied(9)).toEqual(['x'])
  expect(c.status(9).confState).toMatchObject({ voters: [1, 2], learners: [3, 9] })
})

test('MemStorage.bootstrap rejects an invalid configuration', () => {
  expect(() => MemStorage.bootstrap({ voters: [] })).toThrow(UsageError)
  expect(() => MemStorage.bootstrap({ voters: [1, 1] })).toThrow(UsageError)
  expect(() => MemStorage.bootstrap({ voters: [1], learners: [1] })).toThrow(UsageError)
  expect(() => MemStorage.bootstrap({ voters: [0] })).toThrow(UsageError)
})

test('a node with empty storage has no voters and does not campaign', () => {
  const c = emptyCluster()

  c.tick(1, 100)
  c.node(1).campaign()

  expect(c.status(1)).toMatchObject({ role: 'follower', term: 0, confState: { voters: [] } })
  expect(c.propose(1, 'x')).toEqual({ dropped: 'no-leader' })
})
