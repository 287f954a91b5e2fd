/** Schedules that exposed replication bugs in other Raft implementations. */

import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { commands, confChange } from '../../support/entries.ts'

// Bug (logcabin#44): any entry on a majority counts as committed. Node 1 applies "old" after replicating it
// in a later term. Node 5, whose last entry has a higher term, is then elected and overwrites it (figure 8).
test('an entry from a previous term is not committed by counting replicas', () => {
  const c = new Cluster({ voters: 5, maxSizePerMsg: 0 })
  c.elect(1)
  c.partition([1, 2])
  c.propose(1, 'old')
  c.stabilize()
  c.crash(1)

  c.partition([3, 4, 5])
  const stopDropping = c.drop((m) => m.type === 'MsgApp')
  c.elect(5)
  expect([1, 2, 3, 4, 5].map((id) => c.terms(id).join())).toEqual(['1,1', '1,1', '1', '1', '1,2'])
  stopDropping()
  c.crash(5)

  c.restart(1)
  c.partition([1, 2, 3, 4])
  // Let the followers receive "old", but drop the appends that would give them the new term's no-op.
  c.drop((m) => m.type === 'MsgApp' && m.from === 1 && m.prevLogIndex === 3 && c.terms(m.to).length === 2)
  c.node(1).campaign()
  c.stabilize()
  c.elect(1)
  expect([1, 2, 3, 4].map((id) => c.log(id))).toEqual([['old'], ['old'], ['old'], ['old']])
  const acknowledged = c.applied(1).includes('old')
  c.crash(1)

  c.restart(5)
  c.partition([2, 3, 4, 5])
  c.node(5).campaign()
  c.stabilize()
  c.elect(5)
  expect([2, 3, 4, 5].map((id) => c.log(id))).toEqual([[], [], [], []])
  expect(acknowledged).toBe(false)
})

// Bug (openraft commit 9540c904): a follower always truncates after prevLogIndex. A duplicate of an earlier
// append deletes acknowledged entries, which are lost when the leader crashes.
test('a duplicate append does not truncate acknowledged entries', () => {
  const c = new Cluster()
  c.elect(1)
  c.partition([1, 2], [3])
  c.drop((m) => m.type === 'MsgApp' && m.commit > 2)
  c.propose(1, 'a')
  c.process(1)
  const [firstAppend] = c.sentOf('MsgApp', (m) => m.to === 2 && commands(m.entries).includes('a'))
  c.propose(1, 'b')
  c.stabilize()
  expect([c.applied(1), c.status(2).commit]).toEqual([['a', 'b'], 2])

  c.step(firstAppend ?? expect.unreachable())
  c.stabilize()
  c.crash(1)
  c.crash(2)
  c.restart(2)
  c.heal()
  c.elect(2)

  expect(c.log(2)).toEqual(['a', 'b'])
})

// Bug (scylla#9552): a follower rejects an append whose previous entry it has compacted, so the leader never
// finds a matching index.
test('replication resumes after a follower compacts entries whose acknowledgments were lost', () => {
  const c = new Cluster()
  c.elect(1)
  const stopDropping = c.drop((m) => m.type === 'MsgAppResp' && m.from === 3)
  for (const command of ['a', 'b', 'c']) c.propose(1, command)
  c.stabilize()
  expect(c.applied(3)).toEqual(['a', 'b', 'c'])
  c.snapshot(3)
  stopDropping()
  c.node(1).reportUnreachable(3)
  const progress = () => c.progress(1, 3)
  expect(progress()).toMatchObject({ state: 'StateProbe', match: 2 })

  c.propose(1, 'd')
  c.run(5, [1])

  expect(c.applied(3)).toEqual(['a', 'b', 'c', 'd'])
  expect(progress()).toMatchObject({ state: 'StateReplicate', match: 6 })
})

// Bug (raft-rs#571): responses are matched only by term. Node 3 is removed and re-added with an empty disk in
// one term, and an old acknowledgment sets its match too high. The leader then ignores its rejections or
// sends a commit index past its log.
test('an acknowledgment from before a removal does not set the match of a re-added server', () => {
  const c = new Cluster({ voters: 3 })
  c.elect(1)
  const delayed = c.hold((m) => m.type === 'MsgAppResp' && m.from === 3)
  for (const command of ['a', 'b', 'c']) c.propose(1, command)
  c.stabilize()
  c.proposeChange(1, confChange('RemoveNode', 3))
  c.stabilize()
  c.crash(3)

  // The old acknowledgments arrive before the new node 3 has received anything.
  c.add(3)
  const held = c.hold((m) => m.to === 3)
  c.proposeChange(1, confChange('AddLearnerNode', 3))
  c.stabilize()
  delayed.release()
  c.stabilize()
  expect(c.progress(1, 3)).toMatchObject({ match: 0, state: 'StateProbe' })

  c.snapshot(1)
  held.release()
  c.run(5, [1])
  expect(c.applied(3)).toEqual(['a', 'b', 'c'])
})

// Bug (etcd#14633): a full window blocks appends until an acknowledgment arrives. If the whole window is
// lost, none ever does.
test('replication resumes after every message in a full window is lost', () => {
  const c = new Cluster({ maxInflightMsgs: 4 })
  c.elect(1)
  const stopDropping = c.drop((m) => m.type === 'MsgApp' && m.to === 3)
  for (let i = 0; i < 10; i++) {
    c.propose(1, `${i}`)
    c.stabilize()
  }
  expect(c.progress(1, 3)?.inflight).toMatchObject({ count: 4, full: true })
  stopDropping()

  c.tick(1)
  c.stabilize()

  expect(c.applied(3)).toEqual(c.applied(1))
})

// Bug (etcd-io/raft commit e419ba5): leaving StateReplicate empties the in-flight window, but keeps its count
// of bytes. No acknowledgment frees those bytes, so the window is still full when the follower returns.
test('a follower that was unreachable with a full window of bytes catches up', () => {
  const c = new Cluster({ maxSizePerMsg: 10, maxInflightBytes: 10 })
  c.elect(1)
  c.partition([1, 2])
  const proposals = ['first entry', 'second entry', 'third entry']
  for (const command of proposals) c.propose(1, command)
  c.stabilize()
  expect(c.progress(1, 3)?.inflight.full).toBe(true)

  c.node(1).reportUnreachable(3)
  c.heal()
  c.run(2, [1])

  expect(c.applied(3)).toEqual(proposals)
  expect(c.progress(1, 3)?.inflight).toEqual({ count: 0, bytes: 0, full: false })
})
