/** Schedules that exposed membership bugs in other Raft implementations. */

import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { confChange, confChangeV2 } from '../../support/entries.ts'

// Bug (etcd#11284): a node campaigns with committed changes unapplied. Nodes 2 and 3 are a majority of their
// configuration {1,2,3}, while nodes 1, 4 and 5 are a majority of {1,2,3,4,5}, so two leaders can commit
// different entries at one index.
test('servers two configurations behind cannot elect a second leader', () => {
  const c = new Cluster({ voters: 3, learners: [4, 5], asyncStorageWrites: true })
  c.elect(1)
  for (const id of [2, 3]) c.stalled(id).add('applies')
  c.proposeChange(1, confChange('AddNode', 4))
  c.stabilize()
  c.proposeChange(1, confChange('AddNode', 5))
  c.stabilize()
  expect([1, 2, 3].map((id) => c.status(id).confState.voters.length)).toEqual([5, 3, 3])

  c.partition([1, 4, 5], [2, 3])
  c.node(2).campaign()
  c.stabilize()
  expect(c.role(2)).toBe('follower')
  expect(c.trace(2)).toContainEqual({
    node: 2,
    term: 1,
    type: 'electionSkipped',
    reason: 'unapplied-conf-change',
  })

  c.propose(1, 'x')
  c.stabilize()
  expect([c.applied(1), c.terms(1)]).toEqual([['x'], [1, 1, 1, 1]])
  expect([2, 3].map((id) => c.terms(id))).toEqual([
    [1, 1, 1],
    [1, 1, 1],
  ])
})

// Bug (variant of etcd#11284): the commit index is not persisted with later entries. Nodes 2 and 3 restart
// with both changes in their logs, do not know that the first is committed, and campaign in the old
// configuration.
test('servers two configurations behind do not campaign after a restart', () => {
  const c = new Cluster({ voters: 3, learners: [4, 5] })
  c.elect(1)
  c.proposeChange(1, confChange('AddNode', 4))
  c.stabilize()
  const stopDropping = c.drop((m) => m.type === 'MsgApp' && m.to <= 3 && m.commit > 3)
  c.proposeChange(1, confChange('AddNode', 5))
  c.stabilize()
  stopDropping()
  for (const id of [2, 3]) {
    c.crash(id)
    c.restart(id)
  }
  expect([1, 2, 3].map((id) => c.status(id).confState.voters.length)).toEqual([5, 3, 3])

  c.partition([1, 4, 5], [2, 3])
  for (const id of [2, 3]) {
    c.node(id).campaign()
    expect(c.role(id)).toBe('follower')
  }
})

// Bug (openraft#1808): an old or uncommitted configuration survives a snapshot. Node 3 missed the move from
// {1,2,3} to {1,3,4,5} and has an uncommitted change at a higher index. It is elected by a removed server
// while the others keep committing.
test('a snapshot replaces old and uncommitted configurations across a restart', () => {
  const c = new Cluster({ voters: 3, learners: [4, 5] })
  c.elect(3)
  c.partition([1, 2, 4, 5], [3])
  for (let i = 0; i < 20; i++) c.propose(3, `never ${i}`)
  c.proposeChange(3, confChangeV2('auto', ['RemoveNode', 2]))
  c.stabilize()
  c.elect(1)
  for (const change of [confChange('AddNode', 4), confChange('AddNode', 5), confChange('RemoveNode', 2)]) {
    c.proposeChange(1, change)
    c.stabilize()
  }
  const snapshot = c.snapshot(1)
  expect(snapshot.index).toBeLessThan(c.status(3).lastIndex)
  c.heal()
  c.tick(1)
  c.stabilize()
  expect(c.sentOf('MsgSnap', (m) => m.to === 3).length).toBe(1)
  expect(c.status(3)).toMatchObject({ lastIndex: snapshot.index, confState: { voters: [1, 3, 4, 5] } })
  c.crash(3)
  c.restart(3)

  c.partition([2, 3], [1, 4, 5])
  c.node(3).campaign()
  c.stabilize()
  c.propose(1, 'x')
  c.stabilize()

  expect(c.role(3)).toBe('candidate')
  expect(c.applied(4)).toEqual(['x'])
})

test('a server that installed a snapshot cannot be elected by its old configuration', () => {
  const c = new Cluster({ voters: 3, learners: [4, 5] })
  c.elect(1)
  c.partition([1, 2, 4, 5], [3])
  c.proposeChange(1, confChangeV2('implicit', ['AddNode', 4], ['AddNode', 5], ['RemoveNode', 2]))
  c.stabilize()
  c.snapshot(1)
  c.heal()
  c.tick(1)
  c.stabilize()
  expect(c.status(3).confState).toMatchObject({ voters: [1, 3, 4, 5], votersOutgoing: [] })

  c.partition([2, 3], [1, 4, 5])
  c.node(3).campaign()
  c.stabilize()

  expect(c.role(3)).toBe('candidate')
})

// Bug: a learner takes the promotion of another learner in a snapshot for its own, and campaigns although it
// is not a voter.
test('a learner stays a learner after a snapshot in which another learner is promoted', () => {
  const c = new Cluster({ voters: 1, learners: [2, 3] })
  c.elect(1)
  c.partition([1, 2], [3])
  c.proposeChange(1, confChange('AddNode', 2))
  c.stabilize()
  c.snapshot(1)

  c.heal()
  c.run(2, [1])

  expect(c.sentOf('MsgSnap').map(({ to }) => to)).toEqual([3])
  expect(c.status(3).confState).toMatchObject({ voters: [1, 2], learners: [3] })
  expect(c.node(3).campaign()).toEqual({ refused: 'not-promotable' })
})

// Bug (etcd#12136): auto-leave is proposed only once, by the leader that entered the joint configuration. If
// that proposal is lost, the cluster needs both majorities forever.
test('a new leader leaves the joint configuration that its predecessor entered', () => {
  const c = new Cluster({ voters: 3, learners: [4] })
  c.elect(1)
  c.proposeChange(1, confChangeV2('implicit', ['AddNode', 4], ['RemoveNode', 3]))
  // All nodes enter the joint configuration, but node 1 crashes before replicating the entry that leaves it.
  const stopDropping = c.drop((m) => m.type === 'MsgApp' && m.entries.some(({ index }) => index === 4))
  c.stabilize()
  expect(c.status(1).lastIndex).toBe(4)
  expect(c.status(2).confState.votersOutgoing).toEqual([1, 2, 3])
  c.crash(1)
  stopDropping()

  c.elect(2)

  for (const id of [2, 4])
    expect(c.status(id).confState).toMatchObject({ voters: [1, 2, 4], votersOutgoing: [], autoLeave: false })
})

test('an auto-leave dropped during a leadership transfer is proposed again', () => {
  const c = new Cluster({ voters: 3, learners: [4] })
  c.elect(1)
  c.crash(3)
  const held = c.hold((m) => m.type === 'MsgAppResp')
  c.proposeChange(1, confChangeV2('implicit', ['AddNode', 4]))
  c.stabilize()
  c.node(1).transferLeadership(3)
  held.release()
  c.stabilize()
  expect(c.status(1).confState).toMatchObject({ votersOutgoing: [1, 2, 3], autoLeave: true })

  c.tick(1, 10)
  c.stabilize()
  c.propose(1, 'anything')
  c.stabilize()

  expect(c.status(1).confState).toMatchObject({ voters: [1, 2, 3, 4], votersOutgoing: [] })
})

// Bug (etcd-io/raft commit a370b6f): a refused change is replaced by an empty entry, but its original size is
// counted as uncommitted. Applying the empty entry frees nothing, so the leader ends up dropping every
// proposal.
test('refused changes do not count toward the uncommitted size', () => {
  const c = new Cluster({ maxUncommittedSize: 20 })
  c.elect(1)
  for (let i = 0; i < 10; i++) {
    // This change would remove every voter.
    c.proposeChange(2, confChangeV2('auto', ['RemoveNode', 1], ['RemoveNode', 2], ['RemoveNode', 3]))
    c.stabilize()
  }
  expect(c.trace(1).filter(({ type }) => type === 'confChangeRefused')).toHaveLength(10)

  expect(c.status(1).uncommittedSize).toBe(0)
  expect(c.propose(1, 'x')).toEqual({ index: 13, term: 1 })
})
