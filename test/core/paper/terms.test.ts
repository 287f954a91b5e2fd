import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { bytes } from '../../support/entries.ts'
import { msgApp, msgAppResp, msgHeartbeat, msgSnap, msgVote, msgVoteResp } from '../../support/messages.ts'

const confState = { voters: [1, 2, 3], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
const snapshot = { index: 9, term: 4, confState, data: bytes('[]') }

/** Returns a cluster in which node 1 has `role` in term 1. */
function clusterWithRole(role: 'follower' | 'candidate' | 'leader'): Cluster {
  const c = new Cluster()
  if (role === 'leader') c.elect(1)
  else if (role === 'follower') c.elect(2)
  else {
    c.partition([1])
    c.node(1).campaign()
    c.stabilize()
  }
  expect(c.role(1)).toBe(role)
  expect(c.term(1)).toBe(1)
  return c
}

test('a server starts as a follower, even if it was leader before a restart (§5.1)', () => {
  const c = new Cluster()
  expect([1, 2, 3].map(c.role)).toEqual(['follower', 'follower', 'follower'])

  c.elect(1)
  c.crash(1)
  c.restart(1)

  expect(c.role(1)).toBe('follower')
  expect(c.term(1)).toBe(1)
})

test('a follower sends no requests before its election timeout (§5.1)', () => {
  const c = new Cluster({ electionTick: 10 })
  c.elect(2)
  const before = c.sentOf('MsgVote').length

  c.tick(1, 18)
  c.stabilize(1)
  expect(c.sent.filter((m) => m.from === 1 && m.type !== 'MsgAppResp' && m.type !== 'MsgVoteResp')).toEqual(
    [],
  )

  c.tick(1)
  c.stabilize(1)
  expect(c.sentOf('MsgVote').length - before).toBe(2)
})

test.each([
  ['follower', msgApp([3, 1, 4])],
  ['follower', msgHeartbeat([3, 1, 4])],
  ['follower', msgVote([3, 1, 4])],
  ['candidate', msgApp([3, 1, 4])],
  ['candidate', msgVoteResp([3, 1, 4], { reject: true })],
  ['candidate', msgVote([3, 1, 4])],
  ['leader', msgApp([3, 1, 4])],
  ['leader', msgAppResp([3, 1, 4], 0)],
  ['leader', msgVote([3, 1, 4])],
  ['leader', msgSnap([3, 1, 4], snapshot)],
] as const)(
  'a %s that receives a higher term adopts it and becomes a follower (§5.1) %#',
  (role, message) => {
    const c = clusterWithRole(role)

    c.step(message)

    expect(c.term(1)).toBe(4)
    expect(c.role(1)).toBe('follower')
  },
)

test('an append, heartbeat or snapshot with a higher term identifies the leader; a vote request does not (§5.1)', () => {
  const messages = [
    msgApp([3, 1, 4]),
    msgHeartbeat([3, 1, 4]),
    msgSnap([3, 1, 4], snapshot, 1),
    msgVote([3, 1, 4]),
  ]
  const leaders = messages.map((message) => {
    const c = clusterWithRole('follower')
    c.step(message)
    return c.status(1).leader
  })

  expect(leaders).toEqual([3, 3, 3, null])
})

test('a server ignores entries from a stale leader and responds with its current term (§5.1)', () => {
  const c = new Cluster({ checkQuorum: true })
  c.elect(1)
  c.step(msgHeartbeat([3, 1, 4]))
  const lastIndex = c.status(1).lastIndex

  c.step(msgApp([2, 1, 1], { entries: [{ type: 'EntryNormal', term: 1, index: 2, data: bytes('late') }] }))
  c.stabilize(1)

  expect(c.status(1).lastIndex).toBe(lastIndex)
  expect(c.status(1).leader).toBe(3)
  expect(c.sentOf('MsgAppResp', (m) => m.to === 2).at(-1)).toMatchObject({ term: 4, match: 0 })
})

test('a server rejects a vote request with a stale term (§5.1)', () => {
  const c = clusterWithRole('follower')
  c.step(msgHeartbeat([3, 1, 4]))

  c.step(msgVote([2, 1, 3], { lastLogIndex: 99, lastLogTerm: 3 }))
  c.stabilize(1)

  expect(c.sentOf('MsgVoteResp', (m) => m.term >= 3)).toMatchObject([{ to: 2, term: 4, reject: true }])
  expect(c.status(1)).toMatchObject({ term: 4, vote: null, leader: 3 })
})

test('a leader steps down when it discovers that its term is stale (§5.1)', () => {
  const c = new Cluster({ checkQuorum: true })
  c.elect(1)
  c.partition([1], [2, 3])
  c.elect(2)
  expect([c.role(1), c.term(1)]).toEqual(['leader', 1])

  c.heal()
  c.tick(1)
  c.stabilize()

  expect([c.role(1), c.term(1)]).toEqual(['follower', 2])
  expect([c.role(2), c.term(2)]).toEqual(['leader', 2])
})

test('terms never decrease across partitions and elections (§5.1)', () => {
  const c = new Cluster({ voters: 5 })
  const seen = new Map<number, number>()
  const check = () => {
    for (const id of [1, 2, 3, 4, 5]) {
      expect(c.term(id)).toBeGreaterThanOrEqual(seen.get(id) ?? 0)
      seen.set(id, c.term(id))
    }
  }

  for (const [groups, candidate] of [
    [[[1, 2, 3, 4, 5]], 1],
    [
      [
        [1, 2],
        [3, 4, 5],
      ],
      4,
    ],
    [
      [
        [1, 2, 3],
        [4, 5],
      ],
      2,
    ],
    [[[1, 2, 3, 4, 5]], 5],
  ] as const) {
    c.partition(...groups)
    c.node(candidate).campaign()
    c.stabilize()
    check()
  }

  expect(c.role(5)).toBe('leader')
  expect(new Set([1, 2, 3, 4, 5].map(c.term)).size).toBe(1)
})

/** Returns a four-node cluster in which nodes 1 and 2 each have two votes in term 1. */
function clusterWithSplitVote(): Cluster {
  const c = new Cluster({ voters: 4 })
  c.partition([1, 3], [2, 4])
  for (const id of [1, 2]) c.node(id).campaign()
  c.stabilize()
  c.heal()
  return c
}

test('in normal operation there is exactly one leader, and all other servers are followers (thesis §3.3)', () => {
  const c = new Cluster({ voters: 5, electionTick: 10, perNode: (id) => ({ random: () => id / 6 }) })
  const seen = new Set<string>()
  for (let i = 0; i < 200; i++) {
    for (const id of [1, 2, 3, 4, 5]) c.tick(id)
    c.stabilize()
    if (i > 20) seen.add([1, 2, 3, 4, 5].map((id) => `${c.role(id)} of ${c.term(id)}`).join())
  }

  expect([...seen]).toEqual([['leader of 1', ...Array.from({ length: 4 }, () => 'follower of 1')].join()])
})

test('a term in which the vote is split ends without a leader, and a new term begins (thesis §3.3)', () => {
  const c = clusterWithSplitVote()
  expect([1, 2, 3, 4].map((id) => [c.role(id), c.term(id), c.status(id).vote])).toEqual([
    ['candidate', 1, 1],
    ['candidate', 1, 2],
    ['follower', 1, 1],
    ['follower', 1, 2],
  ])

  c.node(1).campaign()
  c.stabilize()

  const leaders = [1, 2, 3, 4].flatMap((id) => c.trace(id)).filter(({ type }) => type === 'leaderElected')
  expect(leaders).toEqual([{ node: 1, term: 2, type: 'leaderElected' }])
})

test('a partitioned server can skip whole terms (thesis §3.3)', () => {
  const c = new Cluster({ voters: 5 })
  c.elect(1)
  c.partition([1, 2, 3], [4], [5])
  c.elect(2)
  c.elect(3)
  expect([1, 2, 3, 4, 5].map(c.term)).toEqual([3, 3, 3, 1, 1])
  c.partition([1, 2, 3, 4], [5])
  c.elect(1)

  const transitions = c.trace(4).flatMap((event) => (event.type === 'termChanged' ? [event] : []))
  expect(transitions.map(({ from, term }) => [from, term])).toEqual([
    [0, 1],
    [1, 4],
  ])
  expect([4, 5].map((id) => [c.term(id), c.status(id).leader])).toEqual([
    [4, 1],
    [1, 1],
  ])
})

test.each(['MsgApp', 'MsgAppResp'] as const)(
  'a leader retries replication after every %s is lost (thesis §3.3)',
  (type) => {
    const c = new Cluster()
    c.elect(1)
    const stopDropping = c.drop((m) => m.type === type)
    c.propose(1, 'x')
    c.run(5, [1])
    expect(c.applied(1)).toEqual([])

    stopDropping()
    c.tick(1)
    c.stabilize()

    expect([1, 2, 3].map(c.applied)).toEqual([['x'], ['x'], ['x']])
    expect(c.term(1)).toBe(1)
  },
)

test.each(['MsgVote', 'MsgVoteResp'] as const)(
  'a candidate retries in the next term after every %s is lost (thesis §3.3)',
  (type) => {
    const c = new Cluster()
    const stopDropping = c.drop((m) => m.type === type)
    c.node(1).campaign()
    c.stabilize()
    expect(c.role(1)).toBe('candidate')

    stopDropping()
    c.tick(1, 19)
    c.stabilize()

    expect([c.role(1), c.term(1)]).toEqual(['leader', 2])
  },
)
