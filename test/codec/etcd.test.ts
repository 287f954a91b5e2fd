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
} from 'quorate-raft/codec'
import { describe, expect, test } from 'vitest'
import { checkResponse, fixedSamples, type RaftpbResponse } from '../../tools/etcd/raftpb/checks.ts'
import { canonical, jointChange, snapshot, nonCanonical } from '../../tools/etcd/raftpb/expected.ts'
import { hex, unhex } from '../../tools/etcd/raftpb/hex.ts'
import { bytes } from '../support/entries.ts'
import { goldenLines } from './helpers.ts'

interface Golden {
  readonly name: string
  readonly kind: string
  readonly hex: string
}

const golden = goldenLines<Golden>('etcd.jsonl')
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

describe('values that raftpb has decoded and encoded', () => {
  const recorded = goldenLines<RaftpbResponse>('raftpb.jsonl')

  test('has a record of every sample', () => {
    expect(recorded).toHaveLength(fixedSamples.length)
  })

  test.each(fixedSamples.map((sample, i) => ({ sample, i })))(
    'agrees on $sample.kind $i',
    ({ sample, i }) => {
      expect(() => checkResponse(sample, recorded[i]!)).not.toThrow()
    },
  )
})
