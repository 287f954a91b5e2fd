import { describe, expect, test } from 'vitest'
import { Unstable } from '../../../src/core/log/unstable.ts'
import { entriesOf, entry, snapshotAt, termsOf } from '../../support/entries.ts'

/** Storage ends at 4; 5 and 6 of term 1 are unstable. */
function withTwo(): Unstable {
  const unstable = new Unstable(5, 1)
  unstable.truncateAndAppend(entriesOf([1, 1], 5))
  return unstable
}

/** From `offset` to the end. */
function all(unstable: Unstable) {
  return unstable.slice(unstable.offset, (unstable.lastIndex() ?? unstable.offset - 1) + 1, Infinity)
}

describe('an empty unstable log', () => {
  test('knows nothing of its own', () => {
    const unstable = new Unstable(5, 1)

    expect(unstable.offset).toBe(5)
    expect(unstable.firstIndex()).toBeNull()
    expect(unstable.lastIndex()).toBeNull()
    expect(unstable.term(4)).toBeNull()
    expect(unstable.term(5)).toBeNull()
    expect(unstable.lastEntry).toBeNull()
    expect(unstable.hasNextEntries).toBe(false)
    expect(unstable.nextSnapshot()).toBeNull()
  })

  test('takes no notice of appending nothing', () => {
    const unstable = withTwo()
    unstable.truncateAndAppend([])
    expect(unstable.lastIndex()).toBe(6)
  })
})

describe('appending (§5.3)', () => {
  test('behind the end adds', () => {
    const unstable = withTwo()
    unstable.truncateAndAppend([entry(7, 2)])

    expect(termsOf(all(unstable))).toEqual([1, 1, 2])
    expect(unstable.lastIndex()).toBe(7)
    expect(unstable.term(7)).toBe(2)
  })

  test('from the first unstable entry on replaces all of them', () => {
    const unstable = withTwo()
    unstable.truncateAndAppend([entry(5, 2)])

    expect(unstable.offset).toBe(5)
    expect(termsOf(all(unstable))).toEqual([2])
    expect(unstable.stableTerm).toBe(1)
  })

  test('from before the unstable entries on replaces what is durable too', () => {
    const unstable = withTwo()
    unstable.truncateAndAppend(entriesOf([2, 2], 4))

    expect(unstable.offset).toBe(4)
    expect(termsOf(all(unstable))).toEqual([2, 2])
    expect(unstable.stableTerm).toBeNull()
  })

  test('in the middle cuts off what follows', () => {
    const unstable = withTwo()
    unstable.truncateAndAppend([entry(6, 2)])
    expect(termsOf(all(unstable))).toEqual([1, 2])

    unstable.truncateAndAppend([entry(6, 3)])
    expect(termsOf(all(unstable))).toEqual([1, 3])
  })

  test('with a gap is refused', () => {
    expect(() => withTwo().truncateAndAppend([entry(8, 2)])).toThrow(/without a gap/)
  })

  test('a single entry adds it at the end, be it the first one or not, and nowhere else', () => {
    const unstable = new Unstable(5, 1)
    unstable.push(entry(5, 1))
    unstable.push(entry(6, 2))

    expect(termsOf(all(unstable))).toEqual([1, 2])
    expect(unstable.nextEntries()).toHaveLength(2)
    for (const index of [5, 6, 8]) expect(() => unstable.push(entry(index, 2))).toThrow(/without a gap/)
  })

  test('does not change the array that was handed in', () => {
    const given = entriesOf([1, 1, 1], 5)
    const unstable = new Unstable(5, 1)
    unstable.truncateAndAppend(given)
    unstable.push(entry(8, 1))

    expect(given).toHaveLength(3)
  })

  test('leaves arrays alone that were handed out before', () => {
    const unstable = withTwo()
    const handed = unstable.nextEntries()
    unstable.truncateAndAppend([entry(6, 9), entry(7, 9)])

    expect(termsOf(handed)).toEqual([1, 1])
  })
})

describe('entries on their way to storage', () => {
  test('are not handed out twice', () => {
    const unstable = withTwo()
    expect(termsOf(unstable.nextEntries())).toEqual([1, 1])
    unstable.acceptInProgress()

    expect(unstable.hasNextEntries).toBe(false)
    expect(unstable.nextEntries()).toEqual([])
    expect(unstable.lastEntry).not.toBeNull()
    unstable.truncateAndAppend([entry(7, 1)])
    expect(unstable.hasNextEntries).toBe(true)
    expect(unstable.nextEntries()).toEqual([entry(7, 1)])
  })

  test('are handed out with those that came before them', () => {
    const unstable = withTwo()
    unstable.truncateAndAppend([entry(7, 2)])
    expect(termsOf(unstable.nextEntries())).toEqual([1, 1, 2])
  })

  test('are handed out again from where they have been replaced', () => {
    const unstable = withTwo()
    unstable.acceptInProgress()
    unstable.truncateAndAppend([entry(6, 2)])

    expect(unstable.nextEntries()).toEqual([entry(6, 2)])
  })

  test('are all handed out again when they are replaced from before', () => {
    const unstable = withTwo()
    unstable.acceptInProgress()
    unstable.truncateAndAppend(entriesOf([2, 2, 2], 4))

    expect(termsOf(unstable.nextEntries())).toEqual([2, 2, 2])
  })
})

describe('a write that is done', () => {
  test('makes the entries up to there stable', () => {
    const unstable = withTwo()
    unstable.acceptInProgress()
    unstable.stableTo({ term: 1, index: 5 })

    expect(unstable.offset).toBe(6)
    expect(termsOf(all(unstable))).toEqual([1])
    expect(unstable.hasNextEntries).toBe(false)
  })

  test('of the last entry leaves nothing', () => {
    const unstable = withTwo()
    unstable.acceptInProgress()
    unstable.stableTo({ term: 1, index: 6 })

    expect(unstable.offset).toBe(7)
    expect(unstable.lastEntry).toBeNull()
    expect(unstable.lastIndex()).toBeNull()
  })

  test('counts even if it was not asked for yet: a storage may be ahead', () => {
    const unstable = withTwo()
    unstable.stableTo({ term: 1, index: 5 })

    expect(termsOf(unstable.nextEntries())).toEqual([1])
  })

  test('of a few of many leaves the others where they are', () => {
    const unstable = withTwo()
    unstable.truncateAndAppend(entriesOf([2, 3], 7))
    unstable.stableTo({ term: 1, index: 5 })

    expect([unstable.offset, unstable.lastIndex()]).toEqual([6, 8])
    expect(termsOf(all(unstable))).toEqual([1, 2, 3])
    expect(termsOf(unstable.nextEntries())).toEqual([1, 2, 3])
  })

  test('says nothing of an entry that has been replaced meanwhile', () => {
    const unstable = withTwo()
    unstable.acceptInProgress()
    unstable.truncateAndAppend([entry(6, 2)])
    unstable.stableTo({ term: 1, index: 6 })

    expect(unstable.offset).toBe(5)
    expect(unstable.nextEntries()).toEqual([entry(6, 2)])
  })

  test.each([
    ['that is stable already', { term: 1, index: 4 }],
    ['that is not there', { term: 1, index: 7 }],
    ['of another term', { term: 2, index: 6 }],
  ])('says nothing about an entry %s', (_, id) => {
    const unstable = withTwo()
    unstable.stableTo(id)
    expect(unstable.offset).toBe(5)
    expect(termsOf(all(unstable))).toEqual([1, 1])
  })

  test('says nothing by the index of a pending snapshot', () => {
    const unstable = new Unstable(1, 0)
    unstable.restore(snapshotAt(9, 3))
    unstable.stableTo({ term: 3, index: 9 })

    expect(unstable.snapshot?.index).toBe(9)
    expect(unstable.offset).toBe(10)
  })

  test('says nothing by the index of a snapshot that is followed by what is durable already', () => {
    const unstable = new Unstable(1, 0)
    unstable.restore(snapshotAt(9, 3))
    unstable.truncateAndAppend(entriesOf([4, 4], 10))
    unstable.stableTo({ term: 4, index: 10 })
    unstable.stableTo({ term: 3, index: 9 })

    expect(unstable.offset).toBe(11)
    expect(termsOf(all(unstable))).toEqual([4])
  })
})

describe('a snapshot that is to be installed (§7)', () => {
  test('replaces everything', () => {
    const unstable = withTwo()
    unstable.restore(snapshotAt(9, 3))

    expect(unstable.firstIndex()).toBe(10)
    expect(unstable.lastIndex()).toBe(9)
    expect(unstable.term(9)).toBe(3)
    expect(unstable.term(5)).toBeNull()
    expect(unstable.lastEntry).toBeNull()
    expect(unstable.offset).toBe(10)
  })

  test('is followed by entries', () => {
    const unstable = new Unstable(1, 0)
    unstable.restore(snapshotAt(9, 3))
    unstable.truncateAndAppend([entry(10, 4)])

    expect(unstable.lastIndex()).toBe(10)
    expect(unstable.nextEntries()).toEqual([entry(10, 4)])
    expect(unstable.nextSnapshot()?.index).toBe(9)
  })

  test('is handed out once and stays until it is stored', () => {
    const unstable = new Unstable(1, 0)
    unstable.restore(snapshotAt(9, 3))
    expect(unstable.nextSnapshot()).not.toBeNull()
    unstable.acceptInProgress()

    expect(unstable.nextSnapshot()).toBeNull()
    expect(unstable.snapshot?.index).toBe(9)

    unstable.stableSnapTo(9)
    expect(unstable.snapshot).toBeNull()
    expect(unstable.firstIndex()).toBeNull()
    unstable.stableSnapTo(9)
    expect(unstable.snapshot).toBeNull()
  })

  test('is not stored by the writing of an earlier one', () => {
    const unstable = new Unstable(1, 0)
    unstable.restore(snapshotAt(9, 3))
    unstable.acceptInProgress()
    unstable.restore(snapshotAt(12, 3))
    unstable.stableSnapTo(9)

    expect(unstable.snapshot?.index).toBe(12)
    expect(unstable.nextSnapshot()).not.toBeNull()
  })
})

describe('what was written last', () => {
  /** 5 and 6 are written, of which `durable` is known to be. */
  function written(durable: number): Unstable {
    const unstable = withTwo()
    unstable.nextEntries()
    unstable.acceptInProgress()
    unstable.stableTo({ index: durable, term: 1 })
    return unstable
  }

  test('is answered until all of it has been handed out to be applied', () => {
    const unstable = written(6)
    unstable.acceptApplying(5)
    expect(termsOf(unstable.written(5, 7, Infinity) ?? [])).toEqual([1, 1])
    unstable.acceptApplying(6)
    expect(unstable.written(5, 7, Infinity)).toBeNull()
  })

  test.each([
    ['a part of it', 6, [5, 6, Infinity]],
    ['its end', 6, [6, 7, Infinity]],
    ['more than it', 6, [4, 7, Infinity]],
    ['more than may be handed out', 6, [5, 7, 1]],
    ['what is not durable yet', 5, [5, 7, Infinity]],
  ] as const)('is not %s', (_, durable, [lo, hi, maxSize]) => {
    expect(written(durable).written(lo, hi, maxSize)).toBeNull()
  })

  test('is not what has taken its place', () => {
    const unstable = written(6)
    unstable.truncateAndAppend(entriesOf([2, 2], 5))
    expect(unstable.written(5, 7, Infinity)).toBeNull()
    unstable.nextEntries()
    unstable.stableTo({ index: 6, term: 2 })
    expect(termsOf(unstable.written(5, 7, Infinity) ?? [])).toEqual([2, 2])
  })

  test('is read again when whoever wrote it has emptied its array', () => {
    const unstable = withTwo()
    ;(unstable.nextEntries() as unknown[]).length = 0
    unstable.stableTo({ index: 6, term: 1 })
    expect(unstable.written(5, 7, Infinity)).toBeNull()
  })
})
