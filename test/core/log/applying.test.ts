import { StorageError } from 'quorate'
import { describe, expect, test } from 'vitest'
import { RaftLog } from '../../../src/core/log/raft-log.ts'
import { entriesOf, entry, snapshotAt, termsOf } from '../../support/entries.ts'
import { log, storage } from './example.ts'

describe('applying', () => {
  test('hands out what is committed, and what is not durable only if that is allowed', () => {
    const raftLog = log()
    raftLog.commitTo(8)

    expect(termsOf(raftLog.nextCommitted(true))).toEqual([1, 2, 2, 3, 3])
    expect(termsOf(raftLog.nextCommitted(false))).toEqual([1, 2, 2])
    raftLog.unstable.stableTo({ term: 3, index: 7 })
  })

  test('hands nothing out twice', () => {
    const raftLog = log()
    raftLog.commitTo(6)
    raftLog.acceptApplying(6, 30, true)

    expect(raftLog.hasNextCommitted(true)).toBe(false)
    expect(raftLog.applied).toBe(3)
    raftLog.appliedTo(6, 30)
    expect(raftLog.applied).toBe(6)
    expect(raftLog.nextCommitted(true)).toEqual([])
  })

  test('stops at the limit on what is under way, and goes on when some of it is applied', () => {
    const raftLog = log(20)
    raftLog.commitTo(8)
    const first = raftLog.nextCommitted(true)
    expect(first.map(({ index }) => index)).toEqual([4, 5].slice(0, first.length))
    raftLog.acceptApplying(first.at(-1)!.index, 20, true)

    expect(raftLog.hasNextCommitted(true)).toBe(false)
    raftLog.appliedTo(first.at(-1)!.index, 20)
    expect(raftLog.hasNextCommitted(true)).toBe(true)
  })

  test('waits as long as anything had to be held back, even if the limit is not reached', () => {
    const raftLog = log(1000)
    raftLog.commitTo(8)
    raftLog.acceptApplying(6, 500, true)
    expect(raftLog.hasNextCommitted(true)).toBe(false)

    raftLog.appliedTo(5, 100)
    expect(raftLog.hasNextCommitted(true)).toBe(true)
    expect(raftLog.nextCommitted(true)[0]?.index).toBe(7)
  })

  test('waits until enough of what is under way is applied', () => {
    const raftLog = log(20)
    raftLog.commitTo(8)
    raftLog.acceptApplying(5, 30, true)
    raftLog.appliedTo(4, 5)
    expect(raftLog.hasNextCommitted(true)).toBe(false)
    raftLog.appliedTo(4, 5)
    expect(raftLog.hasNextCommitted(true)).toBe(false)
    raftLog.appliedTo(5, 20)
    expect(raftLog.hasNextCommitted(true)).toBe(true)
  })

  test('hands out no more than what the limit leaves', () => {
    const raftLog = log(40)
    raftLog.commitTo(8)
    raftLog.acceptApplying(5, 25, true)
    raftLog.appliedTo(4, 5)

    expect(raftLog.nextCommitted(true).map(({ index }) => index)).toEqual([6, 7])
  })

  test.each([
    [19, true],
    [20, false],
  ])(
    'goes on below the limit, of 20, with what is committed later: with %d under way, %s',
    (size, goesOn) => {
      const raftLog = log(20)
      raftLog.commitTo(6)
      raftLog.acceptApplying(6, size, true)
      raftLog.commitTo(8)

      expect(raftLog.hasNextCommitted(true)).toBe(goesOn)
    },
  )

  test('waits for a snapshot that is not installed: which comes first would not be clear', () => {
    const raftLog = log()
    raftLog.commitTo(5)
    raftLog.restore(snapshotAt(20, 4))

    expect(raftLog.hasNextCommitted(true)).toBe(false)
    expect(raftLog.nextCommitted(true)).toEqual([])
  })

  test('stays within what is committed', () => {
    const raftLog = log()
    raftLog.acceptApplying(3, 0, true)
    raftLog.appliedTo(3, 0)
    expect(raftLog.applied).toBe(3)

    expect(() => log().acceptApplying(2, 0, true)).toThrow(/applying <= committed/)
    expect(() => log().acceptApplying(4, 0, true)).toThrow(/applying <= committed/)
    expect(() => log().appliedTo(4, 0)).toThrow(/applied 3 <= 4 <= committed 3/)
    expect(() => log().appliedTo(2, 0)).toThrow(/applied 3 <= 2 <= committed 3/)
  })

  test('fails if storage has dropped what is to be applied', () => {
    const stored = storage()
    const raftLog = new RaftLog(stored, Infinity)
    raftLog.commitTo(6)
    stored.append({
      hardState: { term: 2, vote: null, commit: 6 },
      entries: [],
      snapshot: null,
      mustSync: true,
    })
    stored.createSnapshot(5, snapshotAt(5, 2).confState, new Uint8Array())
    stored.compact(5)

    expect(() => raftLog.nextCommitted(true)).toThrow(StorageError)
  })
})

describe('membership changes that are committed and not applied', () => {
  const change = { version: 1, type: 'AddNode', nodeId: 4, context: null } as const

  test.each([1, Infinity])('are found, on whatever page of the log they are (of %d bytes)', (size) => {
    const raftLog = log(size)
    raftLog.append([{ type: 'EntryConfChange', term: 3, index: 9, change }])
    raftLog.commitTo(8)
    expect(raftLog.hasUnappliedConfChange()).toBe(false)

    raftLog.commitTo(9)
    expect(raftLog.hasUnappliedConfChange()).toBe(true)
  })

  test('are none once they are applied', () => {
    const raftLog = log()
    raftLog.append([{ type: 'EntryConfChangeV2', term: 3, index: 9, change: null }])
    raftLog.commitTo(9)
    raftLog.appliedTo(9, 0)

    expect(raftLog.hasUnappliedConfChange()).toBe(false)
  })

  test('cannot be looked for where storage has compacted what is not applied', () => {
    const stored = storage()
    const raftLog = new RaftLog(stored, Infinity)
    raftLog.commitTo(6)
    stored.entries = () => 'compacted'
    expect(() => raftLog.hasUnappliedConfChange()).toThrow(
      /entries\(4, 7\) with "compacted" .* not applied yet/,
    )
  })
})

describe('where writes and applies go their own ways, a membership change', () => {
  /** Entry 9 is a change, 10 a command, and all of it is written; what is committed is not durably so. */
  function written() {
    const stored = storage()
    const raftLog = new RaftLog(stored, Infinity)
    const change = { type: 'EntryConfChangeV2', term: 3, index: 9, change: null } as const
    const entries = [...entriesOf([3, 3], 7), change, entry(10, 3)]
    raftLog.append(entries)
    stored.append({ hardState: null, entries, snapshot: null, mustSync: true })
    raftLog.unstable.stableTo({ index: 10, term: 3 })
    return raftLog
  }

  function next(raftLog: RaftLog) {
    return raftLog.nextCommitted(false).map(({ index }) => index)
  }

  test('waits until it is durable that it is committed; what comes before it does not', () => {
    const raftLog = written()
    raftLog.commitTo(10)
    expect(raftLog.barrier).toBeNull()
    expect(next(raftLog)).toEqual([4, 5, 6, 7, 8])
    expect(raftLog.barrier).toBe(9)
    raftLog.acceptApplying(8, 0, false)
    raftLog.appliedTo(8, 0)

    raftLog.durableTo(8)
    expect([raftLog.barrier, raftLog.hasNextCommitted(false)]).toEqual([9, false])
    raftLog.durableTo(9)
    raftLog.durableTo(8)
    expect(raftLog.barrier).toBeNull()
    expect(next(raftLog)).toEqual([9, 10])
  })

  test('waits where it is the first that is handed out', () => {
    const raftLog = written()
    raftLog.commitTo(8)
    raftLog.acceptApplying(8, 0, false)
    raftLog.appliedTo(8, 0)
    raftLog.commitTo(9)

    expect(next(raftLog)).toEqual([])
    expect(raftLog.barrier).toBe(9)
  })

  test('waits no longer when a snapshot replaces the log', () => {
    const raftLog = written()
    raftLog.commitTo(10)
    raftLog.nextCommitted(false)
    raftLog.restore(snapshotAt(20, 4))

    expect(raftLog.barrier).toBeNull()
  })
})
