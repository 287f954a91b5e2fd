import { seededRandom } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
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

describe('a priority only delays an election', () => {
  const electionTick = 10
  const limit = 5 * electionTick

  describe.each([
    { preVote: false, checkQuorum: false },
    { preVote: false, checkQuorum: true },
    { preVote: true, checkQuorum: false },
    { preVote: true, checkQuorum: true },
  ])('with %o', (options) => {
    test.each([
      ['one preferred voter', [0, 1, 0]],
      ['two preferred voters', [0, 1, 2]],
    ])('the only node that reaches a majority is elected despite %s', (_, priorities) => {
      const random = seededRandom(1)
      const c = new Cluster({ voters: 5, electionTick, random, ...options, ...withPriorities(...priorities) })
      c.crash(4)
      c.crash(5)
      c.drop(({ from, to }) => from !== 1 && to !== 1)

      c.run(limit)
      expect(c.leader()).toBeUndefined()

      // Without pre-vote, the other two nodes keep raising their terms, which slows down any election.
      c.run((options.preVote ? 4 : 200) * electionTick)
      expect(c.leader()?.id).toBe(1)
    })
  })

  /** Node 1 is preferred. Its own requests are lost, so it cannot win. */
  function withPreferredVoter(): Cluster {
    const c = new Cluster({ preVote: true, electionTick, ...withPriorities(1) })
    c.drop(({ type, from }) => type === 'MsgPreVote' && from === 1)
    return c
  }

  /** Returns whether node 1 rejects a pre-vote of node 2 for a log that equals its own. */
  function rejects(c: Cluster): boolean {
    const { term, lastIndex: lastLogIndex } = c.status(1)
    c.step(msgPreVote([2, 1, term + 1], { lastLogIndex, lastLogTerm: c.terms(1).at(-1) ?? 1 }))
    c.stabilize(1)
    return c.sentOf('MsgPreVoteResp', ({ from, to }) => from === 1 && to === 2).at(-1)!.reject
  }

  /** Lets node 1 reject node 2 until its priority has expired. */
  function expirePriority(c: Cluster): void {
    expect(rejects(c)).toBe(true)
    c.run(limit - 1, [1])
    expect(rejects(c)).toBe(true)
    c.run(1, [1])
    expect(rejects(c)).toBe(false)
  }

  test('the rejections end five election timeouts after the first, and do not resume without a leader', () => {
    const c = withPreferredVoter()

    expirePriority(c)

    c.run(3 * limit, [1])
    expect(rejects(c)).toBe(false)
  })

  test('a voter that starts long before its peers keeps its priority', () => {
    const c = withPreferredVoter()

    c.run(3 * limit, [1])

    expirePriority(c)
  })

  test('a rejection for another reason does not start the time', () => {
    const c = withPreferredVoter()

    c.step(msgPreVote([2, 1, 1], { lastLogIndex: 0, lastLogTerm: 0 }))
    c.run(limit, [1])

    expect(c.trace(1)).toContainEqual(expect.objectContaining({ reason: 'stale-log' }))
    expirePriority(c)
  })

  test('the priority applies again after the voter has heard from a leader', () => {
    const c = withPreferredVoter()
    expirePriority(c)

    c.elect(3)
    c.crash(3)

    expirePriority(c)
  })

  test('the priority applies again after a restart', () => {
    const c = withPreferredVoter()
    expirePriority(c)

    c.crash(1)
    c.restart(1)

    expirePriority(c)
  })

  test('without checkQuorum, the heartbeats of a leader that has lost its quorum do not renew the priority', () => {
    const c = new Cluster({ preVote: true, electionTick, random: seededRandom(1), ...withPriorities(1, 1) })
    c.elect(1)
    c.drop(({ from, to }) => to === 1 || (from === 1 && to === 3))

    c.run(limit)
    expect(c.status(3).role).not.toBe('leader')

    c.run(4 * electionTick)
    expect(c.status(3).role).toBe('leader')
  })

  test.each([
    { checkQuorum: true, ticksWithLeader: 1 },
    { checkQuorum: false, ticksWithLeader: limit },
  ])('the priority applies again after the same leader has recovered, with %o', (options) => {
    const { checkQuorum, ticksWithLeader } = options
    const c = new Cluster({
      preVote: true,
      checkQuorum,
      electionTick,
      random: () => 0.99,
      ...withPriorities(1),
    })
    c.drop(({ type, from }) => type === 'MsgPreVote' && from === 1)
    c.elect(3)
    c.run(electionTick, [1])
    expect([rejects(c), c.status(1).leader]).toEqual([true, 3])

    c.run(ticksWithLeader)
    c.crash(3)
    c.run(electionTick, [1])

    expirePriority(c)
  })

  test('without checkQuorum, the leader of a later term renews the priority at once', () => {
    const c = withPreferredVoter()
    c.elect(3)
    expect(rejects(c)).toBe(true)

    c.crash(3)
    c.step({ type: 'MsgHeartbeat', from: 3, to: 1, term: c.status(1).term + 1, commit: 0, context: null })
    c.run(1, [1])

    expirePriority(c)
  })

  // Without checkQuorum, a leader responds to pre-votes.
  test('the priority of a leader does not expire', () => {
    const c = new Cluster({ preVote: true, electionTick, ...withPriorities(1) })
    c.elect(1)
    expect(rejects(c)).toBe(true)

    c.run(limit)

    expect(rejects(c)).toBe(true)
  })
})
