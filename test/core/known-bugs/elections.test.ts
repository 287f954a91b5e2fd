/** Schedules that exposed election bugs in other Raft implementations. */

import { MemStorage } from 'quorate-raft'
import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { confChange, entriesOf } from '../../support/entries.ts'
import { storageOf } from '../../support/mem-storage.ts'
import { msgApp, msgVote } from '../../support/messages.ts'

// Bug (etcd#2461): the vote is cleared on every role change instead of every term change, so node 1 votes
// twice in term 1.
test('a candidate that steps down within its term keeps its vote', () => {
  const c = new Cluster({ voters: 5 })
  c.node(1).campaign()
  c.stabilize(1)
  expect(c.status(1)).toMatchObject({ role: 'candidate', term: 1, vote: 1 })

  c.step(msgApp([2, 1, 1]))
  c.stabilize(1)
  expect(c.status(1)).toMatchObject({ role: 'follower', term: 1, vote: 1 })
  c.crash(1)
  c.restart(1)
  c.step(msgVote([3, 1, 1]))
  c.stabilize(1)

  expect(c.sentOf('MsgVoteResp')).toMatchObject([{ to: 3, reject: true }])
})

// Bug (openraft#1722): logs with equal last terms are compared by node id instead of length, so node 3 wins
// and truncates a committed entry.
test('a higher node id does not let a shorter log win', () => {
  const c = new Cluster()
  c.elect(1)
  c.partition([1, 2], [3])
  c.propose(1, 'acknowledged')
  c.stabilize()
  expect(c.applied(1)).toEqual(['acknowledged'])
  c.crash(1)
  c.heal()

  c.node(3).campaign()
  c.stabilize()
  expect(c.role(3)).not.toBe('leader')

  c.elect(2)
  expect(c.applied(3)).toEqual(['acknowledged'])
})

// Bug (canonical/raft#196): starting a pre-vote clears the vote, so node 1 votes for both node 2 and node 3
// in term 5.
test('a pre-candidate keeps its vote in the current term', () => {
  const c = new Cluster({ preVote: true })
  c.step(msgVote([2, 1, 5]))
  c.stabilize(1)
  c.node(1).campaign()
  c.stabilize(1)
  expect(c.status(1)).toMatchObject({ role: 'pre-candidate', term: 5, vote: 2 })

  c.step(msgVote([3, 1, 5]))
  c.stabilize(1)

  expect(c.sentOf('MsgVoteResp').map(({ to, reject }) => [to, reject])).toEqual([
    [2, false],
    [3, true],
  ])
})

// Bug (canonical/raft#196): pre-votes count as votes because they carry the same term. Nodes 4 and 5 grant
// node 1 a pre-vote and then vote for node 2, so term 1 can have two leaders.
test('a delayed pre-vote is not counted as a vote', () => {
  const c = new Cluster({ preVote: true, voters: 5 })
  const delayed = c.hold((m) => m.type === 'MsgPreVoteResp' && m.from >= 4 && m.to === 1)
  const stopDropping = c.drop((m) => m.type === 'MsgVote' && m.from === 1)
  c.node(1).campaign()
  c.stabilize()
  expect(c.status(1)).toMatchObject({ role: 'candidate', term: 1 })
  stopDropping()

  for (const peer of [4, 5]) c.step(msgVote([2, peer, 1]))
  delayed.release()
  c.stabilize()

  expect(delayed.messages).toMatchObject([
    { type: 'MsgPreVoteResp', from: 4, term: 1, reject: false },
    { type: 'MsgPreVoteResp', from: 5, term: 1, reject: false },
  ])
  expect(c.role(1)).toBe('candidate')
})

// Bug (etcd#8243, etcd#8501): a pre-vote request with a stale term is dropped. Node 2 (longer log, term 1)
// never learns of term 5, and node 3 (shorter log, term 5) is always rejected.
test('a stale pre-vote request is rejected explicitly, so the election does not deadlock', () => {
  const voters = [1, 2, 3]
  const storages = new Map([
    [2, storageOf(voters, [1, 1, 1], { term: 1 })],
    [3, storageOf(voters, [1], { term: 5 })],
  ])
  const c = new Cluster({ storages, preVote: true, checkQuorum: true })
  c.crash(1)

  c.run(100)

  expect(c.role(2)).toBe('leader')
  expect(c.term(2)).toBeGreaterThan(5)
  expect(c.terms(3).slice(0, 3)).toEqual([1, 1, 1])
})

// Bug (openraft#1796): a pre-vote response never increases the term. The joint configuration of {1,2} and
// {1,3} needs every vote. Only node 1 can win, but it keeps requesting term 3 while node 3 is in term 7.
test('a pre-candidate adopts the higher term in a rejection', () => {
  const terms = [[2, 2, 2], [2], [2]]
  const storages = new Map(
    [1, 2, 3].map((id) => {
      const storage = new MemStorage()
      const joint = {
        voters: [1, 2],
        votersOutgoing: [1, 3],
        learners: [],
        learnersNext: [],
        autoLeave: false,
      }
      storage.append({
        hardState: { term: id === 3 ? 7 : 2, vote: null, commit: 1 },
        snapshot: { index: 1, term: 1, confState: joint, data: new Uint8Array() },
        entries: entriesOf(terms[id - 1] ?? [], 2),
        mustSync: true,
      })
      return [id, storage] as const
    }),
  )
  const c = new Cluster({ storages, preVote: true, checkQuorum: true })

  c.run(100)

  expect(c.role(1)).toBe('leader')
  expect(c.term(1)).toBe(8)
})

// Bug (openraft#2080): a leader without a quorum keeps sending heartbeats. Node 1 reaches only node 2, which
// therefore ignores vote requests, so the connected majority {2,3,4} cannot elect a leader.
test('a partially connected leader without a quorum does not block elections', () => {
  const timing = { electionTick: 10, perNode: (id: number) => ({ random: () => id / 5 }) }
  const c = new Cluster({ voters: 4, preVote: true, checkQuorum: true, ...timing })
  c.elect(1)
  c.drop((m) => Math.min(m.from, m.to) === 1 && Math.max(m.from, m.to) > 2)

  c.run(60)

  const leader = [2, 3, 4].find((id) => c.role(id) === 'leader') ?? 0
  expect(leader).toBeGreaterThan(0)
  c.propose(leader, 'x')
  c.stabilize()
  expect([2, 3, 4].map(c.applied)).toEqual([['x'], ['x'], ['x']])
})

// Bug (etcd#8334): a pre-candidate keeps its old leader. Node 2 cannot win, but each attempt resets its timer
// and renews the crashed leader's lease, so it ignores node 3, which could win.
test('a pre-candidate forgets its leader and responds to other candidates', () => {
  const c = new Cluster({
    preVote: true,
    checkQuorum: true,
    electionTick: 10,
    perNode: (id) => ({ random: () => (id === 2 ? 0 : 0.5) }),
  })
  c.elect(1)
  c.partition([1, 3], [2])
  c.propose(1, 'x')
  c.stabilize()
  c.partition([1, 2], [3])
  c.tick(1)
  const stopDropping = c.drop((m) => m.type === 'MsgApp')
  c.stabilize()
  c.crash(1)
  stopDropping()
  c.heal()
  expect(c.status(2)).toMatchObject({ leader: 1, lastIndex: 2 })

  c.run(100)

  expect(c.role(3)).toBe('leader')
  expect(c.applied(2)).toEqual(['x'])
})

// Bug (etcd#10998): learners never vote. Node 2 needs the vote of node 3, which can learn of its promotion
// only from a leader.
test('a learner that has not applied its promotion still votes', () => {
  const c = new Cluster({ voters: 2, learners: [3], preVote: true })
  c.elect(1)
  c.drop((m) => m.to === 3 && m.type === 'MsgApp' && m.commit >= 3)
  c.proposeChange(1, confChange('AddNode', 3))
  c.stabilize()
  expect(c.status(2).confState.voters).toEqual([1, 2, 3])
  expect(c.status(3).confState.learners).toEqual([3])
  c.crash(1)
  c.tick(3, 19)

  c.elect(2)

  expect(c.sentOf('MsgVoteResp', (m) => m.from === 3)).toMatchObject([{ reject: false }])
})
