/**
 * What is specific to `MemStorage`. The storage suite checks the contract, in test/testing/suites.test.ts.
 */

import { MemStorage, type Snapshot, UsageError } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { bytes, confState, entriesOf, entry, snapshotAt } from '../support/entries.ts'
import { countRetained } from '../support/gc.ts'
import { contents, filled, write } from '../support/mem-storage.ts'

describe('bootstrap', () => {
  test('stores the configuration as a snapshot at index 1', () => {
    const storage = MemStorage.bootstrap({ voters: [1, 2, 3], learners: [4] })

    expect([storage.firstIndex(), storage.lastIndex(), storage.term(1)]).toEqual([2, 1, 1])
    expect(storage.confState()).toEqual({ confState: confState({ learners: [4] }), index: 1 })
    expect(storage.hardState()).toBeNull()
  })

  test('copies the member lists', () => {
    const voters = [1, 2]
    const storage = MemStorage.bootstrap({ voters })
    voters.push(3)
    expect(storage.confState().confState.voters).toEqual([1, 2])
  })
})

describe('createSnapshot', () => {
  test('stores a plain copy of the data, as does append', () => {
    const storage = filled()
    const scratch = Buffer.from('a')
    storage.createSnapshot(5, confState(), scratch)
    scratch.fill('b')
    expect(storage.snapshot()).toHaveProperty('data', bytes('a'))

    write(storage, { snapshot: { ...snapshotAt(9, 9), data: scratch } })
    scratch.fill('c')
    expect(storage.snapshot()).toHaveProperty('data', bytes('b'))
  })

  test.each([
    ['an index beyond the log', 8, {}, 'ERR_UNAVAILABLE', /Index 8/],
    ['a stale index', 3, {}, 'ERR_SNAPSHOT_OUT_OF_DATE', /beyond index 3/],
    ['a NaN index', NaN, {}, 'ERR_INVALID_ARGUMENT', /`index`.* got NaN/],
    ['a fractional index', 4.5, {}, 'ERR_INVALID_ARGUMENT', /`index`.* got 4.5/],
    ['a string index', '5', {}, 'ERR_INVALID_ARGUMENT', /got "5" \(string\)/],
    [
      'an invalid configuration',
      5,
      { confState: confState({ voters: [0] }) },
      'ERR_INVALID_ARGUMENT',
      /voters/,
    ],
    [
      'a configuration without voters',
      5,
      { confState: confState({ voters: [] }) },
      'ERR_INVALID_ARGUMENT',
      /there is no voter/,
    ],
    ['data that is not a Uint8Array', 5, { data: 'text' }, 'ERR_INVALID_ARGUMENT', /data/],
  ])('rejects %s', (_, index, overrides, code, message) => {
    const storage = filled()
    const before = contents(storage)
    const { confState: config, data } = { confState: confState(), data: bytes(''), ...overrides } as Snapshot
    const act = (): unknown => storage.createSnapshot(index as number, config, data)

    expect(act).toThrow(UsageError)
    expect(act).toThrow(expect.objectContaining({ code }))
    expect(act).toThrow(message)
    expect(contents(storage)).toEqual(before)
  })
})

describe('saveConfState', () => {
  const later = confState({ voters: [1, 2, 3, 4] })

  test.each([
    ['an index beyond the log', later, 8, 'ERR_UNAVAILABLE', /Index 8 is not in the log, which ends at 7/],
    ['a fractional index', later, 1.5, 'ERR_INVALID_ARGUMENT', /the index is not a safe integer/],
    [
      'an invalid configuration',
      { voters: [0] },
      6,
      'ERR_INVALID_ARGUMENT',
      /voters contains an invalid node ID/,
    ],
  ])('rejects %s', (_, config, index, code, message) => {
    const storage = filled()
    const before = storage.confState()
    const act = (): void => storage.saveConfState(config as never, index)
    expect(act).toThrow(expect.objectContaining({ code }))
    expect(act).toThrow(message)
    expect(storage.confState()).toEqual(before)
  })
})

describe('argument validation', () => {
  const invalidArgument = { code: 'ERR_INVALID_ARGUMENT' }

  test.each([undefined, null, NaN, -1, '9', {}])('rejects a maxSize of %o', (maxSize) => {
    expect(() => filled().entries(4, 5, maxSize as never)).toThrow(expect.objectContaining(invalidArgument))
  })

  test('rejects a term that decreases across batches or after a snapshot', () => {
    const storage = filled()
    const before = contents(storage)
    expect(() => write(storage, { entries: [entry(8, 1)] })).toThrow(expect.objectContaining(invalidArgument))
    expect(() => write(storage, { entries: [entry(6, 1)] })).not.toThrow()
    expect(() => write(storage, { entries: entriesOf([2, 2], 6) })).not.toThrow()
    expect(() => write(storage, { snapshot: snapshotAt(9, 3), entries: [entry(10, 2)] })).toThrow(
      expect.objectContaining(invalidArgument),
    )
    // The first uncompacted entry is the one to compare, not the first of the batch.
    const later = new MemStorage()
    write(later, { snapshot: snapshotAt(10, 2) })
    expect(() => write(later, { entries: entriesOf([1, 1, 1], 9) })).toThrow(
      expect.objectContaining(invalidArgument),
    )
    expect(() => write(later, { entries: entriesOf([1, 1, 2], 9) })).not.toThrow()
    expect(contents(storage)).toEqual(before)
  })

  test('rejects an index that is not an integer', () => {
    const storage = filled()
    for (const index of [NaN, 1.5, '4', undefined, Symbol('x')] as never[]) {
      expect(() => storage.term(index)).toThrow(expect.objectContaining(invalidArgument))
      expect(() => storage.entries(index, 6, Infinity)).toThrow(expect.objectContaining(invalidArgument))
      expect(() => storage.entries(4, index, Infinity)).toThrow(expect.objectContaining(invalidArgument))
    }
  })
})

describe('compact', () => {
  test('releases compacted and truncated entries to the garbage collector', async () => {
    const storage = new MemStorage()
    const dropped = [1, 2, 3].map((index) => {
      const data = new Uint8Array(1000)
      write(storage, { entries: [{ type: 'EntryNormal', term: 1, index, data }] })
      return new WeakRef(data)
    })
    write(storage, { entries: [entry(2, 2)] })
    storage.createSnapshot(1, confState(), bytes(''))
    storage.compact(1)

    expect(await countRetained(dropped)).toBe(0)
    expect(storage.lastIndex()).toBe(2)
  })

  test.each([
    ['an index beyond the snapshot', 7, 'ERR_INVALID_ARGUMENT', /at most the snapshot index, 6, got 7/],
    ['an index beyond the log', 9, 'ERR_UNAVAILABLE', /Index 9 is not in the log, which ends at 7/],
    ['NaN', NaN, 'ERR_INVALID_ARGUMENT', /got NaN/],
    ['a fractional index', 4.5, 'ERR_INVALID_ARGUMENT', /got 4.5/],
  ])('rejects %s', (_, index, code, message) => {
    const storage = filled()
    storage.createSnapshot(6, confState(), bytes(''))
    const before = contents(storage)
    const act = (): void => storage.compact(index)

    expect(act).toThrow(UsageError)
    expect(act).toThrow(expect.objectContaining({ code }))
    expect(act).toThrow(message)
    expect(contents(storage)).toEqual(before)
  })
})

// 40,000 is more than twice the capacity that the entry list retains.
test('stays consistent when compacted after each of 40,000 entries', () => {
  const storage = new MemStorage()
  for (let index = 1; index <= 40_000; index++) {
    const term = Math.ceil(index / 1000)
    const batch = { entries: [entry(index, term, null)], snapshot: null, mustSync: true }
    storage.append({ ...batch, hardState: { term, vote: null, commit: index } })
    if (index <= 10) continue
    storage.createSnapshot(index - 5, confState(), bytes(''))
    storage.compact(index - 9)
    if (index % 4000 !== 0) continue
    expect([storage.firstIndex(), storage.lastIndex()]).toEqual([index - 8, index])
    expect(storage.entries(index - 8, index + 1, Infinity)).toHaveLength(9)
    expect(storage.term(index - 9)).toBe(Math.ceil((index - 9) / 1000))
  }
})
