import {
  CodecError,
  decodeConfState,
  decodeEntry,
  decodeHardState,
  decodeMessage,
  encodeEntry,
} from 'quorate-raft/codec'
import { describe, expect, test } from 'vitest'
import { unhex } from '../../tools/etcd/raftpb/hex.ts'
import { padVarint, varint } from './helpers.ts'

describe('varints', () => {
  const decodeTerm = (...digits: number[]) => {
    const message = decodeMessage(Uint8Array.from([0x08, 14, 0x20, ...digits]))
    return message.type === 'MsgTimeoutNow' ? message.term : null
  }

  test.each([0, 1, 127, 128, 2 ** 14, 2 ** 21 - 1, 2 ** 28, 2 ** 35, 2 ** 49, 2 ** 53 - 1])(
    'decodes %d in minimal and in ten-byte form',
    (value) => {
      expect(decodeTerm(...varint(value))).toBe(value)
      const minimal = varint(value)
      expect(decodeTerm(...padVarint(minimal, 10 - minimal.length))).toBe(value)
    },
  )

  test.each([2n ** 53n, 2n ** 53n + 1n, 2n ** 60n, 2n ** 63n, 2n ** 64n - 1n])('rejects %d', (value) => {
    expect(() => decodeTerm(...varint(value))).toThrow(/up to 2\^53 - 1.*at byte 3/)
  })

  test.each([
    ['of eleven bytes', [...Array.from({ length: 10 }, () => 0x80), 0]],
    ['of more than 64 bits', [...Array.from({ length: 9 }, () => 0x80), 2]],
    ['that is truncated', [0x80, 0x80]],
    ['that is missing', []],
  ])('rejects a varint %s', (_, digits) => {
    expect(() => decodeTerm(...digits)).toThrow(CodecError)
  })

  test('decodes any nonzero bool as true', () => {
    const decodeVoteResponse = (...digits: number[]) =>
      decodeMessage(Uint8Array.from([0x08, 6, 0x50, ...digits])) as { readonly reject?: boolean }
    expect(decodeVoteResponse(0).reject).toBe(false)
    expect(decodeVoteResponse(0x80, 0).reject).toBe(false)
    expect(decodeVoteResponse(2).reject).toBe(true)
    expect(decodeVoteResponse(...varint(2n ** 64n - 1n)).reject).toBe(true)
  })

  test('accepts a priority only if it is a safe integer', () => {
    const priority = (value: bigint) =>
      (
        decodeMessage(
          Uint8Array.from([0x08, 5, ...varint(1002 * 8), ...varint(BigInt.asUintN(64, value))]),
        ) as {
          readonly priority?: number
        }
      ).priority
    expect(priority(-1n)).toBe(-1)
    expect(priority(-(2n ** 53n) + 1n)).toBe(Number.MIN_SAFE_INTEGER)
    expect(priority(2n ** 53n - 1n)).toBe(Number.MAX_SAFE_INTEGER)
    expect(() => priority(2n ** 53n)).toThrow(CodecError)
    expect(() => priority(-(2n ** 53n))).toThrow(CodecError)
  })
})

describe('fields', () => {
  test('skips unknown fields of every supported wire type', () => {
    const unknown = [
      0x98, 0x06, 0x01, 0x99, 0x06, 1, 2, 3, 4, 5, 6, 7, 8, 0x9a, 0x06, 2, 9, 9, 0x9d, 0x06, 1, 2, 3, 4,
    ]
    expect(decodeMessage(Uint8Array.from([...unknown, 0x08, 14, ...unknown, 0x20, 5]))).toEqual({
      type: 'MsgTimeoutNow',
      from: 0,
      to: 0,
      term: 5,
    })
  })

  test.each([
    ['a truncated varint', [0x98, 0x06, 0x80]],
    ['a varint of more than 64 bits', [0x98, 0x06, ...Array.from({ length: 9 }, () => 0x80), 2]],
    ['a truncated fixed64', [0x99, 0x06, 1, 2, 3, 4, 5, 6, 7]],
    ['truncated bytes', [0x9a, 0x06, 2, 9]],
    ['a truncated fixed32', [0x9d, 0x06, 1, 2, 3]],
  ])('rejects an unknown field with %s', (_, field) => {
    expect(() => decodeMessage(Uint8Array.from([0x08, 14, ...field]))).toThrow(CodecError)
  })

  test.each([3, 4, 6, 7])('rejects wire type %d', (type) => {
    expect(() => decodeMessage(Uint8Array.from([0x08, 14, ...varint(99 * 8 + type), 0]))).toThrow(
      /wire type of 0, 1, 2 or 5/,
    )
  })

  test('rejects field number 0 and tags above 32 bits', () => {
    expect(() => decodeMessage(Uint8Array.of(0x08, 14, 0x00, 0x01))).toThrow(/a field tag/)
    expect(() => decodeMessage(Uint8Array.from([0x08, 14, ...varint(2n ** 33n), 1]))).toThrow(/a field tag/)
  })

  test.each([1, 2, 3, 4, 5, 6, 8, 10, 11, 1001, 1002, 1003, 1004])(
    'rejects varint field %d encoded as bytes',
    (number) => {
      expect(() => decodeMessage(Uint8Array.from([...varint(number * 8 + 2), 1, 1]))).toThrow(/wire type/)
    },
  )

  test.each([7, 9, 12, 1005])('rejects bytes field %d encoded as a varint', (number) => {
    expect(() => decodeMessage(Uint8Array.from([...varint(number * 8), 1]))).toThrow(/wire type/)
  })

  test.each([13, 14])('skips the implementation-specific field %d as either wire type', (number) => {
    for (const field of [
      [...varint(number * 8), 1],
      [...varint(number * 8 + 2), 1, 0xff],
    ])
      expect(decodeMessage(Uint8Array.from([0x08, 14, ...field]))).toMatchObject({ type: 'MsgTimeoutNow' })
  })

  test('uses the last occurrence of a scalar field', () => {
    expect(decodeMessage(unhex('080e080e20012002'))).toMatchObject({ type: 'MsgTimeoutNow', term: 2 })
  })

  test('merges repeated occurrences of a snapshot', () => {
    const parts = unhex('08074a0812060a04080108024a0612041003180a')
    expect(decodeMessage(parts)).toMatchObject({
      snapshot: { index: 3, term: 10, confState: { voters: [1, 2] } },
    })
  })

  test('accepts packed, unpacked and mixed member lists', () => {
    expect(decodeConfState(unhex('08010a0302ac0208051a0103'))).toMatchObject({
      voters: [1, 2, 300, 5],
      votersOutgoing: [3],
    })
  })

  test('decodes absent fields as their defaults', () => {
    expect(decodeEntry(unhex(''))).toEqual({ type: 'EntryNormal', term: 0, index: 0, data: null })
    const change = { version: 1, type: 'AddNode', nodeId: 0, context: null }
    for (const entry of ['0801', '08012200'])
      expect(decodeEntry(unhex(entry))).toEqual({ type: 'EntryConfChange', term: 0, index: 0, change })
    for (const entry of ['0802', '08022200'])
      expect(decodeEntry(unhex(entry))).toEqual({
        type: 'EntryConfChangeV2',
        term: 0,
        index: 0,
        change: null,
      })
    expect(decodeMessage(unhex('080f3a00'))).toEqual({
      type: 'MsgReadIndex',
      from: 0,
      to: 0,
      context: new Uint8Array(0),
    })
    expect(decodeHardState(unhex(''))).toEqual({ term: 0, vote: null, commit: 0 })
  })

  test('accepts entry fields in any order', () => {
    const change = encodeEntry({
      type: 'EntryConfChange',
      term: 5,
      index: 6,
      change: { version: 1, type: 'RemoveNode', nodeId: 3, context: null },
    })
    // Move the type after the data.
    const reordered = Uint8Array.from([...change.subarray(2), ...change.subarray(0, 2)])
    expect(decodeEntry(reordered)).toEqual(decodeEntry(change))
  })
})
