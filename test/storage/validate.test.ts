import type { WriteBatch } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { checkBatch, type LogBounds } from '../../src/storage/validate.ts'
import { confState, entriesOf, entry, snapshotAt } from '../support/entries.ts'

// A log with a snapshot at index 4, compacted to index 3. This maps its indexes to terms.
const terms = new Map([
  [3, 1],
  [4, 1],
  [5, 2],
  [6, 2],
  [7, 5],
])
const log: LogBounds = {
  snapshot: { index: 4 },
  compacted: { index: 3, term: 1 },
  lastIndex: 7,
  term: (index) => terms.get(index) ?? (index < 3 ? 'compacted' : 'unavailable'),
}

const batch = (overrides: Partial<WriteBatch>): WriteBatch => ({
  hardState: null,
  entries: [],
  snapshot: null,
  mustSync: true,
  ...overrides,
})

describe('checkBatch: structure', () => {
  const valid = {
    hardState: { term: 2, vote: 1, commit: 1 },
    entries: [entry(6, 1), entry(7, 2)],
    snapshot: snapshotAt(5, 1),
  }

  test('ignores the other fields of a Ready', () => {
    const ready = { ...valid, mustSync: true, messages: [] }
    expect(() => checkBatch(log, ready)).not.toThrow()
  })

  test.each<[string, unknown, RegExp]>([
    ['is not an object', null, /not an object/],
    ['has no entries array', { ...valid, entries: {} }, /entries is not an array/],
    ['omits the hard state', { ...valid, hardState: undefined }, /hard state/],
    ['votes for node 0', { ...valid, hardState: { term: 1, vote: 0, commit: 0 } }, /vote/],
    [
      'has a snapshot with an inconsistent configuration',
      { ...valid, snapshot: { ...valid.snapshot, confState: confState({ autoLeave: true }) } },
      /autoLeave/,
    ],
    [
      'has an entry with term 0',
      { ...valid, entries: [entry(6, 0)] },
      /entries\[0\] has index 6 .* term 0 .* term 1 or later/,
    ],
    [
      'has decreasing terms',
      { ...valid, entries: [entry(6, 2), entry(7, 1)] },
      /entries\[1\] has index 7 .* term 1 .* term 2 or later/,
    ],
    [
      'has an entry at index 2^53 - 1',
      { ...valid, entries: [entry(2 ** 53 - 1, 2)] },
      /instead of an index below the largest safe integer/,
    ],
    ['has a sparse entries array', { ...valid, entries: Array(1) }, /entries\[0\] is undefined/],
  ])('rejects a batch that %s', (_, input, message) => {
    const act = (): void => checkBatch(log, input as WriteBatch)
    expect(act).toThrow(
      expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT', name: 'UsageError', value: input }),
    )
    expect(act).toThrow(message)
  })
})

describe('checkBatch: consistency with the log', () => {
  test.each<[string, Partial<WriteBatch>]>([
    ['an empty batch', {}],
    ['entries that extend the log', { entries: entriesOf([5, 6], 8) }],
    ['entries that overwrite the tail', { entries: entriesOf([2, 3], 6) }],
    ['entries that start in the compacted range', { entries: entriesOf([1, 1, 1], 2) }],
    ['a newer snapshot', { snapshot: snapshotAt(5, 2) }],
    [
      'entries that follow a snapshot beyond the log',
      { snapshot: snapshotAt(20, 9), entries: [entry(21, 9)] },
    ],
  ])('accepts %s', (_, overrides) => {
    expect(() => checkBatch(log, batch(overrides))).not.toThrow()
  })

  test.each<[string, Partial<WriteBatch>, string, RegExp]>([
    [
      'a gap after the last index',
      { entries: [entry(9, 5)] },
      'ERR_INVALID_ARGUMENT',
      /`entries\[0\].index` to be at most 8, got 9/,
    ],
    [
      'a gap after the snapshot',
      { snapshot: snapshotAt(9, 5), entries: [entry(11, 5)] },
      'ERR_INVALID_ARGUMENT',
      /to be at most 10, got 11/,
    ],
    [
      'a gap between entries',
      { entries: [entry(8, 5), entry(10, 5)] },
      'ERR_INVALID_ARGUMENT',
      /entries\[1\] has index 10 .* instead of index 9/,
    ],
    [
      'a term below that of the previous entry',
      { entries: [entry(8, 4)] },
      'ERR_INVALID_ARGUMENT',
      /at least 5, got 4/,
    ],
    [
      'a term below that of the snapshot',
      { snapshot: snapshotAt(9, 6), entries: [entry(10, 5)] },
      'ERR_INVALID_ARGUMENT',
      /at least 6, got 5/,
    ],
    [
      'a snapshot at the stored index',
      { snapshot: snapshotAt(4, 1) },
      'ERR_SNAPSHOT_OUT_OF_DATE',
      /beyond index 4, got one at 4/,
    ],
  ])('rejects %s', (_, overrides, code, message) => {
    const act = (): void => checkBatch(log, batch(overrides))
    expect(act).toThrow(expect.objectContaining({ code }))
    expect(act).toThrow(message)
  })
})
