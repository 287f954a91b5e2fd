import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { msgPreVote } from '../../support/messages.ts'

const preVoteAndCheckQuorum = { preVote: true, checkQuorum: true } as const

test('a follower that forgets its leader votes again before the timeout', () => {
  const c = new Cluster(preVoteAndCheckQuorum)
  c.elect(1)
  c.crash(1)
  c.node(2).campaign()
  c.stabilize()
  expect(c.role(2)).toBe('pre-candidate')

  c.node(3).forgetLeader()
  c.node(2).campaign()
  c.stabilize()

  expect(c.role(2)).toBe('leader')
})

test('forgetLeader() keeps the term, vote and election timer', () => {
  const c = new Cluster(preVoteAndCheckQuorum)
  c.elect(1)
  c.tick(2, 3)
  const { term, vote, electionElapsed } = c.status(2)

  c.node(2).forgetLeader()

  expect(c.status(2)).toMatchObject({ role: 'follower', leader: null, term, vote, electionElapsed })
  expect(c.trace(2).at(-1)).toEqual({ node: 2, term: 1, type: 'leaderChanged', leader: null })
})

test('a follower learns the leader again from the next heartbeat', () => {
  const c = new Cluster(preVoteAndCheckQuorum)
  c.elect(1)
  c.node(2).forgetLeader()
  expect(c.propose(2, 'x')).toEqual({ dropped: 'no-leader' })

  c.tick(1)
  c.stabilize()

  expect(c.status(2).leader).toBe(1)
  expect(c.propose(2, 'x')).toEqual({ forwarded: 1 })
})

test('forgetLeader() has no effect on a leader or candidate', () => {
  const c = new Cluster()
  c.elect(1)
  c.node(1).forgetLeader()
  expect(c.status(1)).toMatchObject({ role: 'leader', leader: 1 })

  c.partition([2])
  c.node(2).campaign()
  c.node(2).forgetLeader()
  expect(c.status(2)).toMatchObject({ role: 'candidate', term: 2 })
})

test('forgetLeader() has no effect with lease reads', () => {
  const c = new Cluster({ ...preVoteAndCheckQuorum, readOnly: 'lease-based' })
  c.elect(1)
  c.node(2).forgetLeader()

  c.step(msgPreVote([3, 2, 2], { lastLogIndex: 2 }))
  c.stabilize(2)

  expect(c.status(2).leader).toBe(1)
  expect(c.sentOf('MsgPreVoteResp', (m) => m.from === 2 && m.term === 2)).toEqual([])
})
