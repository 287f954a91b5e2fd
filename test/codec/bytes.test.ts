import type { Entry, PeerMessage } from 'quorate-raft'
import { CodecError, decodeEntry, decodeMessage, encodeEntry, encodeMessage } from 'quorate-raft/codec'
import { describe, expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../src/codec/bytes.ts'
import { entriesOf, entry } from '../support/entries.ts'

const append: PeerMessage = {
  type: 'MsgApp',
  from: 1,
  to: 2,
  term: 3,
  session: 4,
  prevLogIndex: 5,
  prevLogTerm: 2,
  entries: entriesOf([3, 3, 3], 6),
  commit: 5,
}
const encoded = encodeMessage(append)

describe('ByteReader', () => {
  test('reads back each kind of value that ByteWriter writes', () => {
    const data = Uint8Array.of(1, 2)
    const writer = new ByteWriter(0)
      .byte(255)
      .uvarint(2 ** 53 - 1)
      .text('\uFEFFä')
      .bytes(data)
      .raw(data)
    const reader = new ByteReader(Buffer.from(writer.view()))
    const values = [reader.byte(), reader.uvarint(), reader.text(), reader.bytes(), reader.rest()]
    expect(values).toStrictEqual([255, 2 ** 53 - 1, '\uFEFFä', data, data])
    expect(reader.isAtEnd).toBe(true)
  })

  test.each(['byte', 'uvarint', 'bytes'] as const)(
    '%s throws the chosen error class at the end of the input',
    (method) => {
      expect(() => new ByteReader(new Uint8Array())[method]()).toThrow(CodecError)
      expect(() => new ByteReader(new Uint8Array(), RangeError)[method]()).toThrow(RangeError)
    },
  )
})

describe('ByteWriter', () => {
  test('frames messages with a reserved length prefix', () => {
    const writer = new ByteWriter(16)
    for (let i = 0; i < 3; i++) {
      const offset = writer.reserve(4)
      writer.raw(encoded).setUint32(offset, encoded.length)
    }
    const bytes = writer.view()
    expect(bytes.length).toBe(3 * (4 + encoded.length))
    let offset = 0
    while (offset < bytes.length) {
      const length = new DataView(bytes.buffer, bytes.byteOffset).getUint32(offset)
      expect(decodeMessage(bytes.subarray(offset + 4, offset + 4 + length))).toEqual(append)
      offset += 4 + length
    }
  })

  test('sets a big-endian uint32', () => {
    const writer = new ByteWriter()
    writer.reserve(6)
    writer.setUint32(2, 0xfedc_ba98)
    expect([...writer.view()]).toEqual([0, 0, 0xfe, 0xdc, 0xba, 0x98])
  })

  test('zeroes reserved bytes in a reused buffer', () => {
    const writer = new ByteWriter()
    writer.raw(encoded)
    writer.clear()
    writer.reserve(8)
    expect([...writer.view()]).toEqual([0, 0, 0, 0, 0, 0, 0, 0])
  })

  test('reuses its buffer after clear but not after take', () => {
    const writer = new ByteWriter(1024)
    writer.raw(encoded)
    const first = writer.view()
    writer.clear()
    writer.raw(encoded)
    expect(writer.view().buffer).toBe(first.buffer)

    const taken = writer.take()
    expect(writer.length).toBe(0)
    expect(writer.capacity).toBe(1024)
    writer.reserve(taken.length)
    expect(decodeMessage(taken)).toEqual(append)
    expect(writer.take(10).buffer).not.toBe(taken.buffer)
    expect(writer.capacity).toBe(10)
  })

  test('keeps a prefix when clear is given a length', () => {
    const writer = new ByteWriter()
    writer.raw(encoded)
    writer.raw(encoded)
    writer.clear(encoded.length)
    expect(decodeMessage(writer.view())).toEqual(append)
    expect(writer.view(encoded.length)).toEqual(new Uint8Array(0))
  })

  test('preserves its contents when it grows', () => {
    const writer = new ByteWriter(0)
    const large: Entry = { type: 'EntryNormal', term: 1, index: 1, data: new Uint8Array(5000).fill(7) }
    const size = writer.raw(encodeEntry(entry(1, 1))).length
    writer.raw(encodeEntry(large))
    expect(decodeEntry(writer.view().subarray(0, size))).toEqual(entry(1, 1))
    expect(decodeEntry(writer.view(size))).toEqual(large)
  })

  test.each([
    ['setUint32 past the end', (writer: ByteWriter) => writer.setUint32(1, 1)],
    ['setUint32 at a negative offset', (writer: ByteWriter) => writer.setUint32(-1, 1)],
    ['clear past the end', (writer: ByteWriter) => writer.clear(5)],
    ['clear to a negative length', (writer: ByteWriter) => writer.clear(-1)],
    ['reserve(-1)', (writer: ByteWriter) => writer.reserve(-1)],
    ['reserve(NaN)', (writer: ByteWriter) => writer.reserve(Number.NaN)],
  ])('rejects %s', (_, misuse) => {
    const writer = new ByteWriter()
    writer.reserve(4)
    expect(() => misuse(writer)).toThrow(CodecError)
    expect([...writer.view()]).toEqual([0, 0, 0, 0])
  })
})

describe('encoding errors', () => {
  const change = (type: string, transition = 'auto') => ({
    type: 'MsgProp',
    from: 1,
    to: 2,
    entries: [
      {
        type: 'EntryConfChangeV2',
        change: { version: 2, transition, changes: [{ type, nodeId: 1 }], context: null },
      },
    ],
  })

  test.each([
    ['a negative term', { ...append, term: -1 }],
    ['a fractional index', { ...append, prevLogIndex: 1.5 }],
    ['an index of 2^53', { ...append, prevLogIndex: 2 ** 53 }],
    ['NaN', { ...append, commit: Number.NaN }],
    ['a numeric string', { ...append, commit: '7' }],
    ['a bigint', { ...append, commit: 7n }],
    ['a fractional session', { ...append, session: 0.5 }],
    ['a string payload', { ...append, entries: [entry(6, 3), { ...entry(7, 3), data: 'text' }] }],
    ['a Uint16Array payload', { ...append, entries: [{ ...entry(6, 3), data: new Uint16Array(3) }] }],
    [
      'an unknown entry type',
      { ...append, entries: [{ type: 'EntryOther', term: 1, index: 1, change: null }] },
    ],
    ['a null entry', { ...append, entries: [null] }],
    ['missing entries', { ...append, entries: undefined }],
    ['an unknown conf change type', change('Add')],
    ['an unknown transition', change('AddNode', 'joint')],
    [
      'a fractional heartbeat context',
      { type: 'MsgHeartbeat', from: 1, to: 2, term: 1, commit: 1, context: 0.5 },
    ],
    ['a string context', { type: 'MsgHeartbeat', from: 1, to: 2, term: 1, commit: 1, context: 'ctx' }],
    [
      'a priority of -(2^53)',
      {
        type: 'MsgVote',
        from: 1,
        to: 2,
        term: 1,
        lastLogIndex: 0,
        lastLogTerm: 0,
        transfer: false,
        priority: -(2 ** 53),
        committed: null,
      },
    ],
    ['a local message', { type: 'MsgHup', from: 1, to: 2 }],
    ['a message for a storage thread', { type: 'MsgStorageAppend', from: 1, to: 'AppendThread' }],
    ['a type inherited from Object.prototype', { type: 'toString', from: 1, to: 2 }],
    ['a message without a type', {}],
    ['null', null],
  ])('encodeMessage rejects %s', (_, message) => {
    expect(() => encodeMessage(message as unknown as PeerMessage)).toThrow(CodecError)
  })

  test('encodeEntry rejects a negative index', () => {
    expect(() => encodeEntry({ ...entry(1, 1), index: -1 })).toThrow(/a safe integer >= 0, got -1/)
  })
})
