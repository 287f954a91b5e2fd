import { type Entry, entrySize, payloadSize } from 'quorate'
import { describe, expect, test } from 'vitest'
import * as unchecked from '../../src/core/entry-size.ts'
import { bytes, entry } from '../support/entries.ts'

const refused = { code: 'ERR_INVALID_ARGUMENT', name: 'UsageError' }
const change = { type: 'AddNode', nodeId: 4, context: bytes('address') } as const

describe('the sizes for others', () => {
  test.each<Entry>([
    entry(1, 1, 'command'),
    entry(2 ** 53 - 2, 2 ** 53 - 1, null),
    { type: 'EntryConfChange', term: 1, index: 1, change: { version: 1, ...change } },
    { type: 'EntryConfChangeV2', term: 1, index: 1, change: null },
    {
      type: 'EntryConfChangeV2',
      term: 1,
      index: 300,
      change: { version: 2, transition: 'explicit', changes: [change], context: null },
    },
  ])('are those that the core counts: %o', (one) => {
    expect(entrySize(one)).toBe(unchecked.entrySize(one))
    expect(payloadSize(one)).toBe(unchecked.payloadSize(one))
  })

  // Broken: an index of Infinity was counted for ever.
  test.each([
    null,
    undefined,
    {},
    { ...entry(1, 1), index: Infinity },
    { ...entry(1, 1), term: NaN },
    { ...entry(1, 1), data: {} },
    { type: 'EntryConfChange', term: 1, index: 1, change: {} },
  ])('are refused to what is no entry: %o', (one) => {
    const error = { ...refused, value: one }
    expect(() => entrySize(one as Entry)).toThrow(expect.objectContaining(error))
    if (one === null || one === undefined || !('data' in one))
      expect(() => payloadSize(one as Entry)).toThrow(expect.objectContaining(error))
  })

  test('are refused with the reason', () => {
    expect(() => entrySize({ ...entry(1, 1), data: {} } as never)).toThrow(/its data is no Uint8Array/)
    expect(() => entrySize({ ...entry(1, 1), index: Infinity })).toThrow(/is of index Infinity/)
  })

  test('of a proposal are counted without index and term, which it has not got yet', () => {
    expect(payloadSize({ type: 'EntryNormal', data: bytes('four') })).toBe(4)
  })

  test('are refused to what cannot be read', () => {
    const cause = new Error('not to be read')
    const get = (): never => {
      throw cause
    }
    const unreadable = new Proxy({}, { get }) as Entry
    expect(() => entrySize(unreadable)).toThrow(expect.objectContaining({ ...refused, cause }))
    expect(() => payloadSize(unreadable)).toThrow(expect.objectContaining({ ...refused, cause }))
  })
})
