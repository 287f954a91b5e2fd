import { describe, expect, test } from 'vitest'
import {
  CodecError,
  decodeConfChange,
  decodeConfChangeV2,
  decodeConfState,
  decodeEntry,
  decodeHardState,
  decodeMessage,
  decodeSnapshot,
  encodeConfChange,
  encodeConfState,
  encodeEntry,
  encodeHardState,
  encodeMessage,
  encodeSnapshot,
} from 'quorate/codec'
import { everyMessage } from '../../src/testing/transport-suite/messages.ts'
import { bytes } from '../support/entries.ts'
import { canonical, jointChange, snapshot, nonCanonical } from './etcd-expected.ts'
import { goldenFile, goldenLines, hex, unhex } from './helpers.ts'

interface Golden {
  readonly name: string
  readonly kind: string
  readonly hex: string
}

const golden = JSON.parse(goldenFile('etcd.json')) as Golden[]
const ofKind = (kind: string): Golden[] => golden.filter((item) => item.kind === kind)

function goldenBytes(name: string): Uint8Array {
  const found = golden.find((item) => item.name === name)
  if (found === undefined) throw new Error(`No golden case is named "${name}"`)
  return unhex(found.hex)
}

describe('messages encoded by etcd/raft', () => {
  test('has an expectation for every case and message type', () => {
    const expectedNames = [...Object.keys(canonical), ...Object.keys(nonCanonical)].toSorted()
    const names = ofKind('Message').map(({ name }) => name)
    expect(names.filter((name) => !name.startsWith('rejects ')).toSorted()).toEqual(expectedNames)
    expect(new Set(Object.values(canonical).map(({ type }) => type)).size).toBe(14)
  })

  test.each(Object.entries(canonical))('decodes %s and re-encodes it identically', (name, message) => {
    expect(decodeMessage(goldenBytes(name))).toEqual(message)
    expect(hex(encodeMessage(message))).toBe(hex(goldenBytes(name)))
  })

  test.each(Object.entries(nonCanonical))('decodes %s and re-encodes it equivalently', (name, message) => {
    expect(decodeMessage(goldenBytes(name))).toEqual(message)
    expect(hex(encodeMessage(message))).not.toBe(hex(goldenBytes(name)))
    expect(decodeMessage(encodeMessage(message))).toEqual(message)
  })

  test.each(ofKind('Message').filter(({ name }) => name.startsWith('rejects ')))('$name', ({ hex: text }) => {
    expect(() => decodeMessage(unhex(text))).toThrow(CodecError)
  })

  test.each(ofKind('Traffic'))('re-encodes $name identically', (item) => {
    const message = decodeMessage(unhex(item.hex))
    expect(item.name).toMatch(new RegExp(`: ${message.type}$`))
    expect(hex(encodeMessage(message))).toBe(item.hex)
  })

  test('has recorded traffic of every message type', () => {
    expect(new Set(ofKind('Traffic').map((item) => decodeMessage(unhex(item.hex)).type)).size).toBe(14)
  })
})

describe('entries and state encoded by etcd/raft', () => {
  const entry = { type: 'EntryNormal', term: 5, index: 303, data: bytes('x=1') } as const

  test.each([
    ['an entry', entry],
    ['an entry without data', { ...entry, data: null }],
    [
      'an entry with a membership change',
      { type: 'EntryConfChangeV2', term: 5, index: 304, change: jointChange },
    ],
  ] as const)('round-trips %s', (name, expected) => {
    expect(decodeEntry(goldenBytes(name))).toEqual(expected)
    expect(hex(encodeEntry(expected))).toBe(hex(goldenBytes(name)))
  })

  test.each([
    ['a hard state', { term: 5, vote: 2, commit: 300 }],
    ['a hard state without a vote', { term: 5, vote: null, commit: 0 }],
  ])('round-trips %s', (name, expected) => {
    expect(decodeHardState(goldenBytes(name))).toEqual(expected)
    expect(hex(encodeHardState(expected))).toBe(hex(goldenBytes(name)))
  })

  test.each([
    ['a joint configuration', snapshot.confState],
    [
      'an empty configuration',
      { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
    ],
  ])('round-trips %s', (name, expected) => {
    expect(decodeConfState(goldenBytes(name))).toEqual(expected)
    expect(hex(encodeConfState(expected))).toBe(hex(goldenBytes(name)))
  })

  test('round-trips a snapshot', () => {
    expect(decodeSnapshot(goldenBytes('a snapshot'))).toEqual(snapshot)
    expect(hex(encodeSnapshot(snapshot))).toBe(hex(goldenBytes('a snapshot')))
  })

  test('round-trips a ConfChange', () => {
    const expected = { version: 1, type: 'UpdateNode', nodeId: 300, context: bytes('why') } as const
    expect(decodeConfChange(goldenBytes('a change'))).toEqual(expected)
    expect(hex(encodeConfChange(expected))).toBe(hex(goldenBytes('a change')))
  })

  test('ignores the id of a ConfChange', () => {
    const expected = { version: 1, type: 'RemoveNode', nodeId: 3, context: null } as const
    expect(decodeConfChange(goldenBytes('a change with an id'))).toEqual(expected)
  })

  test('round-trips a ConfChangeV2', () => {
    expect(decodeConfChangeV2(goldenBytes('several changes'))).toEqual(jointChange)
    expect(hex(encodeConfChange(jointChange))).toBe(hex(goldenBytes('several changes')))
  })
})

/** The Go program's result for one message. */
interface DecodeReport {
  readonly name: string
  readonly fields: Readonly<Record<string, unknown>>
  /** Size of the unknown fields in bytes. */
  readonly unknown: number
  /** Whether re-encoding gave the same bytes. */
  readonly same: boolean
}

describe('messages encoded by quorate', () => {
  const messages = everyMessage(2, 3, 4)

  test('matches the golden file that etcd/raft decoded', async () => {
    const lines = messages.map((m, i) =>
      JSON.stringify({ name: `${i} ${m.type}`, hex: hex(encodeMessage(m)) }),
    )
    await expect(`${lines.join('\n')}\n`).toMatchFileSnapshot('golden/quorate.jsonl')
  })

  test('etcd/raft decodes and re-encodes every message without loss', () => {
    const reports = goldenLines<DecodeReport>('read-by-etcd.jsonl')
    expect(reports.map(({ name }) => name)).toEqual(messages.map((m, i) => `${i} ${m.type}`))
    for (const [i, m] of messages.entries()) {
      const { fields, unknown, same } = reports[i] as DecodeReport
      expect(same, `${i} ${m.type}`).toBe(true)
      expect(fields).toMatchObject({ type: m.type, from: String(m.from), to: String(m.to) })
      const hasExtensions =
        ('session' in m && m.session !== null) ||
        ('committed' in m && m.committed !== null) ||
        ('priority' in m && m.priority !== 0)
      expect(unknown > 0, `${i} ${m.type}`).toBe(hasExtensions)
    }
  })
})
