import { seededRandom } from 'quorate-raft'
import { expect, test } from 'vitest'
import { Cluster, type ClusterOptions } from '../../support/cluster.ts'
import { commands, entriesOf } from '../../support/entries.ts'
import { storageOf } from '../../support/mem-storage.ts'
import { msgApp, msgAppResp } from '../../support/messages.ts'

test('a leader appends a proposal to its log and sends it to all followers in parallel (§5.3)', () => {
  const c = new Cluster()
  c.elect(1)
  c.sent = []

  c.propose(1, 'x')
  c.process(1)

  expect(c.log(1)).toEqual(['x'])
  expect(c.entries(1).at(-1)).toMatchObject({ index: 3, term: 1 })
  expect(c.sentOf('MsgApp').map(({ to, entries }) => [to, commands(entries)])).toEqual([
    [2, ['x']],
    [3, ['x']],
  ])
})

test.each([
  { voters: 1, acks: 0, committed: true },
  { voters: 3, acks: 0, committed: false },
  { voters: 3, acks: 1, committed: true },
  { voters: 4, acks: 1, committed: false },
  { voters: 4, acks: 2, committed: true },
  { voters: 5, acks: 1, committed: false },
  { voters: 5, acks: 2, committed: true },
])(
  'an entry commits only on a majority: $voters voters, $acks follower acknowledgments (§5.3)',
  ({ voters, acks, committed }) => {
    const c = new Cluster({ voters })
    c.elect(1)
    c.drop((m) => m.type === 'MsgAppResp' && m.from > 1 + acks)

    c.propose(1, 'x')
    c.stabilize()

    expect(c.applied(1)).toEqual(committed ? ['x'] : [])
  },
)

test('a duplicate acknowledgment counts once toward the quorum (§5.3)', () => {
  const c = new Cluster({ voters: 5 })
  c.elect(1)
  c.drop((m) => m.to !== 1)
  c.propose(1, 'x')
  c.stabilize(1)

  c.step(msgAppResp([2, 1, 1], 3))
  c.step(msgAppResp([2, 1, 1], 3))
  c.stabilize(1)
  expect(c.status(1).commit).toBe(2)

  c.step(msgAppResp([3, 1, 1], 3))
  expect(c.status(1).commit).toBe(3)
})

test('committing an entry commits all preceding entries, including those of previous leaders (§5.3)', () => {
  const c = new Cluster()
  c.elect(1)
  c.partition([1, 2], [3])
  const stopDropping = c.drop((m) => m.from === 2)
  c.propose(1, 'a')
  c.propose(1, 'b')
  c.stabilize()
  stopDropping()
  expect(c.status(1).commit).toBe(2)

  c.crash(1)
  c.heal()
  c.elect(2)

  expect(c.applied(2)).toEqual(['a', 'b'])
  expect(c.applied(3)).toEqual(['a', 'b'])
  expect(c.terms(3)).toEqual([1, 1, 1, 2])
})

test('a follower applies entries in log order once it learns that they are committed (§5.3)', () => {
  const c = new Cluster()
  c.elect(1)
  const held = c.hold((m) => m.type === 'MsgApp' && m.commit >= 3)
  c.propose(1, 'a')
  c.propose(1, 'b')
  c.stabilize()
  expect([c.log(2), c.applied(2)]).toEqual([['a', 'b'], []])

  held.release()
  c.stabilize()

  expect(c.applied(2)).toEqual(['a', 'b'])
})

test('a leader keeps retrying a committed entry until every follower has it (§5.3)', () => {
  const c = new Cluster()
  c.elect(1)
  c.crash(3)
  c.propose(1, 'x')
  c.stabilize()
  expect(c.applied(1)).toEqual(['x'])

  c.run(50, [1])
  c.restart(3)
  expect(c.log(3)).toEqual([])
  c.tick(1)
  c.stabilize()

  expect(c.log(3)).toEqual(['x'])
  expect(c.applied(3)).toEqual(['x'])
})

// The follower has a snapshot at index 1, entry 2 (term 1, committed) and entry 3 (term 2).
test.each([
  { prevLogIndex: 2, prevLogTerm: 1, accepted: true, reason: 'the entry is committed' },
  { prevLogIndex: 3, prevLogTerm: 2, accepted: true, reason: 'index and term match' },
  { prevLogIndex: 3, prevLogTerm: 1, accepted: false, reason: 'the term differs' },
  { prevLogIndex: 4, prevLogTerm: 4, accepted: false, reason: 'the entry is missing' },
])(
  'the consistency check at index $prevLogIndex, term $prevLogTerm returns $accepted: $reason (§5.3)',
  ({ prevLogIndex, prevLogTerm, accepted }) => {
    const storages = new Map([[1, storageOf([1, 2, 3], [1, 2], { commit: 2 })]])
    const c = new Cluster({ storages })

    c.step(msgApp([2, 1, 4], { prevLogIndex, prevLogTerm, entries: entriesOf([4], prevLogIndex + 1) }))
    c.stabilize(1)

    const [response] = c.sentOf('MsgAppResp')
    expect(response?.reject).toBe(!accepted)
    if (response?.reject === true) expect(response.rejected).toBe(prevLogIndex)
    expect(c.terms(1)).toEqual(accepted ? [1, 2, 4].slice(0, prevLogIndex - 1).concat(4) : [1, 2])
  },
)

// The follower has a snapshot at index 1, followed by uncommitted entries of terms 1 and 2.
test.each([
  { prev: [3, 2], terms: [3], log: [1, 2, 3] },
  { prev: [2, 1], terms: [3, 4], log: [1, 3, 4] },
  { prev: [1, 1], terms: [1], log: [1, 2] },
  { prev: [1, 1], terms: [3], log: [3] },
  { prev: [1, 1], terms: [1, 2], log: [1, 2] },
  { prev: [1, 1], terms: [1, 3, 3], log: [1, 3, 3] },
] as const)(
  'a follower replaces only conflicting entries: appending terms $terms after $prev gives $log (§5.3)',
  ({ prev, terms, log }) => {
    const c = new Cluster({ storages: new Map([[1, storageOf([1, 2, 3], [1, 2])]]) })
    const [prevLogIndex, prevLogTerm] = prev

    c.step(msgApp([2, 1, 4], { prevLogIndex, prevLogTerm, entries: entriesOf(terms, prevLogIndex + 1) }))
    c.stabilize(1)

    expect(c.terms(1)).toEqual(log)
    expect(c.sentOf('MsgAppResp').at(-1)).toMatchObject({
      reject: false,
      match: prevLogIndex + terms.length,
    })
  },
)

test('a duplicate append does not truncate later entries (§5.3)', () => {
  const c = new Cluster()
  const first = msgApp([2, 1, 1], { entries: entriesOf([1, 1], 2) })
  const second = msgApp([2, 1, 1], { prevLogIndex: 3, entries: entriesOf([1], 4) })
  for (const message of [first, second]) c.step(message)
  c.stabilize(1)

  c.step(first)
  c.stabilize(1)

  expect(c.log(1)).toEqual(['2@1', '3@1', '4@1'])
})

test('a leader repairs follower logs with missing entries, extra entries or both (§5.3)', () => {
  const logs = [[1, 1, 2, 2, 5], [1], [1, 1, 2, 2, 5], [1, 1, 2, 3, 3, 3, 3], [1, 1, 4, 4]]
  const voters = [1, 2, 3, 4, 5]
  const storages = new Map(voters.map((id) => [id, storageOf(voters, logs[id - 1] ?? [], { term: 5 })]))
  const c = new Cluster({ voters: 5, storages })

  c.elect(1)

  for (const id of voters) expect(c.terms(id)).toEqual([1, 1, 2, 2, 5, 6])
})

test('a new leader starts probing at the end of its own log (§5.3)', () => {
  const storages = new Map([[1, storageOf([1, 2, 3], [1, 1, 1])]])
  const c = new Cluster({ storages })

  c.elect(1)

  expect(c.sentOf('MsgApp', (m) => m.to === 2)[0]).toMatchObject({ prevLogIndex: 4, prevLogTerm: 1 })
})

test('a leader skips a whole conflicting term in one round trip (§5.3)', () => {
  const followerTerms = Array.from({ length: 100 }, () => 2)
  const leaderTerms = Array.from({ length: 100 }, () => 3)
  const storages = new Map([
    [1, storageOf([1, 2, 3], [1, ...leaderTerms])],
    [2, storageOf([1, 2, 3], [1, ...followerTerms], { term: 3 })],
  ])
  const c = new Cluster({ storages })
  c.partition([1, 2])

  c.elect(1)

  expect(c.sentOf('MsgAppResp', (m) => m.from === 2 && m.reject).length).toBe(1)
  expect(c.terms(2)).toEqual([1, ...leaderTerms, 4])
})

test.each([
  { rejected: 5, reason: 'the index is known to match' },
  { rejected: 3, reason: 'the index is below the last probe' },
  { rejected: 9, reason: 'the index was never sent' },
])('a stale rejection of index $rejected does not decrease nextIndex: $reason (§5.3)', ({ rejected }) => {
  const c = new Cluster()
  c.elect(1)
  for (const command of 'abc') c.propose(1, command)
  c.stabilize()
  c.node(1).reportUnreachable(2)
  const progress = () => c.progress(1, 2)
  expect(progress()).toMatchObject({ state: 'StateProbe', match: 5, next: 6 })

  c.step({ ...msgAppResp([2, 1, 1], 0), reject: true, rejected, hint: { index: 1, term: 1 } })

  expect(progress()).toMatchObject({ match: 5, next: 6 })
})

test('a probing leader acts only on the rejection of its latest probe (§5.3)', () => {
  const c = new Cluster({ storages: new Map([[1, storageOf([1, 2, 3], [1, 1, 1])]]) })
  c.drop((m) => m.type === 'MsgApp')
  c.elect(1)
  const next = () => c.progress(1, 2)?.next
  expect(next()).toBe(5)

  for (const rejected of [3, 7]) {
    c.step({ ...msgAppResp([2, 1, 2], 0), reject: true, rejected, hint: { index: 1, term: 1 } })
    expect(next()).toBe(5)
  }
  c.step({ ...msgAppResp([2, 1, 2], 0), reject: true, rejected: 4, hint: { index: 1, term: 1 } })
  expect(next()).toBe(2)
})

test('a leader never overwrites or deletes its own entries (§5.3)', () => {
  const c = new Cluster()
  c.elect(1)
  c.partition([1], [2, 3])
  c.propose(1, 'mine')
  c.stabilize()

  const forged = msgApp([2, 1, 1], { prevLogIndex: 2, entries: entriesOf([1, 1], 3) })
  expect(() => c.step(forged)).toThrow(/from its leader, node 1, got one from node 2/)
  c.stabilize(1)

  expect(c.log(1)).toEqual(['mine'])
  expect(c.role(1)).toBe('leader')
})

test('a slow follower does not delay commits (§5.3)', () => {
  const c = new Cluster()
  c.elect(1)
  const held = c.hold((m) => m.to === 3)
  for (let i = 0; i < 20; i++) c.propose(1, `${i}`)
  c.stabilize()
  expect(c.applied(1).length).toBe(20)
  expect(c.applied(2).length).toBe(20)

  held.release()
  c.stabilize()

  expect(c.applied(3)).toEqual(c.applied(1))
})

test('a deposed leader discards its uncommitted entries after the partition heals (§5.3)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'committed')
  c.stabilize()

  c.partition([1], [2, 3])
  c.propose(1, 'lost')
  c.stabilize()
  c.elect(2)
  c.propose(2, 'kept')
  c.stabilize()
  c.heal()
  c.tick(2)
  c.stabilize()

  expect(c.role(1)).toBe('follower')
  for (const id of [1, 2, 3]) expect(c.log(id)).toEqual(['committed', 'kept'])
})

const servers = [1, 2, 3, 4, 5]

/**
 * Generates divergent logs: in each term a random leader appends entries and replicates some to at most one
 * follower.
 */
function randomLogs(seed: number): number[][] {
  const random = seededRandom(seed)
  const logs: number[][] = servers.map(() => [])
  for (let term = 1; term <= 7; term++) {
    const leader = Math.floor(random() * 5)
    const log = logs[leader]!
    const count = 1 + Math.floor(random() * 3)
    for (let i = 0; i < count; i++) log.push(term)
    const follower = Math.floor(random() * 5)
    // Two of five is not a majority, so nothing commits and any server may lead next.
    if (follower !== leader) logs[follower] = log.slice(0, log.length - Math.floor(random() * count))
  }
  return logs
}

function clusterWithLogs(logs: readonly (readonly number[])[], options: ClusterOptions = {}): Cluster {
  const ids = logs.map((_, i) => i + 1)
  const storages = new Map(ids.map((id) => [id, storageOf(ids, logs[id - 1] ?? [], { term: 7 })]))
  return new Cluster({ voters: ids, storages, ...options })
}

/**
 * Elects the server with the most up-to-date log, calling `check` after each delivery. Returns the leader.
 */
function converge(c: Cluster, check: (leader: number) => void): number {
  const logRank = (id: number) => (c.terms(id).at(-1) ?? 0) * 100 + c.terms(id).length
  const leader = [...servers].sort((a, b) => logRank(b) - logRank(a))[0]!
  c.node(leader).campaign()
  for (let progressed = true; progressed;) {
    progressed = false
    for (const id of servers) while (c.process(id)) progressed = true
    const first = c.inFlight[0]
    if (first !== undefined) progressed = c.deliver((m) => m === first) > 0
    check(leader)
  }
  return leader
}

test('a successful append implies that the follower’s log matches the leader’s up to that index (thesis §3.5)', () => {
  let accepted = 0
  for (let seed = 1; seed <= 30; seed++) {
    // Odd seeds send one entry per message.
    const c = clusterWithLogs(randomLogs(seed), seed % 2 === 0 ? {} : { maxSizePerMsg: 0 })
    let checkedCount = 0
    const leader = converge(c, (leaderId) => {
      for (const m of c.sent.slice(checkedCount)) {
        if (m.type !== 'MsgAppResp' || m.reject) continue
        const upTo = m.match - 1
        expect(c.terms(m.from).slice(0, upTo)).toEqual(c.terms(leaderId).slice(0, upTo))
        if (m.match > 1) accepted++
      }
      checkedCount = c.sent.length
    })
    expect(c.role(leader)).toBe('leader')
    for (const id of servers) expect(c.terms(id)).toEqual(c.terms(leader))
  }
  expect(accepted).toBeGreaterThan(100)
})

test('a leader backtracks at most once per conflicting term (thesis §3.5)', () => {
  const leader = [1, 3, 3, 3, 5, 5, 5, 7, 7]
  const follower = [1, 2, 2, 2, 4, 4, 4, 6, 6, 6, 6]
  const c = clusterWithLogs([leader, follower, leader])

  c.elect(1)

  const rejected = c.sentOf('MsgAppResp', (m) => m.from === 2 && m.reject).length
  expect(rejected).toBeGreaterThan(1)
  expect(rejected).toBeLessThanOrEqual(new Set([2, 4, 6]).size)
  expect(c.terms(2)).toEqual([...leader, 8])
})

test('a leader backtracks to the start of the log if no entry matches (thesis §3.5)', () => {
  const leader = [3, 3, 5, 7]
  const c = clusterWithLogs([leader, [2, 2, 2, 2, 4, 6], leader])

  c.elect(1)

  expect(c.sentOf('MsgApp', (m) => m.to === 2).some((m) => m.prevLogIndex === 1)).toBe(true)
  expect(c.terms(2)).toEqual([...leader, 8])
})

test('logs converge through ordinary appends, without a separate repair protocol (thesis §3.5)', () => {
  const types = new Set<string>()
  for (let seed = 1; seed <= 10; seed++) {
    const c = clusterWithLogs(randomLogs(seed))
    const leader = converge(c, () => undefined)
    expect(c.role(leader)).toBe('leader')
    for (const id of servers) expect(c.terms(id)).toEqual(c.terms(leader))
    for (const { type } of c.sent) types.add(type)
  }

  expect([...types].sort((a, b) => a.localeCompare(b))).toEqual([
    'MsgApp',
    'MsgAppResp',
    'MsgVote',
    'MsgVoteResp',
  ])
})

test('heartbeats propagate the commit index (thesis §3.5)', () => {
  const c = new Cluster()
  c.elect(1)
  c.drop((m) => m.type === 'MsgApp' && m.commit >= 3)
  c.propose(1, 'x')
  c.stabilize()
  expect([1, 2, 3].map(c.applied)).toEqual([['x'], [], []])

  c.tick(1)
  c.stabilize()

  expect([1, 2, 3].map(c.applied)).toEqual([['x'], ['x'], ['x']])
})
