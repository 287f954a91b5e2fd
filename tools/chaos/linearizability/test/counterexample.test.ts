import { expect, test } from 'vitest'
import { checkLinearizability, type Operation, type Value } from '../index.ts'
import { bruteForce } from './brute-force.ts'

type Times = readonly [invoked: number, returned: number | null]

const write = (client: number, input: Value, [invoked, returned]: Times): Operation => {
  return { client, key: 'x', kind: 'write', input, invoked, returned }
}
const read = (client: number, output: Value, [invoked, returned]: Times): Operation => {
  return { client, key: 'x', kind: 'read', output, invoked, returned }
}
const cas = (
  client: number,
  from: Value,
  to: Value,
  output: boolean,
  [invoked, returned]: Times,
): Operation => {
  return { client, key: 'x', kind: 'cas', input: { from, to }, output, invoked, returned }
}

/** Expects exactly one violation and returns its report. */
function explain(...history: readonly Operation[]): string {
  const { violations } = checkLinearizability(history)
  expect(violations).toHaveLength(1)
  return violations[0]!.text
}

test('reports a value that was never written', () => {
  expect(explain(write(1, 'a', [0, 1]), read(2, 'q', [2, 3]))).toBe(`\
Key "x" is not linearizable: no order explains this operation.

  client 2  read: "q"  |===|     <- cannot be placed

  No operation wrote "q".
  The marked operation returned at 3. Until then the key was linearizable (1 completed).`)
})

test('reports a read of a failed write', () => {
  const failed: Operation = { ...write(1, 'a', [0, 5]), failed: true }
  expect(explain(failed, read(2, 'a', [6, 7]))).toContain(
    '\n  The write of "a" by client 1 failed, so it must not take effect.\n',
  )
})

test('reports a read of a write that was invoked later', () => {
  expect(explain(read(1, 'a', [0, 1]), write(2, 'a', [2, 3]))).toContain(
    '\n  The write of "a" by client 2 was not invoked until 2.\n  The marked operation returned at 1. Until then the key was linearizable (0 completed).',
  )
})

test('draws a pending operation with an open end', () => {
  const text = explain(
    write(1, 'a', [0, null]),
    read(2, 'a', [5, 6]),
    write(3, 'b', [7, 8]),
    read(4, 'a', [9, 10]),
  )
  expect(text).toContain('  client 1  write "a"  |---------------------------?\n')
  expect(text).toContain('  client 4  read: "a"                      |===|     <- cannot be placed')
})

test('reports a cas mismatch on the current value', () => {
  const text = explain(write(1, 'a', [0, 1]), cas(2, 'a', 'b', false, [2, 3]))
  expect(text).toContain('client 2  cas "a" to "b": no')
  expect(text).toContain('The register then holds "a".')
})

test('shows a write as pending if it explains a cas mismatch only without its response', () => {
  // `q1` caused the mismatch, but shrinking keeps `q0`, which can do so once its response is removed.
  const history = [
    write(1, 'a', [2, 3]),
    cas(2, 'a', 'b', false, [6, 7]),
    read(3, null, [-2, -1]),
    write(4, 'q0', [0, 1]),
    write(5, 'q1', [4, 5]),
    read(6, 'a', [8, 9]),
  ]
  const [violation] = checkLinearizability(history).violations
  const { window, order, hints } = violation!
  expect(bruteForce(window)).toBe(false)
  expect(bruteForce(window.filter(({ invoked }) => invoked !== 8))).toBe(true)
  expect(order.map(({ client }) => client)).toEqual([1, 4, 2])
  expect(hints).toContain('A question mark stands for a response that came later or is irrelevant.')
})

test('returns a counterexample for every violating key', () => {
  const { violations } = checkLinearizability([
    read(1, 'q', [0, 1]),
    { ...read(2, 1, [0, 1]), key: 'y' },
    { ...read(3, null, [0, 1]), key: 'fine' },
  ])
  expect(violations.map(({ key }) => key)).toEqual(['x', 'y'])
})

test('limits the width and height of the timeline', () => {
  const chain = Array.from({ length: 40 }, (_, i) => cas(i, i === 0 ? null : i, i + 1, true, [i, 100]))
  const text = explain(...chain, read(99, 7, [101, 102]))
  expect(text.split('\n').length).toBeLessThan(40)
  expect(text).toMatch(/\(\d+ earlier operations\)/)
  for (const line of text.split('\n')) expect(line.length).toBeLessThan(300)
})
