import { seededRandom } from 'quorate-raft'
import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { msgApp, msgHeartbeat, msgVote, msgVoteResp } from '../../support/messages.ts'

/** Returns a cluster in which node 1 is a candidate in term 1 and has received no responses. */
function clusterWithCandidate(voters = 3): Cluster {
  const c = new Cluster({ voters })
  c.node(1).campaign()
  c.stabilize(1)
  expect(c.role(1)).toBe('candidate')
  return c
}

test('a server remains a follower while it receives heartbeats (§5.2)', () => {
  const c = new Cluster({ electionTick: 10 })
  c.elect(1)

  for (let i = 0; i < 200; i++) {
    c.tick(1)
    c.stabilize()
    c.tick(2)
    c.tick(3)
  }

  expect([1, 2, 3].map(c.role)).toEqual(['leader', 'follower', 'follower'])
  expect([1, 2, 3].map(c.term)).toEqual([1, 1, 1])
})

test('a follower that times out increments its term, votes for itself and requests votes from all peers (§5.2)', () => {
  const c = new Cluster({ voters: 5, electionTick: 10 })
  c.server(1).setElectionTimeout(10)

  c.tick(1, 9)
  expect(c.role(1)).toBe('follower')
  c.tick(1)
  c.stabilize(1)

  expect(c.status(1)).toMatchObject({ role: 'candidate', term: 1, vote: 1 })
  expect(c.sentOf('MsgVote').map(({ to, term }) => [to, term])).toEqual([
    [2, 1],
    [3, 1],
    [4, 1],
    [5, 1],
  ])
})

test.each([
  { voters: 1, grants: 0, rejections: 0, role: 'leader' },
  { voters: 3, grants: 2, rejections: 0, role: 'leader' },
  { voters: 3, grants: 1, rejections: 0, role: 'leader' },
  { voters: 3, grants: 0, rejections: 1, role: 'candidate' },
  { voters: 3, grants: 0, rejections: 2, role: 'follower' },
  { voters: 4, grants: 1, rejections: 0, role: 'candidate' },
  { voters: 4, grants: 2, rejections: 0, role: 'leader' },
  { voters: 4, grants: 1, rejections: 2, role: 'follower' },
  { voters: 5, grants: 1, rejections: 2, role: 'candidate' },
  { voters: 5, grants: 2, rejections: 2, role: 'leader' },
  { voters: 5, grants: 1, rejections: 3, role: 'follower' },
  { voters: 5, grants: 0, rejections: 0, role: 'candidate' },
])(
  'a candidate among $voters voters with $grants peer votes and $rejections rejections is a $role (§5.2)',
  ({ voters, grants, rejections, role }) => {
    const c = new Cluster({ voters })
    c.node(1).campaign()
    c.stabilize(1)

    for (let peer = 2; peer < 2 + grants + rejections; peer++)
      c.step(msgVoteResp([peer, 1, 1], { reject: peer >= 2 + grants }))

    expect(c.role(1)).toBe(role)
    expect(c.term(1)).toBe(1)
  },
)

test('a duplicate vote counts once, and a later rejection does not revoke it (§5.2)', () => {
  const c = clusterWithCandidate(5)

  c.step(msgVoteResp([2, 1, 1]))
  c.step(msgVoteResp([2, 1, 1]))
  expect(c.role(1)).toBe('candidate')

  c.step(msgVoteResp([2, 1, 1], { reject: true }))
  c.step(msgVoteResp([3, 1, 1]))
  expect(c.role(1)).toBe('leader')
})

test('a vote that follows a rejection from the same voter is ignored (§5.2)', () => {
  const c = clusterWithCandidate(5)

  c.step(msgVoteResp([2, 1, 1], { reject: true }))
  c.step(msgVoteResp([2, 1, 1]))
  c.step(msgVoteResp([3, 1, 1]))
  expect(c.role(1)).toBe('candidate')

  c.step(msgVoteResp([4, 1, 1]))
  expect(c.role(1)).toBe('leader')
})

test('a server votes only for the first candidate in a term (§5.2)', () => {
  const c = new Cluster()

  c.step(msgVote([2, 1, 1]))
  c.step(msgVote([3, 1, 1]))
  c.stabilize(1)

  expect(c.sentOf('MsgVoteResp').map(({ to, reject }) => [to, reject])).toEqual([
    [2, false],
    [3, true],
  ])
})

test('a repeated vote request from the same candidate is granted again (§5.2)', () => {
  const c = new Cluster()

  c.step(msgVote([2, 1, 1]))
  c.stabilize(1)
  c.step(msgVote([2, 1, 1]))
  c.stabilize(1)

  expect(c.sentOf('MsgVoteResp').map(({ reject }) => reject)).toEqual([false, false])
})

test('a server that knows the leader of its term rejects vote requests in that term (§5.2)', () => {
  const c = new Cluster()
  c.step(msgHeartbeat([2, 1, 3]))
  expect(c.status(1)).toMatchObject({ leader: 2, vote: null })

  c.step(msgVote([3, 1, 3]))
  c.stabilize(1)

  expect(c.sentOf('MsgVoteResp')).toMatchObject([{ reject: true }])
})

test('granting a vote resets the election timer; rejecting one does not (§5.2)', () => {
  const c = new Cluster()
  c.step(msgVote([2, 1, 3], { lastLogIndex: 0, lastLogTerm: 0 }))
  c.tick(1, 5)

  c.step(msgVote([2, 1, 3], { lastLogIndex: 0, lastLogTerm: 0 }))
  expect(c.status(1)).toMatchObject({ vote: null, electionElapsed: 5 })
  c.step(msgVote([3, 1, 3]))
  expect(c.status(1)).toMatchObject({ vote: 3, electionElapsed: 0 })
})

test('a server that votes and restarts rejects other candidates in that term (§5.2)', () => {
  const c = new Cluster()
  c.step(msgVote([2, 1, 1]))
  c.stabilize(1)

  c.crash(1)
  c.restart(1)
  c.step(msgVote([3, 1, 1]))
  c.step(msgVote([2, 1, 1]))
  c.stabilize(1)

  expect(c.sentOf('MsgVoteResp').map(({ to, reject }) => [to, reject])).toEqual([
    [2, false],
    [3, true],
    [2, false],
  ])
})

test('a new leader immediately sends appends to all peers, which prevents new elections (§5.2)', () => {
  const c = clusterWithCandidate()
  c.tick(3, 18)

  c.step(msgVoteResp([2, 1, 1]))
  c.stabilize(1)
  expect(c.sentOf('MsgApp').map(({ to }) => to)).toEqual([2, 3])
  c.stabilize()
  c.tick(3, 18)
  c.stabilize()

  expect([1, 2, 3].map(c.role)).toEqual(['leader', 'follower', 'follower'])
  expect([2, 3].map((id) => c.status(id).leader)).toEqual([1, 1])
})

test('a leader sends heartbeats to all followers every heartbeatTick ticks (§5.2)', () => {
  const c = new Cluster({ heartbeatTick: 3, electionTick: 10 })
  c.elect(1)

  const heartbeatTicks = []
  for (let tick = 1; tick <= 12; tick++) {
    const before = c.sentOf('MsgHeartbeat').length
    c.tick(1)
    c.stabilize()
    if (c.sentOf('MsgHeartbeat').length === before + 2) heartbeatTicks.push(tick)
  }

  expect(heartbeatTicks).toEqual([3, 6, 9, 12])
})

test.each([1, 2, 7])('a candidate in term 1 becomes a follower of a leader in term %i (§5.2)', (term) => {
  const c = clusterWithCandidate()

  c.step(msgApp([2, 1, term]))

  expect(c.status(1)).toMatchObject({ role: 'follower', term, leader: 2 })
})

test('a candidate ignores a leader with a stale term (§5.2)', () => {
  const c = clusterWithCandidate()
  c.node(1).campaign()
  expect(c.term(1)).toBe(2)

  c.step(msgApp([2, 1, 1]))
  c.step(msgHeartbeat([2, 1, 1]))

  expect(c.status(1)).toMatchObject({ role: 'candidate', term: 2, leader: null })
})

test('after a split vote a candidate times out and wins the next term (§5.2)', () => {
  const c = new Cluster({ voters: 4 })
  c.partition([1, 2], [3, 4])
  c.node(1).campaign()
  c.node(4).campaign()
  c.stabilize()
  c.heal()
  expect([1, 2, 3, 4].map(c.role)).toEqual(['candidate', 'follower', 'follower', 'candidate'])

  c.tick(1, 19)
  c.stabilize()

  expect([1, 2, 3, 4].map(c.role)).toEqual(['leader', 'follower', 'follower', 'follower'])
  expect(c.term(4)).toBe(2)
})

test('election timeouts are uniformly distributed over [electionTick, 2 * electionTick) (§5.2)', () => {
  const c = new Cluster({ electionTick: 10, random: seededRandom(7) })
  const histogram = new Map<number, number>()
  for (let term = 1; term <= 1000; term++) {
    c.step(msgHeartbeat([2, 1, term]))
    const { randomizedElectionTimeout } = c.status(1)
    histogram.set(randomizedElectionTimeout, (histogram.get(randomizedElectionTimeout) ?? 0) + 1)
  }

  expect([...histogram.keys()].sort((a, b) => a - b)).toEqual([10, 11, 12, 13, 14, 15, 16, 17, 18, 19])
  // Each of the ten is drawn about a hundred times.
  for (const times of histogram.values()) expect(Math.abs(times - 100)).toBeLessThan(50)
})

test('randomized timeouts make split votes rare and short (§5.2)', () => {
  const terms: number[] = []
  for (let seed = 1; seed <= 100; seed++) {
    const c = new Cluster({
      voters: 5,
      electionTick: 10,
      invariants: undefined,
      perNode: (id) => ({ random: seededRandom(seed * 10 + id) }),
    })
    while (![1, 2, 3, 4, 5].some((id) => c.role(id) === 'leader')) {
      for (const id of [1, 2, 3, 4, 5]) c.tick(id)
      for (const id of [1, 2, 3, 4, 5]) c.stabilize(id)
      c.deliver()
      for (const id of [1, 2, 3, 4, 5]) c.stabilize(id)
    }
    terms.push(Math.max(...[1, 2, 3, 4, 5].map(c.term)))
  }

  expect(terms.filter((term) => term === 1).length).toBeGreaterThan(60)
  expect(Math.max(...terms)).toBeLessThan(8)
})

test('a candidate that times out starts a new election in the next term (thesis §3.4)', () => {
  const c = new Cluster({ voters: 5, electionTick: 10 })
  c.partition([1])
  for (const term of [1, 2, 3, 4]) {
    c.sent = []

    c.tick(1, 19)
    c.stabilize()

    expect(c.status(1)).toMatchObject({ role: 'candidate', term, vote: 1 })
    expect(c.sentOf('MsgVote').map((m) => [m.to, m.term])).toEqual([2, 3, 4, 5].map((to) => [to, term]))
  }
})

test('a candidate draws a new timeout for each election (thesis §3.4)', () => {
  const randomValues = [0, 0.5, 0.2]
  const c = new Cluster({ electionTick: 10, random: () => randomValues.shift() ?? 0 })
  const roleAndTerm = () => [c.role(1), c.term(1)]
  // Each of the three servers consumed one value at startup.
  randomValues.push(0.5, 0.2)

  c.tick(1, 10)
  expect(roleAndTerm()).toEqual(['candidate', 1])
  c.tick(1, 14)
  expect(roleAndTerm()).toEqual(['candidate', 1])
  c.tick(1)
  expect(roleAndTerm()).toEqual(['candidate', 2])
  c.tick(1, 11)
  expect(roleAndTerm()).toEqual(['candidate', 2])
  c.tick(1)
  expect(roleAndTerm()).toEqual(['candidate', 3])
})

test('a candidate is unaffected by a minority of rejections or a stale heartbeat (thesis §3.4)', () => {
  const c = new Cluster({ voters: 5, electionTick: 10 })
  c.partition([1])
  c.node(1).campaign()
  c.stabilize()
  c.node(1).campaign()
  c.stabilize()
  expect(c.term(1)).toBe(2)

  c.step(msgVoteResp([2, 1, 2], { reject: true }))
  c.step(msgVoteResp([3, 1, 2], { reject: true }))
  c.step(msgHeartbeat([4, 1, 1]))
  c.tick(1, 18)
  c.stabilize()

  expect(c.status(1)).toMatchObject({ role: 'candidate', term: 2, leader: null })
})

test('votes from a previous term do not count (thesis §3.4)', () => {
  const c = new Cluster({ voters: 5 })
  const votes = c.hold((m) => m.type === 'MsgVoteResp')
  c.node(1).campaign()
  c.stabilize()
  expect(votes.messages.map((m) => m.from)).toEqual([2, 3, 4, 5])

  c.partition([1])
  c.node(1).campaign()
  c.stabilize()
  for (const m of votes.messages) c.step(m)

  expect([c.role(1), c.term(1), c.status(1).votes]).toEqual(['candidate', 2, [{ id: 1, granted: true }]])
})

test('split votes repeat forever with equal timeouts, but not with different ones (thesis §3.4)', () => {
  const ids = [1, 2, 3, 4]
  const equal = new Cluster({ voters: 4, electionTick: 10, random: () => 0 })
  const varied = new Cluster({ voters: 4, electionTick: 10, perNode: (id) => ({ random: () => id / 5 }) })

  equal.run(200)
  varied.run(200)

  const electionsWon = (c: Cluster) =>
    ids.flatMap((id) => c.trace(id)).filter(({ type }) => type === 'leaderElected').length
  expect([ids.map(equal.term), electionsWon(equal)]).toEqual([[20, 20, 20, 20], 0])
  expect([ids.map(varied.term), electionsWon(varied)]).toEqual([[1, 1, 1, 1], 1])
})
