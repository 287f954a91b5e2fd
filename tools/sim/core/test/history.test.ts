import { expect, test } from 'vitest'
import { checkLinearizability } from '../../../chaos/linearizability/index.ts'
import type { Operation } from '../env/clients.ts'
import { toHistory } from '../history.ts'

type Call = Partial<Operation>

const append = (value: number, outcome: Operation['outcome'] = 'done'): Call => ({
  kind: 'append',
  value,
  outcome,
})
const read = (...result: number[]): Call => ({ kind: 'read', result, outcome: 'done' })

test.each<[string, string, Call[]]>([
  ['growing reads', 'linearizable', [read(), append(1), read(1), append(2), read(1, 2), append(3)]],
  ['a late append', 'linearizable', [append(1, 'unknown'), append(2), read(2), read(2, 1)]],
  ['a stale read', 'violated', [append(1), append(2), read(1)]],
  ['a read that is shorter than the previous one', 'violated', [append(1, 'unknown'), read(1), read()]],
  ['a lost append', 'violated', [append(1), append(2), read(2)]],
  ['an element that disappears', 'violated', [append(1), append(2), read(1, 2), read(2)]],
  ['a repeated append', 'violated', [append(1), append(2), read(1, 2, 1)]],
  ['reordered elements', 'violated', [append(1), append(2), read(2, 1)]],
  ['an element that was never appended', 'violated', [append(1), read(9, 1)]],
  ['a failed append that took effect', 'violated', [append(1, 'failed'), append(2), read(1, 2)]],
])('a list with %s is %s', (_, verdict, calls) => {
  const operations = calls.map(
    (call, i) =>
      ({ client: i, key: 3, result: 0, invoked: 2 * i, returned: 2 * i + 1, ...call }) as Operation,
  )
  expect(checkLinearizability(toHistory(operations)).verdict).toBe(verdict)
})
