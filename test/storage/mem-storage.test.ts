import fc from 'fast-check'
import { type Entry, MemStorage, type Snapshot, UsageError } from 'quorate'
import { describe, expect, test } from 'vitest'
import { bytes, confState, entriesOf, entry, snapshotAt, termsOf } from '../support/entries.ts'
import { countRetained } from '../support/gc.ts'
import { contents, filled, hardState, write } from '../support/mem-storage.ts'

describe('constructor', () => {
  test('creates an empty log without a snapshot', () => {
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

describe('reads', () => {
  test.each([
    ['"compacted" below the compacted index', 2, 'compacted'],
    ['the term at the compacted index', 3, 1],
    ['the term of a stored entry', 6, 2],
    ['"unavailable" beyond the log', 8, 'unavailable'],
  ])('term returns %s', (_, index, term) => {
    expect(filled().term(index)).toBe(term)
  })

  test('entries returns a half-open range limited by maxSize', () => {
    expect(termsOf(filled().entries(5, 7, Infinity) as never)).toEqual([1, 2])
    expect(filled().entries(4, 8, 0)).toHaveLength(1)
    expect(filled().entries(4, 8, 25)).toHaveLength(2)
    expect(filled().entries(3, 8, Infinity)).toBe('compacted')
    expect(filled().entries(4, 9, Infinity)).toBe('unavailable')
  })

  test('entries returns a new array', () => {
    const storage = filled()
    ;(storage.entries(4, 8, Infinity) as unknown[]).length = 0
    expect(storage.entries(4, 8, Infinity)).toHaveLength(4)
  })
})

describe('append', () => {
  test('extends the log', () => {
    const storage = filled()
    write(storage, { entries: [entry(8, 3)] })
    expect(termsOf(storage.entries(4, 9, Infinity) as never)).toEqual([1, 1, 2, 2, 3])
  })

  test('truncates the log at the first new entry', () => {
    const storage = filled()
    write(storage, { entries: [entry(5, 3)] })
    expect(storage.lastIndex()).toBe(5)
    expect(storage.term(6)).toBe('unavailable')
    expect(termsOf(storage.entries(4, 6, Infinity) as never)).toEqual([1, 3])
  })

  test('skips the compacted prefix of a batch', () => {
    const storage = filled()
    write(storage, { entries: entriesOf([1, 1, 3], 2) })
    expect([storage.firstIndex(), storage.lastIndex(), storage.term(4)]).toEqual([4, 4, 3])
  })

  test('ignores a batch of compacted entries', () => {
    const storage = filled()
    const before = contents(storage)
    write(storage, { entries: entriesOf([1, 1], 2) })
    expect(contents(storage)).toEqual(before)
  })

  test('keeps the hard state if the batch has none', () => {
    const storage = filled()
    write(storage, { entries: [entry(8, 3)] })
    expect(storage.hardState()).toEqual(hardState)
    write(storage, { hardState: { term: 9, vote: null, commit: 7 } })
    expect(storage.hardState()).toEqual({ term: 9, vote: null, commit: 7 })
  })

  test('replaces the entire log with a snapshot (§7)', () => {
    const storage = filled()
    write(storage, { snapshot: snapshotAt(5, 4, [1, 2]) })
    expect([storage.firstIndex(), storage.lastIndex(), storage.term(5)]).toEqual([6, 5, 4])
    expect(storage.confState()).toEqual({ confState: confState({ voters: [1, 2] }), index: 5 })
  })

  test('writes a snapshot and the following entries in one batch', () => {
    const storage = filled()
    write(storage, { snapshot: snapshotAt(9, 4), entries: entriesOf([4, 4], 10) })
    expect([storage.firstIndex(), storage.lastIndex()]).toEqual([10, 11])
  })
  test.each([
    [
      'a gap after the last index',
      { entries: [entry(9, 3)] },
      'ERR_INVALID_ARGUMENT',
      /`entries\[0\].index` to be at most 8, got 9/,
    ],
    [
      'a gap between entries',
      { entries: [entry(8, 3), entry(10, 3)] },
      'ERR_INVALID_ARGUMENT',
      /entries\[1\] has index 10 .* instead of index 9/,
    ],
    ['a null entry', { entries: [null as never] }, 'ERR_INVALID_ARGUMENT', /entries\[0\] is null/],
    [
      'an entry with index 0',
      { entries: [{ ...entry(8, 3), index: 0 }] },
      'ERR_INVALID_ARGUMENT',
      /entries\[0\] has index 0 .* instead of index 1/,
    ],
    [
      'decreasing terms',
      { entries: [entry(8, 3), entry(9, 2)] },
      'ERR_INVALID_ARGUMENT',
      /entries\[1\] has index 9 .* term 2 .* term 3 or later/,
    ],
    [
      'a gap after the snapshot',
      { snapshot: snapshotAt(9, 4), entries: [entry(11, 4)] },
      'ERR_INVALID_ARGUMENT',
      /to be at most 10, got 11/,
    ],
    [
      'a snapshot at the stored index',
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
  ])('rejects %s and writes nothing', (_, batch, code, message) => {
    const storage = filled()
    const before = contents(storage)
    const act = (): void => write(storage, { hardState: { term: 99, vote: null, commit: 7 }, ...batch })

    expect(act).toThrow(UsageError)
    expect(act).toThrow(expect.objectContaining({ code }))
    expect(act).toThrow(message)
    expect(contents(storage)).toEqual(before)
  })
})

describe('createSnapshot', () => {
  test('stores the snapshot and configuration without compacting', () => {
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

  test('keeps the configuration until a snapshot reaches its index', () => {
    const storage = filled()
    storage.saveConfState(later, 6)
    expect(storage.confState()).toEqual({ confState: later, index: 6 })
    storage.createSnapshot(5, confState(), bytes(''))
    expect(storage.confState()).toEqual({ confState: later, index: 6 })
    storage.createSnapshot(6, confState({ voters: [7] }), bytes(''))
    expect(storage.confState()).toEqual({ confState: confState({ voters: [7] }), index: 6 })
  })

  test('discards the configuration when a snapshot is installed', () => {
    const storage = filled()
    storage.saveConfState(later, 6)
    write(storage, { snapshot: snapshotAt(9, 3) })
    expect(storage.confState()).toEqual({ confState: snapshotAt(9, 3).confState, index: 9 })
  })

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
  test('discards entries but keeps the last term for the consistency check (§5.3)', () => {
    const storage = filled()
    storage.createSnapshot(6, confState(), bytes(''))
    storage.compact(5)

    expect([storage.firstIndex(), storage.lastIndex()]).toEqual([6, 7])
    expect([storage.term(4), storage.term(5), storage.term(6)]).toEqual(['compacted', 1, 2])
  })

  test('can discard the entire log', () => {
    const storage = filled()
    write(storage, { hardState: { ...hardState, commit: 7 } })
    storage.createSnapshot(7, confState(), bytes(''))
    storage.compact(7)

    expect([storage.firstIndex(), storage.lastIndex(), storage.term(7)]).toEqual([8, 7, 2])
    write(storage, { entries: [entry(8, 3)] })
    expect(termsOf(storage.entries(8, 9, Infinity) as never)).toEqual([3])
  })

  test.each([100, 20_000])('keeps later entries when called every %i entries', (count) => {
    const storage = new MemStorage()
    for (let first = 1; first <= 5 * count; first += count) {
      write(storage, { entries: entriesOf(Array<number>(count).fill(first), first) })
      // Truncate the tail, then extend it again.
      write(storage, { entries: [entry(first + count - 2, first + 1)] })
      write(storage, { entries: [entry(first + count - 1, first + 1)] })
      const kept = 3 + (first % 7)
      storage.createSnapshot(first + count - kept - 1, confState(), bytes(''))
      storage.compact(first + count - kept - 1)

      expect(storage.firstIndex()).toBe(first + count - kept)
      expect(storage.lastIndex()).toBe(first + count - 1)
      const entries = storage.entries(first + count - kept, first + count, Infinity)
      expect(termsOf(entries as never)).toEqual([
        ...Array<number>(kept - 2).fill(first),
        first + 1,
        first + 1,
      ])
    }
  })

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
    ['a compacted index', 3, 'ERR_COMPACTED', /index 3: the log is already compacted to 3/],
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

type Command = {
  readonly type: 'append' | 'compact' | 'snapshot' | 'install'
  readonly position: number
  readonly count: number
}

const anyCommand: fc.Arbitrary<Command> = fc.record({
  type: fc.constantFrom(
    'append' as const,
    'append' as const,
    'compact' as const,
    'snapshot' as const,
    'install' as const,
  ),
  position: fc.nat(20),
  count: fc.integer({ min: 1, max: 6 }),
})

/** Applies each command to both a `MemStorage` and a plain array. */
class Model {
  readonly storage = new MemStorage()
  entries: Entry[] = []
  compacted = { index: 0, term: 0 }
  snapshot = 0
  term = 1

  get last(): number {
    return this.compacted.index + this.entries.length
  }

  run({ type, position, count }: Command): void {
    const { storage, last, compacted } = this
    if (type === 'append') {
      const first = 1 + (position % (last + 1))
      const added = Array.from({ length: count }, (_, i) => entry(first + i, ++this.term))
      storage.append({
        hardState: { term: this.term, vote: null, commit: Math.max(this.snapshot, last) },
        entries: added,
        snapshot: null,
        mustSync: true,
      })
      const kept = added.filter(({ index }) => index > compacted.index)
      if (kept.length > 0)
        this.entries = [...this.entries.slice(0, kept[0]!.index - compacted.index - 1), ...kept]
    } else if (type === 'snapshot') {
      const index = this.snapshot + 1 + (position % 4)
      const committed = storage.hardState()?.commit ?? 0
      if (index <= compacted.index || index > last || index > committed) return
      storage.createSnapshot(index, confState(), bytes(''))
      this.snapshot = index
    } else if (type === 'compact') {
      const index = compacted.index + 1 + (position % 4)
      if (index > this.snapshot || index > last) return
      storage.compact(index)
      const dropped = this.entries.splice(0, index - compacted.index)
      this.compacted = { index, term: dropped.at(-1)!.term }
    } else {
      const index = this.snapshot + 1 + position
      storage.append({
        hardState: null,
        entries: [],
        snapshot: snapshotAt(index, ++this.term),
        mustSync: true,
      })
      this.compacted = { index, term: this.term }
      this.entries = []
      this.snapshot = index
    }
  }

  check(): void {
    const { storage, compacted, last, entries } = this
    expect([storage.firstIndex(), storage.lastIndex()]).toEqual([compacted.index + 1, last])
    expect(storage.confState().index).toBe(this.snapshot)
    expect(storage.entries(compacted.index + 1, last + 1, Infinity)).toEqual(entries)
    expect(storage.term(compacted.index)).toBe(compacted.term)
    expect(storage.term(compacted.index - 1)).toBe('compacted')
    expect(storage.term(last + 1)).toBe('unavailable')
    expect(entries.map(({ index }) => storage.term(index))).toEqual(entries.map(({ term }) => term))
  }
}

test('matches an array model under random appends, snapshots and compactions', () => {
  fc.assert(
    fc.property(fc.array(anyCommand, { maxLength: 60, size: 'max' }), (commands) => {
      const model = new Model()
      for (const command of commands) {
        model.run(command)
        model.check()
      }
    }),
    { numRuns: 100 },
  )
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
