import {
  type Entry,
  type MsgStorageAppend,
  type MsgStorageApply,
  OptionsError,
  RaftError,
  ReadyMisuseError,
} from 'quorate'
import { expect, test } from 'vitest'

import { snapshotAt } from '../../support/entries.ts'
import { message } from '../../support/messages.ts'
import { PaperCluster } from '../../support/paper-cluster.ts'
import { append, entriesAt, heartbeat, requestVote, snap } from '../../support/paper-messages.ts'
import { bytes, v1 } from '../../support/paper-server.ts'
import { Solo } from '../../support/solo.ts'

const async = { asyncStorageWrites: true } as const

test('a Ready hands its write and its entries to apply to two queues, and the next may be taken at once', () => {
  const c = new PaperCluster(async)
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

test('what may be said only after the write is among its responses: an acknowledgement, a vote', () => {
  const c = new PaperCluster(async)
  c.step(append([2, 1, 1], { entries: entriesAt(2, 1) }))
  c.step(requestVote([3, 1, 2], { lastLogIndex: 2 }))

  const ready = c.node(1).ready()

  expect(ready.messages).toEqual([])
  expect(ready.storageAppend?.responses.map((m) => [m.type, m.to])).toEqual([
    ['MsgAppResp', 2],
    ['MsgVoteResp', 3],
    ['MsgStorageAppendResp', 1],
  ])
})

test('what promises nothing does not wait for the disk: heartbeats are answered while it stands still', () => {
  const c = new PaperCluster(async)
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

test('a candidate’s requests wait until its term and its vote are written', () => {
  const c = new PaperCluster(async)
  c.stalled(1).add('appends')
  c.node(1).campaign()
  c.stabilize()
  expect([c.role(1), c.sentOf('MsgVote')]).toEqual(['candidate', []])

  c.write(1)
  expect(c.sentOf('MsgVote').map(({ to }) => to)).toEqual([2, 3])
  expect(c.storage(1).hardState()).toMatchObject({ term: 1, vote: 1 })

  c.stalled(1).clear()
  c.stabilize()
  expect(c.role(1)).toBe('leader')
})

test('with requestVotesBeforePersist they leave at once, while its own vote still waits', () => {
  const c = new PaperCluster({ ...async, nodes: 3, requestVotesBeforePersist: true })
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

test('to ask around says nothing that must last, and does not wait', () => {
  const c = new PaperCluster({ ...async, preVote: true })
  c.stalled(1).add('appends')

  c.node(1).campaign()
  c.pump(1)

  expect(c.sentOf('MsgPreVote').map(({ to }) => to)).toEqual([2, 3])
})

test('the write of an earlier term reports nothing that can be believed; the next write makes up for it', () => {
  const c = new PaperCluster(async)
  c.stalled(1).add('appends')
  c.step(append([2, 1, 1], { entries: entriesAt(2, 1, 1), commit: 3 }))
  c.stabilize(1)
  c.step(heartbeat([3, 1, 2]))
  c.stabilize(1)

  c.write(1)
  expect(c.log(1)).toEqual(['2@1', '3@1'])
  c.stabilize(1)
  expect(c.applied(1)).toEqual([])

  c.stalled(1).clear()
  c.stabilize(1)
  expect(c.applied(1)).toEqual(['2@1', '3@1'])
})

test('ABA: an entry that was overwritten and came back is durable when its second write is', () => {
  const c = new PaperCluster(async)
  c.stalled(1).add('appends')
  const [first, other] = [entriesAt(2, 1), entriesAt(2, 2)]
  c.step(append([2, 1, 1], { entries: first }))
  c.stabilize(1)
  c.step(append([3, 1, 2], { entries: other }))
  c.stabilize(1)
  c.step(append([2, 1, 3], { entries: [...first, ...entriesAt(3, 3)], commit: 2 }))
  c.stabilize(1)

  const durable = []
  for (let i = 0; i < 3; i++) {
    c.write(1)
    c.stabilize(1)
    durable.push([c.terms(1).join(), c.applied(1).join()])
  }

  expect(durable).toEqual([
    ['1', ''],
    ['2', ''],
    ['1,3', '2@1'],
  ])
})

test('a write that was asked for in this term, about an entry that this term’s leader has replaced, says nothing of it', () => {
  const c = new PaperCluster(async)
  c.stalled(1).add('appends')
  c.step(append([2, 1, 1], { entries: entriesAt(2, 1, 1) }))
  c.stabilize(1)
  // The second write is of the new term alone; the last entry that is not durable at that moment is entry 3 of term 1.
  c.step(heartbeat([3, 1, 3]))
  c.stabilize(1)
  c.step(append([3, 1, 3], { prevLogIndex: 2, entries: entriesAt(3, 3), commit: 3 }))
  c.stabilize(1)

  c.write(1)
  c.write(1)
  c.stabilize(1)
  expect([c.terms(1), c.applied(1)]).toEqual([[1, 1], []])

  c.stalled(1).clear()
  c.stabilize(1)
  expect([c.terms(1), c.applied(1)]).toEqual([
    [1, 3],
    ['2@1', '3@3'],
  ])
})

test('a snapshot is installed by the append queue, and nothing is applied before that', () => {
  const c = new PaperCluster(async)
  const { confState } = c.status(1)
  c.stalled(1).add('appends')
  c.step(snap([2, 1, 3], { index: 9, term: 3, confState, data: bytes('["state"]') }))
  c.step(append([2, 1, 3], { prevLogIndex: 9, prevLogTerm: 3, entries: entriesAt(10, 3), commit: 10 }))
  c.stabilize(1)
  expect([c.applied(1), c.status(1).applied, c.status(1).commit]).toEqual([[], 1, 10])
  expect(c.sent).toEqual([])

  c.stalled(1).clear()
  c.stabilize(1)
  expect(c.applied(1)).toEqual(['state', '10@3'])
  expect(c.sentOf('MsgAppResp').map((m) => !m.reject && m.match)).toEqual([9, 10])
})

test('a snapshot that an answer of an earlier term reports is installed all the same: it is committed in every term', () => {
  const c = new PaperCluster(async)
  const { confState } = c.status(1)
  c.stalled(1).add('appends')
  c.step(snap([2, 1, 3], { index: 9, term: 3, confState, data: bytes('["state"]') }))
  c.stabilize(1)
  c.step(heartbeat([3, 1, 4]))

  c.write(1)

  expect(c.status(1)).toMatchObject({ term: 4, applied: 9 })
})

test('entries are handed out to be applied once, however slow the state machine is', () => {
  const c = new PaperCluster(async)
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

test('a crash loses the writes that were queued, and the node comes back with what was written', () => {
  const c = new PaperCluster(async)
  c.elect(1)
  c.stalled(2).add('appends')
  for (const command of 'abc') {
    c.propose(1, command)
    c.stabilize()
  }
  c.write(2)
  c.crash(2)

  c.restart(2)
  expect(c.log(2)).toEqual(['a'])
  c.stalled(2).clear()
  c.tick(1)
  c.stabilize()
  expect(c.applied(2)).toEqual(['a', 'b', 'c'])
})

test('the answers of the queues are taken from this node’s own threads only', () => {
  const c = new PaperCluster(async)
  const forged = { type: 'MsgStorageAppendResp', to: 1, term: 0, lastEntry: null, snapshot: null, commit: 0 }

  expect(() => c.node(1).step({ ...forged, from: 2 } as never)).toThrow(/own AppendThread/)
  expect(() => c.node(1).step({ ...forged, from: 'AppendThread' } as never)).not.toThrow()
})

test('requestVotesBeforePersist means nothing without asynchronous writes, and is refused', () => {
  expect(() => new PaperCluster({ requestVotesBeforePersist: true })).toThrow(OptionsError)
})

// Its own acknowledgement is a response of its own write, and comes in by step(). It is no late answer of a removed peer.
test('with asynchronous writes a node takes its own answers after its removal too', () => {
  const c = new PaperCluster({ asyncStorageWrites: true })
  c.elect(1)
  c.stalled(1).add('applies')
  c.change(1, v1('RemoveNode', 1))
  c.stabilize()
  c.stalled(1).add('appends')
  c.propose(1, 'x')
  const { storageAppend } = c.node(1).ready()
  c.storage(1).append(storageAppend ?? expect.unreachable())
  c.apply(1)
  expect(c.status(1).confState.voters).toEqual([2, 3])

  const own = storageAppend?.responses.find((m) => m.type === 'MsgAppResp') ?? expect.unreachable()
  expect(() => c.node(1).step(own)).not.toThrow()
})

// Elected by the others before its own term was on disk, it sent entries of that term, crashed, and was elected in it again.
test('with requestVotesBeforePersist too nobody leads the same term twice', () => {
  const c = new PaperCluster({ asyncStorageWrites: true, requestVotesBeforePersist: true })
  c.stalled(1).add('appends')
  const cut = c.drop((m) => m.to === 3 && m.type === 'MsgApp')
  c.node(1).campaign()
  c.stabilize()
  c.propose(1, 'x')
  c.stabilize()
  c.crash(1)
  c.stalled(1).clear()
  cut()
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

// Broken: it was refused as not committed, since the stored commit index comes later: with another write.
test('what is applied can be put into a snapshot, though the commit index is not written yet', () => {
  const c = new PaperCluster({ only: (id) => ({ asyncStorageWrites: id === 1 }) })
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
  ['of entries', { type: 'MsgAppResp', term: 1, session: 1, reject: false, match: 3 }],
  ['of a vote in a later term', { type: 'MsgVoteResp', term: 9, reject: false, committed: null }],
  ['of a refusal', { type: 'MsgVoteResp', term: 1, reject: true, committed: null }],
  [
    'to entries that it refuses',
    { type: 'MsgAppResp', term: 1, session: 1, reject: true, rejected: 2, hint: { term: 1, index: 1 } },
  ],
  ['to a heartbeat', { type: 'MsgHeartbeatResp', term: 1, context: null }],
  ['to a read', { type: 'MsgReadIndexResp', term: 1, index: 1, context: new Uint8Array() }],
  ['that deposes it', { type: 'MsgAppResp', term: 9, session: 1, reject: false, match: 0 }],
])('what a node is said to have said to itself is looked at: an answer %s', (_, answer) => {
  for (const asyncStorageWrites of [true, false]) {
    const c = new PaperCluster({ asyncStorageWrites })
    c.elect(1)
    c.propose(1, 'x')
    const before = c.status(1)
    expect(() => c.node(1).step({ ...answer, from: 1, to: 1 } as never)).toThrow(RaftError)
    expect(c.status(1)).toEqual(before)
    c.stabilize()
    expect(c.status(1)).toMatchObject({ role: 'leader', commit: 3 })
  }
})

test('a snapshot that was not handed out is not taken for installed', () => {
  const c = new PaperCluster({ asyncStorageWrites: true })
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
    expect(() => c.node(1).step({ ...forged, snapshot } as never)).toThrow(/was not handed out/)
  }
  expect(c.status(1)).toEqual(before)
})

test('a written snapshot stands for the changes up to it, before its answer is stepped too', () => {
  const solo = new Solo(async)
  const change: Entry = { type: 'EntryConfChange', term: 1, index: 2, change: v1('AddNode', 4) }
  solo.node.step(message('MsgApp', { entries: [change], commit: 2 }))
  const written = solo.node.ready().storageAppend as MsgStorageAppend
  solo.storage.append(written)
  for (const m of written.responses) if (m.type === 'MsgStorageAppendResp') solo.node.step(m)
  const waiting = solo.node.ready().storageApply as MsgStorageApply
  solo.node.step(message('MsgSnap', { snapshot: snapshotAt(10, 1) }))
  const snapshot = solo.node.ready().storageAppend as MsgStorageAppend
  expect(() => waiting.responses.forEach((m) => solo.node.step(m))).toThrow(
    /change at index 2 was not applied/,
  )

  solo.storage.append(snapshot)

  for (const m of waiting.responses) solo.node.step(m)
  for (const m of snapshot.responses) if (m.type === 'MsgStorageAppendResp') solo.node.step(m)
  expect(solo.node.status().applied).toBe(10)
})
