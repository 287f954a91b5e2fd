import { describe, expect, test } from 'vitest'
import type { ConfChange, Entry, PeerMessage, ProposedEntry } from 'quorate'
import { CodecError, decodeMessage, MessageCodec } from 'quorate/codec'
import { everyMessage } from '../../src/testing/transport-suite/messages.ts'
import { bytes, entry } from '../support/entries.ts'
import { snapshot } from './etcd-expected.ts'
import { goldenFile, goldenLines, hex, unhex } from './helpers.ts'

const codec = new MessageCodec({ dialect: 'raft-rs' })
const route = { from: 1, to: 2, term: 5 }

/** Messages encoded with eraftpb by the Rust program. */
const golden = new Map(
  (JSON.parse(goldenFile('raft-rs.json')) as { name: string; hex: string }[]).map((item) => [
    item.name,
    unhex(item.hex),
  ]),
)

const expected: Readonly<Record<string, PeerMessage>> = {
  'MsgVote with a priority and commit information': {
    type: 'MsgVote',
    ...route,
    lastLogIndex: 303,
    lastLogTerm: 4,
    transfer: false,
    priority: 7,
    committed: { index: 300, term: 4 },
  },
  'MsgPreVote with a priority below 0': {
    type: 'MsgPreVote',
    ...route,
    lastLogIndex: 303,
    lastLogTerm: 4,
    transfer: false,
    priority: -7,
    committed: null,
  },
  'MsgVoteResp with commit information': {
    type: 'MsgVoteResp',
    ...route,
    reject: true,
    committed: { index: 300, term: 4 },
  },
  'MsgAppResp that asks for a snapshot': {
    type: 'MsgAppResp',
    ...route,
    session: null,
    reject: true,
    rejected: 303,
    hint: { index: 200, term: 3 },
  },
  'MsgHeartbeatResp with a commit index': { type: 'MsgHeartbeatResp', ...route, context: bytes('ctx') },
  'MsgApp with an entry that has a context': {
    type: 'MsgApp',
    ...route,
    session: null,
    prevLogIndex: 0,
    prevLogTerm: 0,
    entries: [entry(1, 5, 'x=1')],
    commit: 0,
  },
  'MsgApp with changes': {
    type: 'MsgApp',
    ...route,
    session: null,
    prevLogIndex: 0,
    prevLogTerm: 0,
    entries: [
      {
        type: 'EntryConfChange',
        term: 5,
        index: 1,
        change: { version: 1, type: 'AddLearnerNode', nodeId: 4, context: null },
      },
      {
        type: 'EntryConfChangeV2',
        term: 5,
        index: 2,
        change: {
          version: 2,
          transition: 'explicit',
          changes: [
            { type: 'AddNode', nodeId: 5 },
            { type: 'RemoveNode', nodeId: 5 },
            { type: 'AddLearnerNode', nodeId: 5 },
          ],
          context: null,
        },
      },
      { type: 'EntryConfChangeV2', term: 5, index: 3, change: null },
    ],
    commit: 0,
  },
  MsgSnap: { type: 'MsgSnap', ...route, session: null, snapshot },
}

describe('messages encoded by raft-rs', () => {
  test('has an expectation for every case', () => {
    expect([...golden.keys()].toSorted()).toEqual(Object.keys(expected).toSorted())
  })

  test.each(Object.entries(expected))('round-trips %s', (name, message) => {
    expect(codec.decode(golden.get(name) as Uint8Array)).toEqual(message)
    expect(codec.decode(codec.encode(message))).toEqual(message)
  })

  test('misreads AddLearnerNode as UpdateNode with the etcd dialect', () => {
    const misread = decodeMessage(golden.get('MsgApp with changes') as Uint8Array)
    expect(misread).toMatchObject({ entries: [{ change: { type: 'UpdateNode' } }, {}, {}] })
  })
})

/** Replaces `UpdateNode`, which raft-rs does not have, with `AddLearnerNode`. */
function withoutUpdates(m: PeerMessage): PeerMessage {
  const replaceUpdate = <T extends { type: string }>(item: T): T =>
    item.type === 'UpdateNode' ? { ...item, type: 'AddLearnerNode' } : item
  const mapChange = (change: ConfChange | null): ConfChange | null =>
    change?.version === 2
      ? { ...change, changes: change.changes.map(replaceUpdate) }
      : change && replaceUpdate(change)
  const mapEntry = <E extends Entry | ProposedEntry>(item: E): E =>
    item.type === 'EntryNormal' ? item : { ...item, change: mapChange(item.change) }
  if (m.type === 'MsgProp') return { ...m, entries: m.entries.map(mapEntry) }
  return m.type === 'MsgApp' ? { ...m, entries: m.entries.map(mapEntry) } : m
}

/** Normalizes as proto3 does, which treats zero and empty values as absent. */
function withoutZeros(m: PeerMessage): PeerMessage {
  const mapEntry = <E extends Entry | ProposedEntry>(item: E): E =>
    item.type === 'EntryNormal' && item.data?.length === 0 ? { ...item, data: null } : item
  if ('committed' in m && m.committed?.index === 0) return { ...m, committed: null }
  if (m.type === 'MsgProp') return { ...m, entries: m.entries.map(mapEntry) }
  return m.type === 'MsgApp' ? { ...m, entries: m.entries.map(mapEntry) } : m
}

/** The Rust program's result for one message. `hex` is its re-encoding. */
interface DecodeReport {
  readonly name: string
  readonly type: string
  readonly changes: string
  readonly priority: string
  readonly commit: string
  readonly hex: string
}

describe('messages encoded by quorate for raft-rs', () => {
  const messages = everyMessage(2, 3, 4).map(withoutUpdates)
  const reports = goldenLines<DecodeReport>('read-by-raft-rs.jsonl')

  test('matches the golden file that raft-rs decoded', async () => {
    const lines = messages.map((m, i) =>
      JSON.stringify({ name: `${i} ${m.type}`, hex: hex(codec.encode(m)) }),
    )
    await expect(`${lines.join('\n')}\n`).toMatchFileSnapshot('golden/quorate-raft-rs.jsonl')
    expect(reports.map(({ name }) => name)).toEqual(messages.map((m, i) => `${i} ${m.type}`))
  })

  test.each(messages.map((m, i) => [i, m.type, m] as const))(
    'round-trips case %s (%s) through raft-rs',
    (i, _, m) => {
      expect(codec.decode(unhex(reports[i]?.hex as string))).toEqual(withoutZeros(m))
    },
  )

  test('encodes learners, priority and commit information as raft-rs expects', () => {
    for (const [i, m] of messages.entries()) {
      const report = reports[i] as DecodeReport
      if (m.type === 'MsgVote') {
        const { index, term } = m.committed ?? { index: 0, term: 0 }
        expect(report).toMatchObject({ priority: String(m.priority), commit: `${index}@${term}` })
      }
      if (m.type === 'MsgProp' && m.entries.length > 1) {
        expect(report.changes).toContain('[AddLearnerNode 3]')
        expect(report.changes).toContain(
          '[Explicit, AddNode 8589934592, RemoveNode 1, AddLearnerNode 0, AddLearnerNode 5]',
        )
      }
    }
  })

  test('rejects UpdateNode, which raft-rs does not have', () => {
    const change = { version: 1, type: 'UpdateNode', nodeId: 2, context: null } as const
    const m: PeerMessage = { type: 'MsgProp', from: 1, to: 2, entries: [{ type: 'EntryConfChange', change }] }
    expect(() => codec.encode(m)).toThrow(CodecError)
  })
})
