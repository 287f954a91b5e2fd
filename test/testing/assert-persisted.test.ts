/** The simulator of the core checks every message with `assertPersisted` too, to show that none is rejected. */

import { type HardState, MemStorage, type PeerMessage, RawNode, type WriteBatch } from 'quorate-raft'
import { assertPersisted, ConformanceError } from 'quorate-raft/testing'
import { describe, expect, test } from 'vitest'

const empty: WriteBatch = { hardState: null, entries: [], snapshot: null, mustSync: true }
const entry = (index: number, term: number) => ({ type: 'EntryNormal', index, term, data: null }) as const
const header = { from: 2, to: 1, term: 3 }
const candidacy = { lastLogIndex: 9, lastLogTerm: 2, transfer: false, priority: 0, committed: null }
const voteRequest: PeerMessage = { type: 'MsgVote', ...header, ...candidacy }
const append = {
  type: 'MsgApp',
  ...header,
  session: null,
  prevLogIndex: 1,
  prevLogTerm: 1,
  entries: [entry(2, 3), entry(3, 3)],
  commit: 1,
} as const
const { confState } = MemStorage.bootstrap({ voters: [1, 2, 3] }).confState()
const snapshot = { index: 9, term: 3, confState, data: new Uint8Array() }

/** Starts node 1, gives it an input, and returns its next write and the messages around that write. */
function prepare(asyncStorageWrites: boolean, hardState: HardState | null, input: PeerMessage | 'campaign') {
  const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
  storage.append({ ...empty, hardState })
  const raw = new RawNode({ id: 1, storage, asyncStorageWrites, preVote: false, checkQuorum: false })
  if (input === 'campaign') raw.campaign()
  else raw.step(input)
  const ready = raw.ready()
  const held = ready.storageAppend?.responses ?? ready.persistedMessages
  return {
    storage,
    batch: ready.storageAppend ?? ready,
    immediate: ready.messages,
    held,
    /** The held messages, without the response of the storage thread. */
    reports: held.filter(({ type }) => type !== 'MsgStorageAppendResp'),
  }
}

const inTerm3 = { term: 3, vote: null, commit: 1 }

describe.each([false, true])('with asyncStorageWrites: %s', (isAsync) => {
  test.each([
    ['a vote request', inTerm3, 'campaign', 'term 4, but its storage has term 3'],
    ['a vote in a new term', null, voteRequest, 'term 3, but its storage has term 0'],
    ['a vote in the stored term', inTerm3, voteRequest, 'a vote for node 2, but its storage has no vote'],
    [
      'an acknowledgment in a new term',
      null,
      { ...append, entries: [] },
      'term 3, but its storage has term 0',
    ],
    ['an acknowledgment of entries', inTerm3, append, 'index 3, but its storage has entries up to index 1'],
    [
      'an acknowledgment of a snapshot',
      inTerm3,
      { type: 'MsgSnap', ...header, session: null, snapshot },
      'index 9, but its storage has entries up to index 1',
    ],
  ] as const)('rejects %s until the write', (_, hardState, input, error) => {
    const { storage, batch, immediate, held, reports } = prepare(isAsync, hardState, input)
    for (const message of immediate) assertPersisted(storage, message)
    expect(reports).not.toEqual([])
    for (const message of reports) expect(() => assertPersisted(storage, message)).toThrow(error)

    storage.append(batch)
    for (const message of held) assertPersisted(storage, message)
  })
})

test('names the step to correct if a loop has stored the hard state but not the entries', () => {
  const { storage, batch, reports } = prepare(false, null, append)
  storage.append({ ...empty, hardState: batch.hardState })
  const check = () => assertPersisted(storage, reports[0]!)
  expect(check).toThrow(ConformanceError)
  expect(check).toThrow(/^Node 1 sent a MsgAppResp .* Send persistedMessages \(step 3 .*\(step 2\)/)
})

test('rejects a vote if the storage is empty or has a vote for another node', () => {
  const storage = new MemStorage()
  expect(() => assertPersisted(storage, voteRequest)).toThrow('its storage has term 0')
  storage.append({ ...empty, hardState: { term: 3, vote: 1, commit: 0 } })
  expect(() => assertPersisted(storage, voteRequest)).toThrow('its storage has a vote for node 1')
})

test.each([
  ['a vote', voteRequest],
  ['an acknowledgment', append],
])('accepts %s that is sent after a later term has replaced the vote and the entries', (_, input) => {
  const { storage, batch, reports } = prepare(false, null, input)
  storage.append(batch)
  storage.append({ ...empty, hardState: { term: 4, vote: 3, commit: 1 }, entries: [entry(2, 4)] })
  expect(() => assertPersisted(storage, reports[0]!)).not.toThrow()
})

test('accepts an acknowledgment that is sent after its entries were compacted', () => {
  const { storage, batch, reports } = prepare(false, null, append)
  storage.append(batch)
  storage.append({ ...empty, snapshot })
  expect(() => assertPersisted(storage, reports[0]!)).not.toThrow()
})

test.each<PeerMessage>([
  { type: 'MsgPreVote', ...header, ...candidacy },
  { type: 'MsgPreVoteResp', ...header, reject: false, committed: null },
  { type: 'MsgVoteResp', ...header, reject: true, committed: null },
  { type: 'MsgAppResp', ...header, session: null, reject: true, rejected: 5, hint: { index: 4, term: 2 } },
  { type: 'MsgHeartbeatResp', ...header, context: null },
  append,
])('accepts a $type that reports no vote and no stored entries', (message) => {
  expect(() => assertPersisted(new MemStorage(), message)).not.toThrow()
})

test.each([[[voteRequest]], [undefined]])(
  'rejects an argument that is not a single message (%#)',
  (value) => {
    expect(() => assertPersisted(new MemStorage(), value as never)).toThrow(
      expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }),
    )
  },
)
