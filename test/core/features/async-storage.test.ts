import {
  type Entry,
  type MsgStorageAppend,
  type MsgStorageApply,
  RaftError,
  ReadyMisuseError,
} from 'quorate-raft'
import { expect, test } from 'vitest'
import { withDeviations } from '../../../src/core/deviations.ts'
import { Cluster } from '../../support/cluster.ts'
import { bytes, confChange, entriesOf, snapshotAt } from '../../support/entries.ts'
import { message, msgApp, msgHeartbeat, msgSnap, msgVote } from '../../support/messages.ts'
import { TestNode } from '../../support/test-node.ts'

const asyncWrites = { asyncStorageWrites: true } as const

test('the next Ready is available without advance()', () => {
  const c = new Cluster(asyncWrites)
  c.elect(1)
  c.propose(1, 'a')
  const first = c.node(1).ready()
  c.propose(1, 'b')
  const second = c.node(1).ready()

  expect(first.storageAppend?.entries.map(({ index }) => index)).toEqual([3])
  expect(second.storageAppend?.entries.map(({ index }) => index)).toEqual([4])
  expect([first.persistedMessages, second.persistedMessages]).toEqual([[], []])
  expect(() => c.node(1).advance(first)).toThrow(ReadyMisuseError)
})

test('append and vote responses are attached to the storage write', () => {
  const c = new Cluster(asyncWrites)
  c.step(msgApp([2, 1, 1], { entries: entriesOf([1], 2) }))
  c.step(msgVote([3, 1, 2], { lastLogIndex: 2 }))

  const ready = c.node(1).ready()

  expect(ready.messages).toEqual([])
  expect(ready.storageAppend?.responses.map((m) => [m.type, m.to])).toEqual([
    ['MsgAppResp', 2],
    ['MsgVoteResp', 3],
    ['MsgStorageAppendResp', 1],
  ])
})

test('a follower responds to heartbeats while its disk is stalled', () => {
  const c = new Cluster(asyncWrites)
  c.elect(1)
  c.stalled(2).add('appends')
  c.propose(1, 'x')
  c.stabilize()
  c.sent = []

  c.tick(1)
  c.stabilize()

  expect(c.sentOf('MsgHeartbeatResp', (m) => m.from === 2).length).toBe(1)
  expect(c.sentOf('MsgAppResp', (m) => m.from === 2)).toEqual([])
})

test('a candidate sends vote requests only after persisting its term and vote', () => {
  const c = new Cluster(asyncWrites)
  c.stalled(1).add('appends')
  c.node(1).campaign()
  c.stabilize()
  expect([c.role(1), c.sentOf('MsgVote')]).toEqual(['candidate', []])

  c.processAppend(1)
  expect(c.sentOf('MsgVote').map(({ to }) => to)).toEqual([2, 3])
  expect(c.storage(1).hardState()).toMatchObject({ term: 1, vote: 1 })

  c.stalled(1).clear()
  c.stabilize()
  expect(c.role(1)).toBe('leader')
})

test('without durableVoteRequests, vote requests are sent early, but the candidate’s own vote waits for the write', () => {
  const c = new Cluster({ ...asyncWrites, voters: 3, ...withDeviations({ durableVoteRequests: false }) })
  c.stalled(1).add('appends')
  c.node(1).campaign()
  c.partition([1, 2])
  c.stabilize()

  expect(c.sentOf('MsgVote').map(({ to }) => to)).toEqual([2, 3])
  expect(c.sentOf('MsgVoteResp')).toMatchObject([{ from: 2, reject: false }])
  expect(c.role(1)).toBe('candidate')

  c.stalled(1).clear()
  c.stabilize()
  expect(c.role(1)).toBe('leader')
})

test('pre-vote requests do not wait for the disk', () => {
  const c = new Cluster({ ...asyncWrites, preVote: true })
  c.stalled(1).add('appends')

  c.node(1).campaign()
  c.process(1)

  expect(c.sentOf('MsgPreVote').map(({ to }) => to)).toEqual([2, 3])
})

test('a storage response from a previous term does not mark entries stable; the next response does', () => {
  const c = new Cluster(asyncWrites)
  c.stalled(1).add('appends')
  c.step(msgApp([2, 1, 1], { entries: entriesOf([1, 1], 2), commit: 3 }))
  c.stabilize(1)
  c.step(msgHeartbeat([3, 1, 2]))
  c.stabilize(1)

  c.processAppend(1)
  expect(c.log(1)).toEqual(['2@1', '3@1'])
  c.stabilize(1)
  expect(c.applied(1)).toEqual([])

  c.stalled(1).clear()
  c.stabilize(1)
  expect(c.applied(1)).toEqual(['2@1', '3@1'])
})

test('ABA: an entry that is overwritten and appended again is stable only after its second write', () => {
  const c = new Cluster(asyncWrites)
  c.stalled(1).add('appends')
  const [first, conflicting] = [entriesOf([1], 2), entriesOf([2], 2)]
  c.step(msgApp([2, 1, 1], { entries: first }))
  c.stabilize(1)
  c.step(msgApp([3, 1, 2], { entries: conflicting }))
  c.stabilize(1)
  c.step(msgApp([2, 1, 3], { entries: [...first, ...entriesOf([3], 3)], commit: 2 }))
  c.stabilize(1)

  const stateAfterWrites = []
  for (let i = 0; i < 3; i++) {
    c.processAppend(1)
    c.stabilize(1)
    stateAfterWrites.push([c.terms(1).join(), c.applied(1).join()])
  }

  expect(stateAfterWrites).toEqual([
    ['1', ''],
    ['2', ''],
    ['1,3', '2@1'],
  ])
})

test('a storage response for an entry that was replaced in the same term does not mark the replacement stable', () => {
  const c = new Cluster(asyncWrites)
  c.stalled(1).add('appends')
  c.step(msgApp([2, 1, 1], { entries: entriesOf([1, 1], 2) }))
  c.stabilize(1)
  // The second write only persists the new term, but its response names the last unstable entry: index 3,
  // term 1.
  c.step(msgHeartbeat([3, 1, 3]))
  c.stabilize(1)
  c.step(msgApp([3, 1, 3], { prevLogIndex: 2, entries: entriesOf([3], 3), commit: 3 }))
  c.stabilize(1)

  c.processAppend(1)
  c.processAppend(1)
  c.stabilize(1)
  expect([c.terms(1), c.applied(1)]).toEqual([[1, 1], []])

  c.stalled(1).clear()
  c.stabilize(1)
  expect([c.terms(1), c.applied(1)]).toEqual([
    [1, 3],
    ['2@1', '3@3'],
  ])
})

test('no entries are applied until the append queue has installed a pending snapshot', () => {
  const c = new Cluster(asyncWrites)
  const { confState } = c.status(1)
  c.stalled(1).add('appends')
  c.step(msgSnap([2, 1, 3], { index: 9, term: 3, confState, data: bytes('["state"]') }))
  c.step(msgApp([2, 1, 3], { prevLogIndex: 9, prevLogTerm: 3, entries: entriesOf([3], 10), commit: 10 }))
  c.stabilize(1)
  expect([c.applied(1), c.status(1).applied, c.status(1).commit]).toEqual([[], 1, 10])
  expect(c.sent).toEqual([])

  c.stalled(1).clear()
  c.stabilize(1)
  expect(c.applied(1)).toEqual(['state', '10@3'])
  expect(c.sentOf('MsgAppResp').map((m) => !m.reject && m.match)).toEqual([9, 10])
})

test('a storage response from a previous term still completes a snapshot', () => {
  const c = new Cluster(asyncWrites)
  const { confState } = c.status(1)
  c.stalled(1).add('appends')
  c.step(msgSnap([2, 1, 3], { index: 9, term: 3, confState, data: bytes('["state"]') }))
  c.stabilize(1)
  c.step(msgHeartbeat([3, 1, 4]))

  c.processAppend(1)

  expect(c.status(1)).toMatchObject({ term: 4, applied: 9 })
})

test('committed entries are delivered once even if the apply queue is stalled', () => {
  const c = new Cluster(asyncWrites)
  c.elect(1)
  c.stalled(1).add('applies')
  for (const command of 'abc') {
    c.propose(1, command)
    c.stabilize()
  }
  expect(c.status(1)).toMatchObject({ commit: 5, applied: 2 })

  c.stalled(1).clear()
  c.stabilize()
  expect(c.applied(1)).toEqual(['a', 'b', 'c'])
  expect(c.status(1).applied).toBe(5)
})

// A node that won before persisting its term could send entries, crash, and win the same term again.
test.each([
  ['after the write', {}],
  ['before the write, as in etcd/raft', withDeviations({ durableVoteRequests: false })],
])('a node cannot lead the same term twice if it requests votes %s', (_, options) => {
  const c = new Cluster({ asyncStorageWrites: true, ...options })
  c.stalled(1).add('appends')
  const stopDropping = c.drop((m) => m.to === 3 && m.type === 'MsgApp')
  c.node(1).campaign()
  c.stabilize()
  c.propose(1, 'x')
  c.stabilize()
  c.crash(1)
  c.stalled(1).clear()
  stopDropping()
  c.restart(1)
  c.partition([1, 3])
  c.node(1).campaign()
  c.stabilize()
  c.propose(1, 'y')
  c.stabilize()
  c.heal()
  c.tick(1)
  c.stabilize()

  expect([c.applied(1), c.applied(2)]).not.toEqual([['y'], ['x']])
})

test('a snapshot can be created at the applied index before the commit index is persisted', () => {
  const c = new Cluster({ perNode: (id) => ({ asyncStorageWrites: id === 1 }) })
  c.elect(1)
  c.propose(1, 'x')
  c.stabilize(1)
  c.stalled(1).add('appends')
  c.stabilize()
  const { applied, confState } = c.status(1)
  expect([applied, c.storage(1).hardState()?.commit]).toEqual([3, 2])

  expect(c.storage(1).createSnapshot(applied, confState, new Uint8Array())).toMatchObject({ index: 3 })
})

test.each([
  ['acknowledgment', { type: 'MsgAppResp', term: 1, session: 1, reject: false, match: 3 }],
  ['vote with a higher term', { type: 'MsgVoteResp', term: 9, reject: false, committed: null }],
  ['vote rejection', { type: 'MsgVoteResp', term: 1, reject: true, committed: null }],
  [
    'append rejection',
    { type: 'MsgAppResp', term: 1, session: 1, reject: true, rejected: 2, hint: { term: 1, index: 1 } },
  ],
  ['heartbeat response', { type: 'MsgHeartbeatResp', term: 1, context: null }],
  ['read response', { type: 'MsgReadIndexResp', term: 1, index: 1, context: new Uint8Array() }],
  ['acknowledgment with a higher term', { type: 'MsgAppResp', term: 9, session: 1, reject: false, match: 0 }],
])('a forged self-addressed %s is rejected', (_, response) => {
  for (const asyncStorageWrites of [true, false]) {
    const c = new Cluster({ asyncStorageWrites })
    c.elect(1)
    c.propose(1, 'x')
    const before = c.status(1)
    expect(() => c.node(1).step({ ...response, from: 1, to: 1 } as never)).toThrow(RaftError)
    expect(c.status(1)).toEqual(before)
    c.stabilize()
    expect(c.status(1)).toMatchObject({ role: 'leader', commit: 3 })
  }
})

test('a storage response for a snapshot that was never in a Ready is rejected', () => {
  const c = new Cluster({ asyncStorageWrites: true })
  c.elect(1)
  c.stalled(1).add('applies')
  for (const command of 'ab') c.propose(1, command)
  c.stabilize()
  const before = c.status(1)
  const { confState } = before
  for (const index of [4, 9]) {
    const snapshot = { index, term: 1, confState, data: new Uint8Array() }
    const forged = {
      type: 'MsgStorageAppendResp',
      from: 'AppendThread',
      to: 1,
      term: 1,
      lastEntry: null,
      commit: 0,
    }
    expect(() => c.node(1).step({ ...forged, snapshot } as never)).toThrow(/has not been returned by ready/)
  }
  expect(c.status(1)).toEqual(before)
})

test('a persisted snapshot supersedes unapplied configuration changes before its response is stepped', () => {
  const testNode = new TestNode(asyncWrites)
  const change: Entry = { type: 'EntryConfChange', term: 1, index: 2, change: confChange('AddNode', 4) }
  testNode.node.step(message('MsgApp', { entries: [change], commit: 2 }))
  const entryWrite = testNode.node.ready().storageAppend as MsgStorageAppend
  testNode.storage.append(entryWrite)
  for (const m of entryWrite.responses) if (m.type === 'MsgStorageAppendResp') testNode.node.step(m)
  const pendingApply = testNode.node.ready().storageApply as MsgStorageApply
  testNode.node.step(message('MsgSnap', { snapshot: snapshotAt(10, 1) }))
  const snapshot = testNode.node.ready().storageAppend as MsgStorageAppend
  expect(() => pendingApply.responses.forEach((m) => testNode.node.step(m))).toThrow(
    /change at index 2 was not applied/,
  )

  testNode.storage.append(snapshot)

  for (const m of pendingApply.responses) testNode.node.step(m)
  for (const m of snapshot.responses) if (m.type === 'MsgStorageAppendResp') testNode.node.step(m)
  expect(testNode.node.status().applied).toBe(10)
})
