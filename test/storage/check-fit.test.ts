import type { WriteBatch } from 'quorate'
import { describe, expect, test } from 'vitest'
import {
  checkCompact,
  checkConfState,
  checkOwnSnapshot,
  type Outline,
  withFittingBatch,
} from '../../src/storage/check-fit.ts'
import { bytes, confState, entriesOf, entry, snapshotAt } from '../support/entries.ts'

/** A snapshot at 4, compacted up to 3 of term 1, entries 4 to 7 of terms 1, 2, 2, 5. */
const terms = new Map([
  [3, 1],
  [4, 1],
  [5, 2],
  [6, 2],
  [7, 5],
])
const outline: Outline = {
  snapshot: { index: 4 },
  compacted: { index: 3, term: 1 },
  lastIndex: 7,
  term: (index) => terms.get(index) ?? (index < 3 ? 'compacted' : 'unavailable'),
}

const batch = (parts: Partial<WriteBatch>): WriteBatch => ({
  hardState: null,
  entries: [],
  snapshot: null,
  mustSync: true,
  ...parts,
})

/** The parts of a batch, if it is taken. */
const partsOf = (value: unknown) =>
  withFittingBatch(outline, value as WriteBatch, (_, hardState, entries, snapshot) => ({
    hardState,
    entries,
    snapshot,
  }))

const unreadable = new Proxy({} as never, { get: () => expect.unreachable() })
const withHole: WriteBatch['entries'][number][] = []
withHole.length = 1

describe('a batch to write', () => {
  const whole = {
    hardState: { term: 2, vote: 1, commit: 1 },
    entries: [entry(6, 1), entry(7, 2)],
    snapshot: snapshotAt(5, 1),
  }

  test('is answered in its parts, without what does not get written', () => {
    expect(partsOf({ ...whole, mustSync: true, messages: [] })).toEqual(whole)
  })

  test('is read once: what it says the second time does not count', () => {
    let reads = 0
    const given = {
      hardState: null,
      snapshot: null,
      get entries() {
        return reads++ === 0 ? [entry(1, 1)] : ['not', 'these']
      },
    }
    expect(partsOf(given).entries).toEqual([entry(1, 1)])
    expect(reads).toBe(1)
  })

  test.each<[string, unknown, RegExp]>([
    ['is no object', null, /no object/],
    ['has no list of entries', { ...whole, entries: {} }, /entries is no array/],
    ['leaves out the hard state, which would be null', { ...whole, hardState: undefined }, /hard state/],
    ['votes for nobody there can be', { ...whole, hardState: { term: 1, vote: 0, commit: 0 } }, /vote/],
    [
      'has a snapshot of two halves that do not fit',
      { ...whole, snapshot: { ...whole.snapshot, confState: confState({ autoLeave: true }) } },
      /autoLeave/,
    ],
    [
      'has an entry of no term',
      { ...whole, entries: [entry(6, 0)] },
      /entries\[0\] is of index 6 .* term 0 .* term 1 or later/,
    ],
    [
      'has terms that fall',
      { ...whole, entries: [entry(6, 2), entry(7, 1)] },
      /entries\[1\] is of index 7 .* term 1 .* term 2 or later/,
    ],
    [
      'has an entry of the last index there is',
      { ...whole, entries: [entry(2 ** 53 - 1, 2)] },
      /not of an index below the largest safe integer/,
    ],
    ['has a hole', { ...whole, entries: withHole }, /entries\[0\] is undefined/],
    ['cannot be read', unreadable, /cannot be read/],
  ])('that %s is refused', (_, given, says) => {
    const act = (): unknown => partsOf(given)
    expect(act).toThrow(
      expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT', name: 'UsageError', value: given }),
    )
    expect(act).toThrow(says)
  })
})

describe('a batch fits', () => {
  test.each<[string, Partial<WriteBatch>]>([
    ['with nothing in it', {}],
    ['behind the end', { entries: entriesOf([5, 6], 8) }],
    ['over the tail, in the same or a later term', { entries: entriesOf([2, 3], 6) }],
    ['over all that is stored, and what is compacted', { entries: entriesOf([1, 1, 1], 2) }],
    ['with a snapshot that is newer', { snapshot: snapshotAt(5, 2) }],
    [
      'with entries behind its snapshot, wherever the log ended',
      { snapshot: snapshotAt(20, 9), entries: [entry(21, 9)] },
    ],
  ])('%s', (_, parts) => {
    expect(partsOf(batch(parts))).toMatchObject(parts)
  })
})

describe('a batch is refused', () => {
  test.each<[string, Partial<WriteBatch>, string, RegExp]>([
    [
      'that leaves a gap behind the end',
      { entries: [entry(9, 5)] },
      'ERR_INVALID_ARGUMENT',
      /`entries\[0\].index` to be at most 8, got 9/,
    ],
    [
      'that leaves a gap behind its snapshot',
      { snapshot: snapshotAt(9, 5), entries: [entry(11, 5)] },
      'ERR_INVALID_ARGUMENT',
      /to be at most 10, got 11/,
    ],
    [
      'that has a gap within',
      { entries: [entry(8, 5), entry(10, 5)] },
      'ERR_INVALID_ARGUMENT',
      /entries\[1\] is of index 10 .* not of index 9/,
    ],
    [
      'whose term falls below the entry before',
      { entries: [entry(8, 4)] },
      'ERR_INVALID_ARGUMENT',
      /at least 5, got 4/,
    ],
    [
      'whose term falls below its snapshot',
      { snapshot: snapshotAt(9, 6), entries: [entry(10, 5)] },
      'ERR_INVALID_ARGUMENT',
      /at least 6, got 5/,
    ],
    [
      'whose snapshot is the stored one',
      { snapshot: snapshotAt(4, 1) },
      'ERR_SNAPSHOT_OUT_OF_DATE',
      /beyond index 4, got one at 4/,
    ],
  ])('%s', (_, parts, code, says) => {
    const act = (): unknown => partsOf(batch(parts))
    expect(act).toThrow(expect.objectContaining({ code }))
    expect(act).toThrow(says)
  })
})

test('an own snapshot gets the term of its entry', () => {
  expect(checkOwnSnapshot(outline, 5, confState(), bytes(''))).toBe(2)
  expect(() => checkOwnSnapshot(outline, 4, confState(), bytes(''))).toThrow(/beyond index 4/)
  expect(() => checkOwnSnapshot(outline, 8, confState(), bytes(''))).toThrow(/a log that ends at 7/)
})

// Broken: a follower that was sent it elected itself as soon as it had applied the next change of the membership.
test('an own snapshot of a group without voters is refused: its entry was committed by some', () => {
  const nobody = confState({ voters: [] })
  expect(() => checkOwnSnapshot(outline, 5, nobody, bytes(''))).toThrow(/there is no voter/)
})

test('a membership is stored as of an entry that is there', () => {
  expect(() => checkConfState(outline, confState(), 7)).not.toThrow()
  expect(() => checkConfState(outline, confState(), 8)).toThrow(
    expect.objectContaining({ code: 'ERR_UNAVAILABLE', value: 8 }),
  )
  expect(() => checkConfState(outline, confState({ voters: [0] }), 7)).toThrow(/voters/)
})

test('the log is compacted once, and not beyond the snapshot that stands in for it', () => {
  expect(checkCompact(outline, 4)).toBe(1)
  expect(() => checkCompact(outline, 3)).toThrow(expect.objectContaining({ code: 'ERR_COMPACTED', value: 3 }))
  expect(() => checkCompact(outline, 5)).toThrow(/at most that of the snapshot, 4, got 5/)
  expect(() => checkCompact(outline, 8)).toThrow(
    expect.objectContaining({ code: 'ERR_UNAVAILABLE', value: 8 }),
  )
  expect(() => checkCompact(outline, -1)).toThrow(/safe integer >= 0/)
})
