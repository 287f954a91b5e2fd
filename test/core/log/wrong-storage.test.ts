import { MemStorage, StorageError } from 'quorate'
import { describe, expect, test } from 'vitest'
import { RaftLog } from '../../../src/core/log/raft-log.ts'
import { entriesOf, entry, snapshotAt, termsOf } from '../../support/entries.ts'
import { storage } from './example.ts'

describe('a storage that goes wrong while it is used', () => {
  /** A log whose storage answers one question with what `lie` makes of the truth, once it is told to. */
  function logOn<K extends 'firstIndex' | 'lastIndex' | 'term' | 'snapshot' | 'entries'>(
    method: K,
    lie: (truth: ReturnType<MemStorage[K]>) => unknown,
  ) {
    const stored = storage()
    const ask = stored[method].bind(stored) as (...args: never[]) => ReturnType<MemStorage[K]>
    let lies = false
    const wrong = { [method]: (...args: never[]) => (lies ? lie(ask(...args)) : ask(...args)) }
    const raftLog = new RaftLog(Object.assign(stored, wrong), Infinity)
    lies = true
    return raftLog
  }

  test('is not believed another term of its last entry than the one that was written', () => {
    expect(() => logOn('term', () => 1).lastTerm).toThrow(/term\(6\) with 1 .* but 2 was written/)
    expect(() => logOn('term', () => 3).lastTerm).toThrow(StorageError)
  })

  test('is not believed a term beyond that of a later entry', () => {
    expect(() => logOn('term', () => 3).term(4)).toThrow(/term\(4\) with 3 .* of term 2 at most/)
    const cut = logOn('term', () => 3)
    cut.append([entry(5, 2)])
    expect(() => cut.term(4)).toThrow(/of term 2 at most/)
  })

  test('is looked at again where something else was written behind it', () => {
    const stored = storage()
    const raftLog = new RaftLog(stored, Infinity)
    raftLog.append([entry(5, 3)])
    expect(raftLog.term(4)).toBe(1)
    stored.append({ hardState: null, entries: [entry(5, 2)], snapshot: null, mustSync: true })
    raftLog.unstable.stableTo({ index: 5, term: 3 })
    expect(() => raftLog.lastTerm).toThrow(/with 2 .* but 3 was written/)
  })

  test('is known by the snapshot that replaces it', () => {
    const raftLog = logOn('term', () => 1)
    raftLog.restore(snapshotAt(20, 4))
    expect(raftLog.unstable.stableTerm).toBe(4)
    expect(raftLog.term(20)).toBe(4)
  })

  test('must answer entries of the terms that it says they have', () => {
    const stored = storage()
    const raftLog = new RaftLog(stored, Infinity)
    stored.entries = () => entriesOf([1, 1], 4)
    expect(() => raftLog.slice(4, 6, Infinity)).toThrow(/their terms are not what term\(\) answers/)
  })

  test('must not answer entries that fall behind the term of the one before them', () => {
    const stored = storage()
    const raftLog = new RaftLog(stored, Infinity)
    stored.entries = () => entriesOf([1, 2], 6)
    raftLog.append(entriesOf([2, 2], 7))
    raftLog.unstable.stableTo({ index: 7, term: 2 })
    stored.append({ hardState: null, entries: entriesOf([2, 2], 7), snapshot: null, mustSync: true })
    expect(() => raftLog.slice(6, 8, Infinity)).toThrow(/their terms are not/)
  })

  test('is refused at the start if its last entry is of another term than it says', () => {
    const stored = Object.assign(storage(), { term: () => 3 })
    expect(() => new RaftLog(stored, Infinity)).toThrow(/term\(6\) with 3 .* but its last entry is of 2/)
  })

  test('must not begin beyond its end', () => {
    const raftLog = logOn('firstIndex', (first) => first + 4)
    expect(() => raftLog.firstIndex).toThrow(/firstIndex\(\) with 8 .* from 4 to 6/)
    raftLog.append([entry(7, 3)])
    expect(raftLog.firstIndex).toBe(8)
  })

  test('must not begin again before where it began already', () => {
    const raftLog = logOn('firstIndex', (first) => first - 1)
    expect(() => raftLog.firstIndex).toThrow(/firstIndex\(\) with 3 .* from 4 to 6/)
  })

  test('must not answer with a snapshot of another term than its entry', () => {
    const raftLog = logOn('snapshot', () => snapshotAt(5, 1))
    raftLog.commitTo(6)
    expect(() => raftLog.snapshot()).toThrow(
      /of index 5 and term 1, with 6 committed, and that entry of term 2/,
    )
  })

  test.each([
    [5, /lastIndex\(\) with 5 .* written up to 6/],
    [7, /lastIndex\(\) with 7 .* written up to 6/],
  ])('must end where it was written to, and not at %d', (end, message) => {
    expect(() => logOn('lastIndex', () => end).lastIndex).toThrow(message)
  })

  test('must know the terms of what its log holds', () => {
    expect(() => logOn('term', () => 'unavailable').term(5)).toThrow(/term\(5\) with "unavailable"/)
    expect(() => logOn('term', () => 'compacted').lastTerm).toThrow(
      /term\(6\) with "compacted" .* but 2 was written/,
    )
  })

  test('may have compacted an entry since it said where its log begins', () => {
    expect(logOn('term', () => 'compacted').term(5)).toBe('compacted')
  })

  test('need not know the term of the entry before the first', () => {
    const stored = storage()
    const ask = stored.term.bind(stored)
    stored.term = (index) => (index === 3 ? 'compacted' : ask(index))
    expect(termsOf(new RaftLog(stored, Infinity).slice(4, 6, Infinity) as never)).toEqual([1, 2])
  })

  test('is asked for a term itself, but not for that of an entry before its log', () => {
    const raftLog = logOn('term', () => 1)
    expect(raftLog.storedTerm(3)).toBe(1)
    expect(raftLog.storedTerm(2)).toBe('compacted')
  })

  test.each([
    ['entries', 'its last entry is of unavailable', { entries: () => 'unavailable' as const }],
    ['its term', 'term(6) with "unavailable"', { term: () => 'unavailable' as const }],
  ])('is refused at the start if it does not know %s', (_, message, wrong) => {
    expect(() => new RaftLog(Object.assign(storage(), wrong), Infinity)).toThrow(message)
  })

  test('is refused at the start if its only entry is of another term than it says', () => {
    const stored = new MemStorage()
    stored.append({ hardState: null, entries: [entry(1, 2)], snapshot: null, mustSync: true })
    const wrong = Object.assign(stored, { term: () => 3 })
    expect(() => new RaftLog(wrong, Infinity)).toThrow(/term\(1\) with 3 .* but its last entry is of 2/)
  })

  test('must not answer with a snapshot of what is not committed, or of nothing', () => {
    expect(() => logOn('snapshot', () => snapshotAt(6, 2)).snapshot()).toThrow(
      /of index 6 and term 2, with 3 committed/,
    )
    expect(() => logOn('snapshot', () => snapshotAt(0, 0)).snapshot()).toThrow(/of index 0/)
  })

  test('may answer with a snapshot from before its log, where there is no entry to compare it with', () => {
    const old = snapshotAt(2, 1)
    expect(logOn('snapshot', () => old).snapshot()).toBe(old)
  })
})
