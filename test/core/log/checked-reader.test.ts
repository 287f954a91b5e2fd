import { type Entry, type LogReader, MemStorage, StorageError } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { CheckedReader } from '../../../src/core/log/checked-reader.ts'
import { confState, entriesOf, entry, snapshotAt } from '../../support/entries.ts'

type Method = keyof LogReader

/** Returns a reader over a storage whose `method` returns a fixed value. */
function readerReturning(method: Method, result: unknown): CheckedReader {
  // Keep term() consistent with entries().
  const entries = (Array.isArray(result) ? result : []) as readonly (Entry | null)[]
  const term = (index: number) => entries.find((item) => item?.index === index)?.term ?? 'unavailable'
  return new CheckedReader(Object.assign(new MemStorage(), { term, [method]: () => result }))
}

/** Calls `method` with valid arguments. */
function call(reader: CheckedReader, method: Method): unknown {
  if (method === 'entries') return reader.entries(1, 3, Infinity)
  return method === 'term' ? reader.term(1) : reader[method]()
}

const methods = ['hardState', 'confState', 'firstIndex', 'lastIndex', 'term', 'entries', 'snapshot'] as const

test('accepts "compacted" for index 0', () => {
  expect(readerReturning('term', 'compacted').term(0)).toBe('compacted')
})

describe('invalid results', () => {
  const invalidResults: readonly (readonly [Method, unknown])[] = [
    ...methods.flatMap((method) =>
      [undefined, NaN, -1, 1.5, 2 ** 53, '1', {}, true, Promise.resolve(1), Symbol('x'), () => 1].map(
        (result) => [method, result] as const,
      ),
    ),
    ...methods.filter((method) => method !== 'hardState').map((method) => [method, null] as const),
    ['hardState', { term: 1, vote: null }],
    ['hardState', { term: NaN, vote: null, commit: 1 }],
    ['hardState', { term: 1, vote: undefined, commit: 1 }],
    ['hardState', { term: 1, vote: 0, commit: 1 }],
    ['hardState', { term: 1, vote: '2', commit: 1 }],
    ['hardState', { term: 1, vote: null, commit: -1 }],
    ['confState', { confState: confState() }],
    ['confState', { confState: null, index: 1 }],
    ['confState', { confState: confState({ voters: [1, 1] }), index: 1 }],
    ['confState', { confState: confState(), index: NaN }],
    ['firstIndex', 0],
    ['term', 'gone'],
    ['term', 0],
    ['entries', []],
    ['entries', entriesOf([1, 1, 1])],
    ['entries', entriesOf([1], 2)],
    ['entries', [entry(1, 1), entry(3, 1)]],
    ['entries', [entry(2, 1), entry(1, 1)]],
    ['entries', [entry(1, 1), undefined]],
    ['entries', [entry(1, 1), null]],
    ['entries', [{ ...entry(1, 1), term: undefined }]],
    ['entries', [{ ...entry(1, 1), term: 0.5 }]],
    ['entries', [{ ...entry(1, 1), term: 0 }, entry(2, 1)]],
    ['entries', [entry(1, 1), { ...entry(2, 1), data: 'text' }]],
    ['entries', 'temporarily-unavailable'],
    ['snapshot', 'compacted'],
    ['snapshot', { ...snapshotAt(5, 1), term: undefined }],
    ['snapshot', { ...snapshotAt(5, 1), data: 'text' }],
    ['snapshot', { ...snapshotAt(5, 1), confState: undefined }],
  ]

  test.each(invalidResults.map(([method, result], i) => [i, method, result] as const))(
    'throws a StorageError that names the call and the result (%i: %s)',
    (_, method, result) => {
      const act = (): unknown => call(readerReturning(method, result), method)

      expect(act).toThrow(StorageError)
      expect(act).toThrow(expect.objectContaining({ code: 'ERR_STORAGE', value: result }))
      expect(act).toThrow(new RegExp(`^Storage returned .* from ${method}\\(.*\\)`))
    },
  )
})

describe('exceptions', () => {
  test.each(methods)('wraps an exception from %s() in a StorageError', (method) => {
    const cause = new Error('disk failure')
    const reader = new CheckedReader(
      Object.assign(new MemStorage(), {
        [method]: () => {
          throw cause
        },
      }),
    )

    expect(() => call(reader, method)).toThrow(expect.objectContaining({ code: 'ERR_STORAGE', cause }))
    expect(() => call(reader, method)).toThrow(new RegExp(`Storage failed in ${method}\\(.*disk failure`))
  })

  test('describes a thrown value that is not an Error', () => {
    const reader = new CheckedReader(
      Object.assign(new MemStorage(), {
        firstIndex: () => {
          // eslint-disable-next-line no-throw-literal, typescript/only-throw-error -- a custom storage may throw any value
          throw 'a string'
        },
      }),
    )
    expect(() => reader.firstIndex()).toThrow(/Storage failed in firstIndex\(\): "a string"/)
  })
})
