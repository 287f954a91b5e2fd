/** Schedules that exposed durability bugs in other Raft implementations. */

import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { entriesOf } from '../../support/entries.ts'
import { msgApp, msgVote } from '../../support/messages.ts'

// Bug (hashicorp/raft#661): term and vote are written separately. A crash in between pairs the new term with
// the old vote, so node 1 votes for both node 3 and node 2 in term 2.
test('term and vote are persisted atomically', () => {
  const c = new Cluster()
  c.step(msgVote([2, 1, 1]))
  c.stabilize(1)
  expect(c.storage(1).hardState()).toEqual({ term: 1, vote: 2, commit: 1 })

  c.step(msgVote([3, 1, 2]))
  c.crash(1, 'after-write')
  expect(c.storage(1).hardState()).toEqual({ term: 2, vote: 3, commit: 1 })
  c.restart(1)
  c.step(msgVote([2, 1, 2]))
  c.stabilize(1)

  expect(c.sentOf('MsgVoteResp', (m) => m.term === 2)).toMatchObject([{ to: 2, reject: true }])
})

// Bug (etcd#14370): the leader counts its own unpersisted entry, so one acknowledgment commits it. Both nodes
// crash, and node 1, which lost the entry, is elected by node 3.
test('a leader does not count its own unpersisted entry toward the quorum', () => {
  const c = new Cluster({ asyncStorageWrites: true })
  c.elect(1)
  c.partition([1, 2], [3])
  c.stalled(1).add('appends')
  c.propose(1, 'paid')
  c.stabilize()
  expect([c.log(1), c.log(2)]).toEqual([[], ['paid']])
  const acknowledged = [1, 2].some((id) => c.status(id).commit > 2 || c.applied(id).length > 0)

  c.crash(1)
  c.crash(2)
  c.stalled(1).clear()
  c.restart(1)
  c.partition([1, 3])
  c.elect(1)

  expect(c.log(3)).toEqual([])
  expect(acknowledged).toBe(false)
})

test('a single voter does not commit an entry before persisting it', () => {
  const c = new Cluster({ voters: 1, asyncStorageWrites: true })
  c.elect(1)
  c.stalled(1).add('appends')
  c.propose(1, 'paid')
  c.stabilize()
  expect(c.status(1).commit).toBe(2)
  expect(c.applied(1)).toEqual([])

  c.stalled(1).clear()
  c.stabilize()
  expect(c.applied(1)).toEqual(['paid'])
})

// Bug (ABA): the response to the first of three writes marks entry 2 of term 1 stable because the log
// contains it again. The second write then replaces it on disk with an entry of term 2, which gets applied
// before the third write restores it.
test('a stale storage response does not mark a rewritten entry stable', () => {
  const c = new Cluster({ asyncStorageWrites: true })
  c.stalled(1).add('appends')
  c.step(msgApp([2, 1, 1], { entries: entriesOf([1], 2) }))
  c.stabilize(1)
  c.step(msgApp([3, 1, 2], { entries: entriesOf([2], 2) }))
  c.stabilize(1)
  c.step(msgApp([2, 1, 3], { entries: entriesOf([1, 3], 2), commit: 3 }))
  c.stabilize(1)

  c.processAppend(1)
  expect(c.terms(1)).toEqual([1])
  c.processAppend(1)
  expect(c.terms(1)).toEqual([2])
  c.stabilize(1)
  expect(c.applied(1)).toEqual([])

  c.stalled(1).clear()
  c.stabilize(1)
  expect(c.terms(1)).toEqual([1, 3])
  expect(c.applied(1)).toEqual(['2@1', '3@3'])
})
