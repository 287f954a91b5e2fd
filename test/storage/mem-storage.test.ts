import { MemStorage, type Snapshot, UsageError } from 'quorate'
import { describe, expect, test } from 'vitest'
import { bytes, confState, entriesOf, entry, snapshotAt, termsOf } from '../support/entries.ts'
import { contents, filled, hardState, write } from '../support/mem-storage.ts'

describe('an empty storage', () => {
  test('holds nothing, and has no snapshot to give', () => {
    expect(contents(new MemStorage())).toEqual({
      first: 1,
      last: 0,
      entries: [],
      before: 0,
      snapshot: 'temporarily-unavailable',
      hardState: null,
      confState: { confState: confState({ voters: [] }), index: 0 },
    })
  })
})

describe('the storage of a first member', () => {
  test('begins with a snapshot of the membership at index 1', () => {
    const storage = MemStorage.bootstrap({ voters: [1, 2, 3], learners: [4] })

    expect([storage.firstIndex(), storage.lastIndex(), storage.term(1)]).toEqual([2, 1, 1])
    expect(storage.confState()).toEqual({ confState: confState({ learners: [4] }), index: 1 })
    expect(storage.hardState()).toBeNull()
  })

  test('does not follow later changes of the lists it was made of', () => {
    const voters = [1, 2]
    const storage = MemStorage.bootstrap({ voters })
    voters.push(3)
    expect(storage.confState().confState.voters).toEqual([1, 2])
  })
})

describe('reading', () => {
  test.each([
    ['is compacted below the one before the first', 2, 'compacted'],
    ['of the one before the first is known', 3, 1],
    ['of a stored entry', 6, 2],
    ['is unavailable beyond the end', 8, 'unavailable'],
  ])('the term %s', (_, index, term) => {
    expect(filled().term(index)).toBe(term)
  })

  test('entries from one index up to another', () => {
    expect(termsOf(filled().entries(5, 7, Infinity) as never)).toEqual([1, 2])
    expect(filled().entries(4, 8, 0)).toHaveLength(1)
    expect(filled().entries(4, 8, 25)).toHaveLength(2)
    expect(filled().entries(3, 8, Infinity)).toBe('compacted')
    expect(filled().entries(4, 9, Infinity)).toBe('unavailable')
  })

  test('answers an array of one`s own', () => {
    const storage = filled()
    ;(storage.entries(4, 8, Infinity) as unknown[]).length = 0
    expect(storage.entries(4, 8, Infinity)).toHaveLength(4)
  })
})

describe('appending', () => {
  test('behind the end adds', () => {
    const storage = filled()
    write(storage, { entries: [entry(8, 3)] })
    expect(termsOf(storage.entries(4, 9, Infinity) as never)).toEqual([1, 1, 2, 2, 3])
  })

  test('in the middle replaces everything from there on, what lies beyond too', () => {
    const storage = filled()
    write(storage, { entries: [entry(5, 3)] })
    expect(storage.lastIndex()).toBe(5)
    expect(storage.term(6)).toBe('unavailable')
    expect(termsOf(storage.entries(4, 6, Infinity) as never)).toEqual([1, 3])
  })

  test('from before what is compacted keeps the part behind it', () => {
    const storage = filled()
    write(storage, { entries: entriesOf([1, 1, 3], 2) })
    expect([storage.firstIndex(), storage.lastIndex(), storage.term(4)]).toEqual([4, 4, 3])
  })

  test('only what is compacted changes nothing', () => {
    const storage = filled()
    const before = contents(storage)
    write(storage, { entries: entriesOf([1, 1], 2) })
    expect(contents(storage)).toEqual(before)
  })

  test('no hard state leaves the stored one', () => {
    const storage = filled()
    write(storage, { entries: [entry(8, 3)] })
    expect(storage.hardState()).toEqual(hardState)
    write(storage, { hardState: { term: 9, vote: null, commit: 7 } })
    expect(storage.hardState()).toEqual({ term: 9, vote: null, commit: 7 })
  })

  test('a snapshot replaces the whole log, what lies beyond it too (§7)', () => {
    const storage = filled()
    write(storage, { snapshot: snapshotAt(5, 4, [1, 2]) })
    expect([storage.firstIndex(), storage.lastIndex(), storage.term(5)]).toEqual([6, 5, 4])
    expect(storage.confState()).toEqual({ confState: confState({ voters: [1, 2] }), index: 5 })
  })

  test('a snapshot and entries behind it in one piece', () => {
    const storage = filled()
    write(storage, { snapshot: snapshotAt(9, 4), entries: entriesOf([4, 4], 10) })
    expect([storage.firstIndex(), storage.lastIndex()]).toEqual([10, 11])
  })
})

describe('what does not fit is refused as a whole', () => {
  test.each([
    [
      'a gap behind the end',
      { entries: [entry(9, 3)] },
      'ERR_INVALID_ARGUMENT',
      /`entries\[0\].index` to be at most 8, got 9/,
    ],
    [
      'a gap within',
      { entries: [entry(8, 3), entry(10, 3)] },
      'ERR_INVALID_ARGUMENT',
      /entries\[1\] is of index 10 .* not of index 9/,
    ],
    ['an entry that is none', { entries: [null as never] }, 'ERR_INVALID_ARGUMENT', /entries\[0\] is null/],
    [
      'an entry of index 0',
      { entries: [{ ...entry(8, 3), index: 0 }] },
      'ERR_INVALID_ARGUMENT',
      /entries\[0\] is of index 0 .* not of index 1/,
    ],
    [
      'terms that fall',
      { entries: [entry(8, 3), entry(9, 2)] },
      'ERR_INVALID_ARGUMENT',
      /entries\[1\] is of index 9 .* term 2 .* term 3 or later/,
    ],
    [
      'a gap behind the snapshot',
      { snapshot: snapshotAt(9, 4), entries: [entry(11, 4)] },
      'ERR_INVALID_ARGUMENT',
      /to be at most 10, got 11/,
    ],
    [
      'the stored snapshot again',
      { snapshot: snapshotAt(3, 1) },
      'ERR_SNAPSHOT_OUT_OF_DATE',
      /beyond index 3, got one at 3/,
    ],
    [
      'an older snapshot',
      { snapshot: snapshotAt(2, 1) },
      'ERR_SNAPSHOT_OUT_OF_DATE',
      /beyond index 3, got one at 2/,
    ],
  ])('%s', (_, batch, code, message) => {
    const storage = filled()
    const before = contents(storage)
    const act = (): void => write(storage, { hardState: { term: 99, vote: null, commit: 7 }, ...batch })

    expect(act).toThrow(UsageError)
    expect(act).toThrow(expect.objectContaining({ code }))
    expect(act).toThrow(message)
    expect(contents(storage)).toEqual(before)
  })
})

describe('a snapshot of this node`s own state machine', () => {
  test('is stored with the membership, and leaves the log as it is', () => {
    const storage = filled()
    const snapshot = storage.createSnapshot(5, confState({ voters: [1] }), bytes('state'))

    expect(snapshot).toEqual({
      index: 5,
      term: 1,
      confState: confState({ voters: [1] }),
      data: bytes('state'),
    })
    expect(storage.snapshot()).toEqual(snapshot)
    expect(storage.confState()).toEqual({ confState: confState({ voters: [1] }), index: 5 })
    expect([storage.firstIndex(), storage.lastIndex()]).toEqual([4, 7])
  })

  test.each([
    ['of what is not there', 8, {}, 'ERR_UNAVAILABLE', /got 8/],
    ['that is no newer', 3, {}, 'ERR_SNAPSHOT_OUT_OF_DATE', /beyond index 3/],
    ['of no index', NaN, {}, 'ERR_INVALID_ARGUMENT', /`index`.* got NaN/],
    ['of half an index', 4.5, {}, 'ERR_INVALID_ARGUMENT', /`index`.* got 4.5/],
    ['of an index in letters', '5', {}, 'ERR_INVALID_ARGUMENT', /got "5" \(string\)/],
    [
      'of a membership that is none',
      5,
      { confState: confState({ voters: [0] }) },
      'ERR_INVALID_ARGUMENT',
      /voters/,
    ],
    ['of nobody', 5, { confState: confState({ voters: [] }) }, 'ERR_INVALID_ARGUMENT', /there is no voter/],
    ['of a state that is no bytes', 5, { data: 'text' }, 'ERR_INVALID_ARGUMENT', /data/],
  ])('%s is refused', (_, index, parts, code, message) => {
    const storage = filled()
    const before = contents(storage)
    const { confState: config, data } = { confState: confState(), data: bytes(''), ...parts } as Snapshot
    const act = (): unknown => storage.createSnapshot(index as number, config, data)

    expect(act).toThrow(UsageError)
    expect(act).toThrow(expect.objectContaining({ code }))
    expect(act).toThrow(message)
    expect(contents(storage)).toEqual(before)
  })
})

describe('the membership by itself', () => {
  const later = confState({ voters: [1, 2, 3, 4] })

  test('counts until a snapshot is newer', () => {
    const storage = filled()
    storage.saveConfState(later, 6)
    expect(storage.confState()).toEqual({ confState: later, index: 6 })
    storage.createSnapshot(5, confState(), bytes(''))
    expect(storage.confState()).toEqual({ confState: later, index: 6 })
    storage.createSnapshot(6, confState({ voters: [7] }), bytes(''))
    expect(storage.confState()).toEqual({ confState: confState({ voters: [7] }), index: 6 })
  })

  test('goes with the log that a snapshot replaces', () => {
    const storage = filled()
    storage.saveConfState(later, 6)
    write(storage, { snapshot: snapshotAt(9, 3) })
    expect(storage.confState()).toEqual({ confState: snapshotAt(9, 3).confState, index: 9 })
  })

  test.each([
    ['an index that is not stored', later, 8, 'ERR_UNAVAILABLE', /got 8 with a log that ends at 7/],
    ['no index', later, 1.5, 'ERR_INVALID_ARGUMENT', /the index is no safe integer/],
    ['no membership', { voters: [0] }, 6, 'ERR_INVALID_ARGUMENT', /voters holds what is no node id/],
  ])('%s is refused', (_, config, index, code, says) => {
    const storage = filled()
    const before = storage.confState()
    const act = (): void => storage.saveConfState(config as never, index)
    expect(act).toThrow(expect.objectContaining({ code }))
    expect(act).toThrow(says)
    expect(storage.confState()).toEqual(before)
  })
})

test('what cannot be read is refused like what is wrong, and nothing has changed', () => {
  const { proxy, revoke } = Proxy.revocable({}, {})
  revoke()
  const storage = MemStorage.bootstrap({ voters: [1] })
  const before = contents(storage)
  expect(() => MemStorage.bootstrap(proxy as never)).toThrow(UsageError)
  expect(() => storage.append(proxy as never)).toThrow(UsageError)
  expect(() =>
    storage.append({ hardState: null, entries: [proxy as never], snapshot: null, mustSync: true }),
  ).toThrow(UsageError)
  expect(contents(storage)).toEqual(before)
})

describe('what a storage is passed', () => {
  const unreadable = new Proxy({}, { get: () => expect.unreachable(), ownKeys: () => expect.unreachable() })
  const refused = { code: 'ERR_INVALID_ARGUMENT' }

  test('may be unreadable: then it is refused, and nothing has changed', () => {
    const storage = filled()
    const before = contents(storage)
    expect(() => storage.createSnapshot(5, unreadable as never, bytes('s'))).toThrow(
      expect.objectContaining(refused),
    )
    expect(() => storage.createSnapshot(5, confState(), unreadable as never)).toThrow(
      expect.objectContaining(refused),
    )
    expect(() => storage.saveConfState(unreadable as never, 5)).toThrow(expect.objectContaining(refused))
    expect(() => storage.append(unreadable as never)).toThrow(expect.objectContaining(refused))
    expect(contents(storage)).toEqual(before)
  })

  // Broken: an object as a limit was compared, and threw what its conversion to a number throws.
  test.each([undefined, null, NaN, -1, '9', {}, unreadable])('is no limit on bytes: %#', (maxSize) => {
    expect(() => filled().entries(4, 5, maxSize as never)).toThrow(expect.objectContaining(refused))
  })

  // Broken: what was looked at was not what was stored.
  test('is read once', () => {
    const storage = filled()
    let reads = 0
    storage.append({
      get hardState() {
        return ++reads === 1 ? hardState : expect.unreachable()
      },
      entries: [],
      snapshot: null,
      mustSync: true,
    })
    expect(storage.hardState()).toEqual(hardState)
  })

  // Broken: that terms never fall was asked of the entries of one batch only.
  test('never falls in term from one batch to the next, nor behind a snapshot', () => {
    const storage = filled()
    const before = contents(storage)
    expect(() => write(storage, { entries: [entry(8, 1)] })).toThrow(expect.objectContaining(refused))
    expect(() => write(storage, { entries: [entry(6, 1)] })).not.toThrow()
    expect(() => write(storage, { entries: entriesOf([2, 2], 6) })).not.toThrow()
    expect(() => write(storage, { snapshot: snapshotAt(9, 3), entries: [entry(10, 2)] })).toThrow(
      expect.objectContaining(refused),
    )
    // Broken: it was the first one of the batch that was looked at, which may be one that is compacted.
    const later = new MemStorage()
    write(later, { snapshot: snapshotAt(10, 2) })
    expect(() => write(later, { entries: entriesOf([1, 1, 1], 9) })).toThrow(expect.objectContaining(refused))
    expect(() => write(later, { entries: entriesOf([1, 1, 2], 9) })).not.toThrow()
    expect(contents(storage)).toEqual(before)
  })

  test('may be no index', () => {
    const storage = filled()
    for (const index of [NaN, 1.5, '4', undefined, Symbol('x')] as never[]) {
      expect(() => storage.term(index)).toThrow(expect.objectContaining(refused))
      expect(() => storage.entries(index, 6, Infinity)).toThrow(expect.objectContaining(refused))
      expect(() => storage.entries(4, index, Infinity)).toThrow(expect.objectContaining(refused))
    }
  })
})
