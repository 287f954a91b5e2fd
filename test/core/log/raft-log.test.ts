import { MemStorage, StorageError } from 'quorate'
import { describe, expect, test } from 'vitest'
import { RaftLog } from '../../../src/core/log/raft-log.ts'
import { entriesOf, entry, snapshotAt, termsOf } from '../../support/entries.ts'
import { log, storage } from './example.ts'

describe('a new log', () => {
  test('begins behind the snapshot, with nothing committed beyond it', () => {
    const fresh = new RaftLog(storage(), Infinity)

    expect(fresh.firstIndex).toBe(4)
    expect(fresh.lastIndex).toBe(6)
    expect(fresh.lastTerm).toBe(2)
    expect([fresh.applied, fresh.applying, fresh.committed]).toEqual([3, 3, 3])
    expect(fresh.unstable.offset).toBe(7)
  })

  test('is refused where storage ends before it begins', () => {
    const wrong = Object.assign(storage(), { lastIndex: () => 2 })
    expect(() => new RaftLog(wrong, Infinity)).toThrow(/lastIndex\(\) with 2 .* its log begins at 4/)
  })
})

describe('the term of an entry', () => {
  test.each([
    ['below the one before the first is compacted', 2, 'compacted'],
    ['before the first is that of the snapshot', 3, 1],
    ['that is durable', 5, 2],
    ['that is not durable yet', 8, 3],
    ['beyond the end is unavailable', 9, 'unavailable'],
  ])('%s', (_, index, term) => {
    expect(log().term(index)).toBe(term)
  })

  test('is that of what replaces it, before storage knows', () => {
    const raftLog = log()
    raftLog.append([entry(5, 4)])

    expect(raftLog.term(5)).toBe(4)
    expect(raftLog.term(6)).toBe('unavailable')
    expect(raftLog.lastIndex).toBe(5)
    expect(raftLog.storedTerm(6)).toBe(2)
  })

  test('must be known to storage for its last entry', () => {
    const forgetful = Object.assign(storage(), { term: () => 'unavailable' as const })
    expect(() => new RaftLog(forgetful, Infinity).lastTerm).toThrow(StorageError)
  })
})

describe('reading entries', () => {
  test('from storage, from the unstable tail, and across both', () => {
    expect(termsOf(log().slice(4, 6, Infinity) as never)).toEqual([1, 2])
    expect(termsOf(log().slice(7, 9, Infinity) as never)).toEqual([3, 3])
    expect(termsOf(log().slice(5, 8, Infinity) as never)).toEqual([2, 2, 3])
    expect(log().slice(5, 5, Infinity)).toEqual([])
  })

  test('stops at the limit in bytes, but never before the first entry', () => {
    expect(log().slice(4, 9, 0)).toHaveLength(1)
    expect(log().slice(7, 9, 0)).toHaveLength(1)
    expect(log().slice(6, 9, 25)).toHaveLength(2)
  })

  test('does not continue in the unstable tail when storage has reached the limit', () => {
    expect(termsOf(log().slice(4, 9, 12) as never)).toEqual([1])
  })

  test('leaves no gap if storage answers less than it could', () => {
    const sparing = storage()
    const raftLog = new RaftLog(sparing, Infinity)
    sparing.entries = (lo: number) => [entry(lo, 1)]
    raftLog.append(entriesOf([3, 3], 7))
    expect(raftLog.slice(4, 9, Infinity)).toEqual([entry(4, 1)])
  })

  test('that are compacted or beyond the end', () => {
    expect(log().slice(3, 5, Infinity)).toBe('compacted')
    expect(log().entriesFrom(2, Infinity)).toBe('compacted')
    expect(log().entriesFrom(8, Infinity)).toEqual([entry(8, 3)])
    expect(log().entriesFrom(9, Infinity)).toEqual([])
    expect(log().entriesFrom(12, Infinity)).toEqual([])
    expect(() => log().slice(5, 10, Infinity)).toThrow(/lies in the log/)
    expect(() => log().slice(6, 5, Infinity)).toThrow(/lies in the log/)
  })

  test('that storage has compacted between two questions is an ordinary answer', () => {
    const racing = storage()
    const raftLog = new RaftLog(racing, Infinity)
    racing.entries = () => 'compacted'
    expect(raftLog.slice(4, 6, Infinity)).toBe('compacted')
  })

  test('that storage lacks within its log is a broken storage', () => {
    const lacking = storage()
    const raftLog = new RaftLog(lacking, Infinity)
    lacking.entries = () => 'unavailable'
    expect(() => raftLog.slice(4, 6, Infinity)).toThrow(
      /entries\(4, 6\) with "unavailable" .* its log holds them/,
    )
  })
})

describe('where two logs part (§5.3)', () => {
  test.each([
    ['nothing new', [], null],
    ['all of it is there', entriesOf([2, 2, 3], 5), null],
    ['it goes beyond the end', entriesOf([3, 3], 8), 9],
    ['it differs in the middle', entriesOf([2, 4], 5), 6],
    ['it differs at once', entriesOf([4, 4], 4), 4],
  ])('%s', (_, entries, conflict) => {
    expect(log().findConflict(entries)).toBe(conflict)
  })

  test.each([
    ['the entry itself, if its term is not later', 8, 3, { term: 3, index: 8 }],
    ['the end of the last earlier term', 8, 2, { term: 2, index: 6 }],
    ['one before, term by term', 8, 1, { term: 1, index: 4 }],
    ['where the log is compacted the term is not known', 8, 0, { term: 0, index: 2 }],
    ['beyond the end neither', 12, 3, { term: 0, index: 12 }],
    ['at the very beginning', 0, 3, { term: 0, index: 0 }],
  ])('a hint names %s (thesis §3.5)', (_, index, term, hint) => {
    expect(log().findConflictByTerm(index, term)).toEqual(hint)
  })

  test('in an empty log nothing comes before the beginning', () => {
    const empty = new RaftLog(new MemStorage(), Infinity)
    empty.append(entriesOf([5, 5]))
    expect(empty.findConflictByTerm(2, 4)).toEqual({ term: 0, index: 0 })
  })
})

describe('committing (§5.3)', () => {
  test('goes forward only', () => {
    const raftLog = log()
    expect(raftLog.commitTo(5)).toBe(true)
    expect(raftLog.commitTo(5)).toBe(false)
    expect(raftLog.commitTo(4)).toBe(false)
    expect(raftLog.committed).toBe(5)
  })

  test('never goes beyond the log', () => {
    expect(() => log().commitTo(9)).toThrow(/lies in the log/)
  })

  test('forbids to replace what is committed (§5.4)', () => {
    const raftLog = log()
    raftLog.commitTo(5)
    expect(() => raftLog.append([entry(5, 9)])).toThrow(/committed entry 5 stays as it is/)
    raftLog.append([])
    expect(raftLog.lastIndex).toBe(8)
  })
})

describe('a snapshot (§7)', () => {
  test('replaces the whole log, and all up to it is committed', () => {
    const raftLog = log()
    raftLog.restore(snapshotAt(20, 4))

    expect([raftLog.firstIndex, raftLog.lastIndex, raftLog.lastTerm, raftLog.committed]).toEqual([
      21, 20, 4, 20,
    ])
    expect(raftLog.term(20)).toBe(4)
    expect(raftLog.term(8)).toBe('compacted')
    expect(raftLog.slice(5, 7, Infinity)).toBe('compacted')
    expect(raftLog.snapshot()).toMatchObject({ index: 20 })
  })

  test('to send is the pending one, else what storage has', () => {
    expect(log().snapshot()).toMatchObject({ index: 3 })
    expect(new RaftLog(new MemStorage(), Infinity).snapshot()).toBe('temporarily-unavailable')
  })
})
