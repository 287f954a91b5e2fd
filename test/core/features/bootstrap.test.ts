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
