/** Schedules that exposed bugs of reads in other Raft implementations. */

import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'

// Bug (etcd#20418): heartbeat responses are matched by the client's read context. The client retries with the
// same context after a new leader has committed a write, and delayed responses to the first attempt confirm
// the retry on the deposed leader.
test('delayed heartbeat responses do not confirm a retried read with the same context', () => {
  const c = new Cluster()
  c.elect(1)
  const delayed = c.hold((m) => m.type === 'MsgHeartbeatResp' && m.to === 1)
  c.read(1, 'balance')
  c.stabilize()
  expect(delayed.messages.length).toBe(2)

  c.partition([1], [2, 3])
  c.elect(2)
  c.propose(2, 'withdrawal')
  c.stabilize()
  expect(c.role(1)).toBe('leader')
  c.read(1, 'balance')
  c.process(1)
  c.heal()
  for (const m of delayed.messages) c.step(m)
  c.process(1)

  // Only the first attempt is confirmed. It was requested before node 2 became leader.
  expect(c.reads(1)).toEqual(['balance@2'])
})

// Bug (raft-rs commit 0e6fe65): the only voter needs no heartbeats to confirm a read, and its shortcut treats
// every read as its own. The read of a learner is reported on the leader, and the learner waits forever.
test("the only voter answers a learner's read on the learner", () => {
  const c = new Cluster({ voters: 1, learners: [2] })
  c.elect(1)

  c.read(2, 'balance')
  c.stabilize()

  expect([c.reads(1), c.reads(2)]).toEqual([[], ['balance@2']])
})
