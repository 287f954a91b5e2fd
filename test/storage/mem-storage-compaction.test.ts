import { MemStorage, UsageError } from 'quorate'
import { describe, expect, test } from 'vitest'
import { bytes, confState, entriesOf, entry, termsOf } from '../support/entries.ts'
import { countHeld } from '../support/garbage.ts'
import { contents, filled, hardState, write } from '../support/mem-storage.ts'

describe('compacting', () => {
  test('drops entries, and keeps the term of the last of them: the consistency check needs it (§5.3)', () => {
    const storage = filled()
    storage.createSnapshot(6, confState(), bytes(''))
    storage.compact(5)

    expect([storage.firstIndex(), storage.lastIndex()]).toEqual([6, 7])
    expect([storage.term(4), storage.term(5), storage.term(6)]).toEqual(['compacted', 1, 2])
  })

  test('may drop the whole log', () => {
    const storage = filled()
    write(storage, { hardState: { ...hardState, commit: 7 } })
    storage.createSnapshot(7, confState(), bytes(''))
    storage.compact(7)

    expect([storage.firstIndex(), storage.lastIndex(), storage.term(7)]).toEqual([8, 7, 2])
    write(storage, { entries: [entry(8, 3)] })
    expect(termsOf(storage.entries(8, 9, Infinity) as never)).toEqual([3])
  })

  test.each([100, 20_000])(
    'again and again, while %i entries come in between, leaves what follows as it is',
    (count) => {
      const storage = new MemStorage()
      for (let first = 1; first <= 5 * count; first += count) {
        write(storage, { entries: entriesOf(Array<number>(count).fill(first), first) })
        // What lies at the end is replaced by less.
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
    },
  )

  test('lets go of what is dropped, at either end', async () => {
    const storage = new MemStorage()
    const dropped = [1, 2, 3].map((index) => {
      const data = new Uint8Array(1000)
      write(storage, { entries: [{ type: 'EntryNormal', term: 1, index, data }] })
      return new WeakRef(data)
    })
    write(storage, { entries: [entry(2, 2)] })
    storage.createSnapshot(1, confState(), bytes(''))
    storage.compact(1)

    expect(await countHeld(dropped)).toBe(0)
    expect(storage.lastIndex()).toBe(2)
  })

  test.each([
    ['beyond the snapshot', 7, 'ERR_INVALID_ARGUMENT', /at most that of the snapshot, 6, got 7/],
    ['what is compacted already', 3, 'ERR_COMPACTED', /got 3 with 3 compacted/],
    ['what is not there', 9, 'ERR_UNAVAILABLE', /got 9 with a log that ends at 7/],
    ['no index', NaN, 'ERR_INVALID_ARGUMENT', /got NaN/],
    ['half an entry', 4.5, 'ERR_INVALID_ARGUMENT', /got 4.5/],
  ])('%s is refused', (_, index, code, message) => {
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
