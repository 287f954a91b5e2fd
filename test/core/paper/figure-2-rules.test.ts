import { expect, test } from 'vitest'
import { etcdCompat } from '../../../src/core/deviations.ts'
import { Cluster, type ClusterOptions } from '../../support/cluster.ts'
import { entriesOf } from '../../support/entries.ts'
import { storageOf } from '../../support/mem-storage.ts'
import { msgApp, msgAppResp, msgHeartbeat, msgVote } from '../../support/messages.ts'

test('a server persists its term, vote and log before responding (figure 2)', () => {
  const c = new Cluster()
  c.step(msgVote([2, 1, 3]))
  c.step(msgApp([2, 1, 3], { entries: entriesOf([3], 2) }))

  const ready = c.node(1).ready()

  expect(ready.messages).toEqual([])
  expect(ready.persistedMessages.map(({ type }) => type)).toEqual(['MsgVoteResp', 'MsgAppResp'])
  expect(ready.hardState).toMatchObject({ term: 3, vote: 2 })
  expect(ready.entries.map(({ index }) => index)).toEqual([2])
  expect(ready.mustSync).toBe(true)
})

test('term, vote and log survive a restart; the role does not (figure 2)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'x')
  c.stabilize()

  c.crash(1)
  c.restart(1)

  expect(c.status(1)).toMatchObject({ term: 1, vote: 1, role: 'follower', lastIndex: 3 })
  expect(c.log(1)).toEqual(['x'])
})

test('a new leader initializes nextIndex to its last index + 1 and matchIndex to 0 (figure 2)', () => {
  const c = new Cluster({ storages: new Map([[1, storageOf([1, 2, 3], [1, 1, 1])]]) })
  c.drop((m) => m.type === 'MsgApp')

  c.elect(1)

  // nextIndex is initialized before the leader appends its no-op at index 5.
  const others = c.status(1).progress.filter(({ id }) => id !== 1)
  expect(others.map(({ match, next }) => [match, next])).toEqual([
    [0, 5],
    [0, 5],
  ])
})

test('a server applies each committed entry once and in order (figure 2)', () => {
  const c = new Cluster()
  c.elect(1)
  for (let i = 0; i < 5; i++) {
    c.propose(1, `${i}`)
    c.stabilize()
    expect(c.status(2)).toMatchObject({ commit: 3 + i, applied: 3 + i })
  }

  expect(c.applied(2)).toEqual(['0', '1', '2', '3', '4'])
})

test('AppendEntries 1: rejects a request with a stale term (figure 2)', () => {
  const c = new Cluster({ checkQuorum: true })
  c.step(msgHeartbeat([3, 1, 5]))

  c.step(msgApp([2, 1, 4], { entries: entriesOf([4], 2) }))
  c.stabilize(1)

  // `reject` means a log mismatch. A stale term gets match 0 and the current term instead.
  expect(c.sentOf('MsgAppResp')).toMatchObject([{ to: 2, term: 5, match: 0 }])
  expect(c.log(1)).toEqual([])
})

test('AppendEntries 2: rejects a request if no entry matches prevLogIndex and prevLogTerm (figure 2)', () => {
  const c = new Cluster()

  c.step(msgApp([2, 1, 4], { prevLogIndex: 3, prevLogTerm: 4, entries: entriesOf([4], 4) }))
  c.stabilize(1)

  expect(c.sentOf('MsgAppResp')).toMatchObject([{ reject: true, rejected: 3, hint: { index: 1, term: 1 } }])
})

test('AppendEntries 3: deletes a conflicting entry and all that follow it (figure 2)', () => {
  const c = new Cluster({ storages: new Map([[1, storageOf([1, 2, 3], [1, 2, 2, 2])]]) })

  c.step(msgApp([2, 1, 4], { prevLogIndex: 2, entries: entriesOf([3], 3) }))
  c.stabilize(1)

  expect(c.terms(1)).toEqual([1, 3])
})

test('AppendEntries 4: appends only entries that are not already in the log (figure 2)', () => {
  const c = new Cluster({ storages: new Map([[1, storageOf([1, 2, 3], [1, 1])]]) })

  c.step(msgApp([2, 1, 1], { entries: entriesOf([1, 1, 1, 1], 2) }))

  const { entries } = c.node(1).ready()
  expect(entries.map(({ index }) => index)).toEqual([4, 5])
})

test.each([
  { leaderCommit: 2, commit: 2, reason: 'limited by leaderCommit' },
  { leaderCommit: 9, commit: 3, reason: 'limited by the last new entry' },
])(
  'AppendEntries 5: leaderCommit $leaderCommit sets the commit index to $commit, $reason (figure 2)',
  ({ leaderCommit, commit }) => {
    // Entries 4 and 5 came from a previous leader, so they may not match this leader's log.
    const c = new Cluster({ storages: new Map([[1, storageOf([1, 2, 3], [1, 1, 1, 1])]]) })

    c.step(msgApp([2, 1, 4], { entries: entriesOf([1, 1], 2), commit: leaderCommit }))

    expect(c.status(1).commit).toBe(commit)
  },
)

test('RequestVote: grants the vote if votedFor is null or the candidate, and the candidate’s log is up-to-date (figure 2)', () => {
  const grants = (votedFor: number | null, lastLogIndex: number, term = 3) => {
    const c = new Cluster({
      storages: new Map([[1, storageOf([1, 2, 3], [1], { term: 3, vote: votedFor })]]),
    })
    c.step(msgVote([2, 1, term], { lastLogIndex }))
    c.stabilize(1)
    return c.sentOf('MsgVoteResp')[0]?.reject === false
  }

  expect(grants(null, 2)).toBe(true)
  expect(grants(2, 2)).toBe(true)
  expect(grants(3, 2)).toBe(false)
  expect(grants(null, 1)).toBe(false)
  expect(grants(3, 2, 4)).toBe(true)
  expect(grants(null, 2, 2)).toBe(false)
})

/** Sends node 1, whose last index is 2, a vote request for the next term 6 ticks into a 10-tick timeout. */
function requestVoteMidTimeout(lastLogIndex: number, options: ClusterOptions = {}): Cluster {
  const c = new Cluster({ ...options, storages: new Map([[1, storageOf([1, 2, 3], [1])]]) })
  c.server(1).setElectionTimeout(10)
  c.tick(1, 6)
  c.step(msgVote([2, 1, 2], { lastLogIndex }))
  c.stabilize(1)
  expect(c.status(1)).toMatchObject({ role: 'follower', term: 2 })
  return c
}

test('followers: granting a vote resets the election timer (figure 2)', () => {
  const c = requestVoteMidTimeout(2)
  expect(c.status(1)).toMatchObject({ vote: 2, electionElapsed: 0 })
})

test('followers: rejecting a vote does not reset the election timer, even if the term increases (figure 2)', () => {
  const c = requestVoteMidTimeout(1)
  expect(c.status(1)).toMatchObject({ vote: null, electionElapsed: 6 })

  c.tick(1, 4)
  expect(c.status(1)).toMatchObject({ role: 'candidate', term: 3 })
})

test('followers: with etcdCompat any higher term resets the election timer (figure 2, as etcd)', () => {
  const c = requestVoteMidTimeout(1, etcdCompat)
  expect(c.status(1)).toMatchObject({ vote: null, electionElapsed: 0 })
})

test('leaders: stepping down for a higher term resets the election timer (figure 2)', () => {
  const c = new Cluster({ electionTick: 10, checkQuorum: false })
  c.elect(1)
  c.tick(1, 9)
  c.step(msgVote([2, 1, 5], { lastLogIndex: 1 }))
  expect(c.status(1)).toMatchObject({ role: 'follower', term: 5, electionElapsed: 0 })
})

test('candidates: increment the term, vote for self, reset the election timer and request votes (figure 2)', () => {
  const c = new Cluster({ electionTick: 10 })
  c.tick(1, 19)
  c.stabilize(1)

  expect(c.status(1)).toMatchObject({ role: 'candidate', term: 1, vote: 1, electionElapsed: 0 })
  expect(c.sentOf('MsgVote').map(({ to }) => to)).toEqual([2, 3])
})

test('candidates: send no vote requests before their own vote is persisted (figure 2)', () => {
  const c = new Cluster()
  c.node(1).campaign()

  c.crash(1, 'before-write')
  expect(c.sentOf('MsgVote')).toEqual([])
  c.restart(1)

  expect(c.status(1)).toMatchObject({ term: 0, vote: null })
})

test('leaders: send a lagging follower the entries starting at its nextIndex (figure 2)', () => {
  const c = new Cluster()
  c.elect(1)
  c.partition([1, 3], [2])
  for (const command of ['a', 'b', 'c']) c.propose(1, command)
  c.stabilize()
  c.heal()
  c.node(1).reportUnreachable(2)
  c.sent = []

  c.tick(1)
  c.stabilize()

  const [first] = c.sentOf('MsgApp', (m) => m.to === 2)
  expect(first).toMatchObject({ prevLogIndex: 2 })
  expect(first?.entries.map(({ index }) => index)).toEqual([3, 4, 5])
})

test('leaders: decrease nextIndex after a rejection, and advance nextIndex and matchIndex after success (figure 2)', () => {
  const c = new Cluster({ storages: new Map([[1, storageOf([1, 2, 3], [1, 1, 2])]]) })
  const progress = () => c.progress(1, 2)
  c.drop((m) => m.to === 3 && m.type === 'MsgApp')
  const held = c.hold((m) => m.type === 'MsgAppResp' && m.from === 2)
  c.elect(1)
  expect(progress()).toMatchObject({ match: 0, next: 5 })

  c.step(held.messages[0] ?? msgAppResp([2, 1, 3], 0))
  expect(progress()).toMatchObject({ match: 0, next: 2 })

  held.release(() => false)
  c.stabilize()
  expect(progress()).toMatchObject({ match: 5, next: 6 })
})
