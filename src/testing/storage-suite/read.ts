/**
 * Tests of the read methods, on an empty storage and on a compacted log.
 * `fill` writes a snapshot at index 3 and entries 4 to 9.
 */

import { emptyConfState } from '../../core/conf-state.ts'
import { entriesSize } from '../../core/entry-size.ts'
import type { Entry } from '../../core/types.ts'
import type { AsyncStorage } from '../../storage/storage.ts'
import { deepCopy, assert, assertEqual } from '../assert.ts'
import { storageCase, type StorageCase } from './fixture.ts'
import { contentsOf, entriesIn, entriesOf, entry, entryVariants, fill, snapshotAt, write } from './helpers.ts'

const emptyCases: readonly StorageCase[] = [
  storageCase('has first index 1 and last index 0 when empty', (storage) => {
    assertEqual('firstIndex()', storage.firstIndex(), 1)
    assertEqual('lastIndex()', storage.lastIndex(), 0)
  }),
  storageCase('has term 0 at index 0 and no entry 1 when empty', (storage) => {
    assertEqual('term(0)', storage.term(0), 0)
    assertEqual('term(1)', storage.term(1), 'unavailable')
    assertEqual('entries(1, 2, Infinity)', storage.entries(1, 2, Infinity), 'unavailable')
  }),
  storageCase('has no hard state when empty', (storage) => {
    assertEqual('hardState()', storage.hardState(), null)
  }),
  storageCase('has no members when empty', (storage) => {
    assertEqual('confState()', storage.confState(), { confState: emptyConfState, index: 0 })
  }),
  storageCase('has no snapshot when empty', (storage) => {
    assertEqual('snapshot()', storage.snapshot(), 'temporarily-unavailable')
  }),
]

const termCases: readonly StorageCase[] = [
  storageCase('returns the first and last index of the stored entries', async (storage) => {
    await fill(storage)
    assertEqual('firstIndex()', storage.firstIndex(), 4)
    assertEqual('lastIndex()', storage.lastIndex(), 9)
  }),
  storageCase('returns the term of every entry and of the last compacted one', async (storage) => {
    await fill(storage)
    const known = [3, 4, 5, 6, 7, 8, 9].map((index) => storage.term(index))
    assertEqual('the terms of entries 3 to 9', known, [1, 1, 1, 2, 2, 4, 4])
  }),
  storageCase('reports an earlier term as compacted', async (storage) => {
    await fill(storage)
    assertEqual('term(2)', storage.term(2), 'compacted')
    assertEqual('term(1)', storage.term(1), 'compacted')
  }),
  storageCase('reports a term past the last index as unavailable', async (storage) => {
    await fill(storage)
    assertEqual('term(10)', storage.term(10), 'unavailable')
    assertEqual('term(1000)', storage.term(1000), 'unavailable')
  }),
]

const rangeCases: readonly StorageCase[] = [
  storageCase('returns any range of entries in order', async (storage) => {
    await fill(storage)
    const written = entriesOf([1, 1, 2, 2, 4, 4], 4)
    for (let lo = 4; lo <= 9; lo++) {
      for (let hi = lo + 1; hi <= 10; hi++) {
        assertEqual(
          `entries(${lo}, ${hi}, Infinity)`,
          storage.entries(lo, hi, Infinity),
          written.slice(lo - 4, hi - 4),
        )
      }
    }
  }),
  storageCase('reports a range that starts before the first index as compacted', async (storage) => {
    await fill(storage)
    assertEqual('entries(3, 6, Infinity)', storage.entries(3, 6, Infinity), 'compacted')
    assertEqual('entries(1, 10, Infinity)', storage.entries(1, 10, Infinity), 'compacted')
  }),
  storageCase('reports a range that ends past the last index as unavailable', async (storage) => {
    await fill(storage)
    assertEqual('entries(9, 11, Infinity)', storage.entries(9, 11, Infinity), 'unavailable')
    assertEqual('entries(10, 11, Infinity)', storage.entries(10, 11, Infinity), 'unavailable')
  }),
  storageCase('returns an array of entries that the caller may mutate', async (storage) => {
    await fill(storage)
    const before = deepCopy(contentsOf(storage))
    const returned = storage.entries(4, 10, Infinity) as Entry[]
    returned.length = 2
    returned[0] = entry(99, 99)
    assertEqual('the storage after mutating a returned array', contentsOf(storage), before)
  }),
  storageCase('does not mutate values that it returned earlier', async (storage) => {
    await fill(storage)
    const returned = contentsOf(storage)
    const page = storage.entries(5, 9, Infinity)
    const expected = deepCopy({ returned, page })
    await write(storage, { entries: entriesOf([5, 5], 8), hardState: { term: 5, vote: 3, commit: 9 } })
    await storage.writeSnapshot(9, snapshotAt(9, 5).confState, new Uint8Array(3))
    storage.compact(8)
    await write(storage, { snapshot: snapshotAt(20, 6), entries: entriesOf([6, 6, 6], 21) })
    // Read again, to catch a storage that reuses its result objects.
    contentsOf(storage)
    assertEqual('the earlier results', { returned, page }, expected)
  }),
]

/** Writes 23 entries of varied sizes, to detect a wrong size calculation. Term 200 encodes as two bytes. */
async function fillWithVariants(storage: AsyncStorage): Promise<readonly Entry[]> {
  const variants = [...entryVariants(1, 1), ...entryVariants(12, 200), entry(23, 200, new Uint8Array(300))]
  await write(storage, { entries: [...variants] })
  return variants
}

const sizeLimitCases: readonly StorageCase[] = [
  storageCase('returns as many entries as fit maxSize, measured by entrySize', async (storage) => {
    const variants = await fillWithVariants(storage)
    for (let count = 2; count <= variants.length; count++) {
      const size = entriesSize(variants.slice(0, count))
      const call = `entries(1, ${variants.length + 1}, ${size})`
      assertEqual(call, storage.entries(1, variants.length + 1, size), variants.slice(0, count))
      const oneByteShort = storage.entries(1, variants.length + 1, size - 1)
      assertEqual(
        `the length of entries(1, ${variants.length + 1}, ${size - 1})`,
        oneByteShort.length,
        count - 1,
      )
    }
  }),
  storageCase('returns at least one entry even if it exceeds maxSize', async (storage) => {
    const variants = await fillWithVariants(storage)
    for (const { index } of variants) {
      const maxSize = index % 2
      const single = storage.entries(index, variants.length + 1, maxSize)
      assertEqual(`entries(${index}, ${variants.length + 1}, ${maxSize})`, single, [variants[index - 1]])
    }
  }),
  storageCase('applies maxSize from the start of the requested range', async (storage) => {
    const variants = await fillWithVariants(storage)
    const size = entriesSize(variants.slice(4, 8))
    assertEqual(`entries(5, 24, ${size})`, storage.entries(5, 24, size), variants.slice(4, 8))
  }),
  storageCase('stays within the requested range when maxSize is large', async (storage) => {
    const variants = await fillWithVariants(storage)
    assertEqual('entries(2, 5, 2^40)', storage.entries(2, 5, 2 ** 40), variants.slice(1, 4))
  }),
  storageCase('returns the whole log page by page', async (storage) => {
    const variants = await fillWithVariants(storage)
    for (const limit of [0, 20, 50, 400]) {
      const read: Entry[] = []
      while (read.length < variants.length) {
        const page = entriesIn(storage, read.length + 1, variants.length + 1, limit)
        assert(
          page.length > 0,
          `at least one entry from index ${read.length + 1} with maxSize ${limit}`,
          'none',
        )
        for (const item of page) read.push(item)
      }
      assertEqual(`the log in pages of ${limit} bytes`, read, variants)
    }
  }),
]

export const readCases: readonly StorageCase[] = [
  ...emptyCases,
  ...termCases,
  ...rangeCases,
  ...sizeLimitCases,
]
