import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { msgPreVote, msgVote } from '../../support/messages.ts'

const withPriorities = (...priorities: readonly number[]) => ({
  perNode: (id: number) => ({ priority: priorities[id - 1] ?? 0 }),
})

test('a voter rejects a lower-priority candidate with an equal log', () => {
  const c = new Cluster(withPriorities(5))

  c.step(msgVote([2, 1, 1], { priority: 4 }))
  c.stabilize(1)

  expect(c.sentOf('MsgVoteResp')).toMatchObject([{ reject: true }])
  expect(c.trace(1)).toContainEqual({
    node: 1,
    term: 1,
    type: 'voteRejected',
    candidate: 2,
    preVote: false,
    voteTerm: 1,
    reason: 'lower-priority',
  })
})

test('a lower-priority pre-candidate is rejected without incrementing its term', () => {
  const c = new Cluster({ preVote: true, ...withPriorities(1, 0, 1) })
  c.step(msgPreVote([2, 1, 1], { priority: 0 }))
  c.stabilize(1)
  expect(c.sentOf('MsgPreVoteResp')).toMatchObject([{ reject: true }])

  c.node(2).campaign()
  c.stabilize()
  expect(c.status(2)).toMatchObject({ role: 'follower', term: 0 })
})

test('with equal logs, the lowest-priority node loses even if it campaigns first', () => {
  const c = new Cluster({
    preVote: true,
    electionTick: 10,
    perNode: (id) => ({ priority: id, random: () => id / 4 }),
  })

  c.run(18, [1, 2, 3])

  expect(c.sentOf('MsgPreVote').map(({ from }) => from)).toEqual([1, 1, 2, 2])
  expect([1, 2, 3].map(c.role)).toEqual(['follower', 'leader', 'follower'])
})

// Node 1 has the longer log and the higher priority; node 2 has the higher last term. If priority applied to
// unequal logs, each would reject the other forever.
test('priorities cannot deadlock an election between two of three nodes', () => {
  const c = new Cluster({ perNode: (id) => ({ priority: id === 1 ? 1 : 0, random: () => id / 4 }) })
  c.elect(1)
  c.partition([1], [2, 3])
  for (const command of 'abc') c.propose(1, command)
  c.stabilize()
  c.elect(2)
  c.crash(3)
  c.crash(2)
  c.restart(2)
  c.crash(1)
  c.restart(1)
  c.heal()

  c.run(300, [1, 2])

  expect([1, 2].map(c.role)).toContain('leader')
})

test('a leadership transfer ignores priorities (thesis §3.10)', () => {
  const c = new Cluster(withPriorities(9, 0, 9))
  c.elect(1)

  c.node(1).transferLeadership(2)
  c.stabilize()

  expect(c.role(2)).toBe('leader')
})

test('a learner does not reject a candidate based on priority', () => {
  const c = new Cluster({
    voters: 2,
    learners: [3],
    perNode: (id: number) => ({ priority: id === 3 ? 9 : 0 }),
  })

  c.step(msgVote([2, 3, 1]))
  c.stabilize(3)

  expect(c.sentOf('MsgVoteResp')).toMatchObject([{ from: 3, reject: false }])
})
