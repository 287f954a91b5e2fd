import fc from 'fast-check'
import type { Operation } from '../index.ts'
import { expect, test } from 'vitest'

import { makePendingList, search } from '../search.ts'
import { TupleSet } from '../memo.ts'
import { compileRegister } from '../register.ts'

test('TupleSet behaves like a Set of strings as it grows', () => {
  const tuples = fc.array(fc.tuple(fc.nat(9), fc.integer({ min: -3, max: 3 }), fc.integer()), {
    maxLength: 400,
  })
  fc.assert(
    fc.property(tuples, (row) => {
      const set = new TupleSet(3)
      const texts = new Set<string>()
      for (const tuple of row) {
        const text = tuple.join()
        expect(set.add(Int32Array.from(tuple))).toBe(!texts.has(text))
        texts.add(text)
        expect(set.add(Int32Array.from(tuple))).toBe(false)
      }
      expect(set.size).toBe(texts.size)
    }),
  )
})

test('TupleSet copies the tuples added to it', () => {
  const set = new TupleSet(2)
  const tuple = new Int32Array(2)
  for (let i = 0; i < 10_000; i++) {
    tuple[0] = i
    tuple[1] = -i
    expect(set.add(tuple)).toBe(true)
  }
  tuple[0] = 5000
  tuple[1] = -5000
  expect(set.add(tuple)).toBe(false)
  expect(set.size).toBe(10_000)
})

test('assigns overlapping steps to different tracks, using the fewest tracks possible', () => {
  const times = fc.tuple(fc.nat(12), fc.nat(4))
  fc.assert(
    fc.property(fc.array(times, { minLength: 1, maxLength: 20 }), (spans) => {
      const writes = spans.map(([invoked, duration], client): Operation => {
        return { client, key: 'k', kind: 'write', input: client, invoked, returned: invoked + duration }
      })
      const { steps } = compileRegister(writes)
      const { entries, tracks } = makePendingList(steps)
      for (const entry of entries)
        for (const other of entries)
          if (entry !== other && entry.track === other.track)
            expect(entry.step.deadline < other.step.invoked || other.step.deadline < entry.step.invoked).toBe(
              true,
            )
      const concurrency = steps.map(
        ({ invoked }) =>
          steps.filter((entry) => entry.invoked <= invoked && entry.deadline >= invoked).length,
      )
      expect(tracks).toBe(Math.max(...concurrency))
    }),
  )
})

test('memoization makes the search visit sets of concurrent writes instead of their orders', () => {
  // The history is not linearizable, so the search is exhaustive. 14 writes have 14! orders but only 2^14
  // subsets.
  const writes = Array.from({ length: 14 }, (_, client): Operation => {
    return { client, key: 'k', kind: 'write', input: client % 2, invoked: 0, returned: 100 }
  })
  const reads = [0, 1, 0, 1, 0, 1, 0, 1, 0, 1, 0, 1, 0, 1, 2].map((output, i): Operation => {
    return { client: 20 + i, key: 'k', kind: 'read', output, invoked: 10 + 2 * i, returned: 11 + 2 * i }
  })
  const early: Operation = { client: 99, key: 'k', kind: 'write', input: 2, invoked: 0, returned: 5 }
  const { steps, initial } = compileRegister([...writes, ...reads, early])
  // The last read returns the value of this write, which was overwritten before the first read.
  const result = search(steps, initial, 5_000_000)
  expect(result.outcome).toBe('none')
  expect(result.placements).toBeLessThan(14 * 2 ** 15)
})
