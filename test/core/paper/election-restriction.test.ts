import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { entriesOf } from '../../support/entries.ts'
import { storageOf } from '../../support/mem-storage.ts'
import { msgApp, msgPreVote, msgVote } from '../../support/messages.ts'

// The voter's log ends at index 3, and the term of its last entry is 2.
const requests = [
  { lastLogIndex: 3, lastLogTerm: 2, granted: true, reason: 'same term, same length' },
  { lastLogIndex: 4, lastLogTerm: 2, granted: true, reason: 'same term, longer log' },
  { lastLogIndex: 2, lastLogTerm: 2, granted: false, reason: 'same term, shorter log' },
  { lastLogIndex: 2, lastLogTerm: 3, granted: true, reason: 'higher term, shorter log' },
  { lastLogIndex: 9, lastLogTerm: 1, granted: false, reason: 'lower term, longer log' },
  { lastLogIndex: 3, lastLogTerm: 3, granted: true, reason: 'higher term, same length' },
  { lastLogIndex: 3, lastLogTerm: 1, granted: false, reason: 'lower term, same length' },
]

test.each(requests)(
  'a voter compares the candidate’s last entry with its own: $reason, granted: $granted (§5.4.1)',
  ({ lastLogIndex, lastLogTerm, granted }) => {
    const c = new Cluster({ storages: new Map([[1, storageOf([1, 2, 3], [1, 2])]]) })

    c.step(msgVote([2, 1, 5], { lastLogIndex, lastLogTerm }))
    c.step(msgPreVote([3, 1, 6], { lastLogIndex, lastLogTerm }))
    c.stabilize(1)

    expect(c.sentOf('MsgVoteResp').map(({ reject }) => reject)).toEqual([!granted])
    expect(c.sentOf('MsgPreVoteResp').map(({ reject }) => reject)).toEqual([!granted])
    expect(c.status(1)).toMatchObject({ term: 5, vote: granted ? 2 : null })
  },
)

test('a vote request carries the index and term of the candidate’s last entry (§5.4.1)', () => {
  const storages = new Map([[1, storageOf([1, 2, 3], [1, 1, 4])]])
  const c = new Cluster({ storages })

  c.node(1).campaign()
  c.stabilize(1)

  for (const m of c.sentOf('MsgVote')) expect(m).toMatchObject({ term: 5, lastLogIndex: 4, lastLogTerm: 4 })
  expect(c.sentOf('MsgVote').length).toBe(2)
})

test('a candidate that lacks a committed entry cannot win (§5.4.1)', () => {
  const c = new Cluster({ voters: 5 })
  c.elect(1)
  c.partition([1, 2, 3], [4, 5])
  c.propose(1, 'committed')
  c.stabilize()
  expect(c.applied(1)).toEqual(['committed'])

  c.crash(1)
  c.heal()
  for (const candidate of [4, 5]) {
    c.node(candidate).campaign()
    c.stabilize()
    expect(c.role(candidate)).not.toBe('leader')
  }
  c.elect(3)

  expect(c.applied(3)).toEqual(['committed'])
  expect(c.applied(5)).toEqual(['committed'])
})

test('a new leader has all committed entries without fetching any from followers (§5.4.1)', () => {
  const c = new Cluster()
  c.elect(1)
  c.partition([1, 2], [3])
  c.propose(1, 'a')
  c.stabilize()
  c.crash(1)
  c.heal()
  c.sent = []

  // Node 3 lacks the entry and campaigns first, so only the election restriction keeps it from leading.
  c.node(3).campaign()
  c.stabilize()
  expect(c.role(3)).not.toBe('leader')
  c.elect(2)

  expect(c.sentOf('MsgApp').every((m) => m.from === 2)).toBe(true)
  expect([c.applied(2), c.applied(3)]).toEqual([['a'], ['a']])
})

const voters = [1, 2, 3]

test('logs are compared by last entry, not by commit index (thesis §3.6.1)', () => {
  const c = new Cluster({
    storages: new Map([
      [1, storageOf(voters, [1, 1], { commit: 1 })],
      [2, storageOf(voters, [1], { commit: 2 })],
      [3, storageOf(voters, [1, 1], { commit: 1 })],
    ]),
  })
  expect(voters.map((id) => c.status(id).commit)).toEqual([1, 2, 1])

  c.node(2).campaign()
  c.stabilize()
  expect(c.role(2)).toBe('follower')
  c.elect(1)

  expect(c.applied(2)).toEqual(['2@1', '3@1'])
})

test('a voter rejects a candidate that lacks an entry, even if no other server has that entry (thesis §3.6.1)', () => {
  const longest = storageOf(voters, [1, 1, 1])
  const c = new Cluster({ storages: new Map([[1, longest], ...storagesWithLog([2, 3], [1, 1])]) })

  c.step(msgVote([2, 1, 2], { lastLogIndex: 3, lastLogTerm: 1 }))
  c.step(msgVote([2, 3, 2], { lastLogIndex: 3, lastLogTerm: 1 }))
  c.stabilize(1, 3)

  expect(c.sentOf('MsgVoteResp').map(({ from, reject }) => [from, reject])).toEqual([
    [1, true],
    [3, false],
  ])
})

test('a fully compacted log is compared by the index and term of its snapshot (thesis §3.6.1)', () => {
  const c = new Cluster({ storages: new Map(storagesWithLog([1, 2], [1, 3])) })
  c.elect(1)
  c.snapshot(2)
  c.crash(2)
  c.restart(2)
  expect(c.entries(2)).toEqual([])

  c.step(msgVote([3, 2, 9], { lastLogIndex: 3, lastLogTerm: 4 }))
  c.step(msgVote([1, 2, 9], { lastLogIndex: 4, lastLogTerm: 4 }))
  c.stabilize(2)

  expect(c.sentOf('MsgVoteResp', (m) => m.term === 9).map(({ to, reject }) => [to, reject])).toEqual([
    [3, true],
    [1, false],
  ])
})

test('a voter includes unpersisted entries in the comparison and responds after persisting them (thesis §3.6.1)', () => {
  const c = new Cluster({ asyncStorageWrites: true })
  c.stalled(1).add('appends')
  c.step(msgApp([2, 1, 1], { entries: entriesOf([1], 2) }))
  c.process(1)
  expect(c.log(1)).toEqual([])

  c.step(msgVote([3, 1, 2], { lastLogIndex: 1, lastLogTerm: 1 }))
  c.step(msgVote([2, 1, 2], { lastLogIndex: 2, lastLogTerm: 1 }))
  c.process(1)
  expect(c.sentOf('MsgVoteResp')).toEqual([])
  while (c.processAppend(1));

  expect(c.log(1)).toEqual(['2@1'])
  expect(c.sentOf('MsgVoteResp').map(({ to, reject }) => [to, reject])).toEqual([
    [3, true],
    [2, false],
  ])
})

function storagesWithLog(ids: readonly number[], terms: readonly number[]) {
  return ids.map((id) => [id, storageOf(voters, terms)] as const)
}
