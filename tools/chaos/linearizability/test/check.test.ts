import { expect, test } from 'vitest'
import { checkKey } from '../check-key.ts'
import { checkLinearizability, type Operation, type Value } from '../index.ts'
import { generate } from './generate.ts'

const contended = generate({ keys: 1, clients: 12, operations: 300, values: 4 })
const other = { client: 'x', key: 'other', kind: 'read', invoked: 0, returned: 1 } as const

test('returns unknown and names the key when the budget runs out', () => {
  const needed = checkLinearizability(contended)
  expect(needed.verdict).toBe('linearizable')
  expect(needed.placements).toBeGreaterThan(100)
  for (const budget of [0, 1, 50]) {
    expect(checkLinearizability(contended, { budget })).toMatchObject({
      verdict: 'unknown',
      unknownKeys: ['register-0'],
      violations: [],
      placements: budget,
    })
  }
})

test('succeeds with exactly the required budget and not with one less', () => {
  const { placements } = checkLinearizability(contended)
  expect(checkLinearizability(contended, { budget: placements }).verdict).toBe('linearizable')
  expect(checkLinearizability(contended, { budget: placements - 1 }).verdict).toBe('unknown')
})

test('reports a violation even if another key is unknown', () => {
  const history: readonly Operation[] = [...contended, { ...other, output: 'from nowhere' }]
  const verdict = checkLinearizability(history, { budget: 0 })
  expect(verdict).toMatchObject({ verdict: 'violated', unknownKeys: ['register-0'] })
  expect(verdict.violations.map(({ key }) => key)).toEqual(['other'])
})

test('never accepts a violating history, whatever the budget', () => {
  const end = Math.max(...contended.map(({ returned, invoked }) => returned ?? invoked))
  const finalRead = (client: string, output: number, i: number): Operation => {
    return { client, key: 'register-0', kind: 'read', output, invoked: end + i, returned: end + i + 1 }
  }
  // These final reads see more changes of value than the pending writes can explain.
  const changes = Array.from({ length: 80 }, (_, i) => finalRead('z', i % 4, 1 + 2 * i))
  for (const budget of [0, 10, 1000, 100_000])
    expect(checkLinearizability([...contended, ...changes], { budget }).verdict).not.toBe('linearizable')
})

const pendingWrite = (client: string, input: Value, invoked: number): Operation => {
  return { client, key: 'k', kind: 'write', input, invoked, returned: null }
}
const casMismatch = (client: string, from: Value, invoked: number): Operation => {
  const input = { from, to: 'never' }
  return { client, key: 'k', kind: 'cas', input, output: false, invoked, returned: invoked + 1 }
}
const writeA: Operation = { client: 'w', key: 'k', kind: 'write', input: 'a', invoked: 1, returned: 2 }

test('keeps the earliest unobserved writes to explain cas mismatches', () => {
  const history = [pendingWrite('p', 0, 0), pendingWrite('q', 1, 6), pendingWrite('r', 2, 7), writeA]
  const mismatches = [casMismatch('s', 'a', 4), casMismatch('t', 'z', 20)]
  expect(checkKey([...history, ...mismatches], 1000).outcome).toBe('found')
  expect(checkKey([...history.slice(1), ...mismatches], 1000).outcome).toBe('none')
})

test('an unobserved write of the expected value does not explain a cas mismatch', () => {
  const history = [pendingWrite('p', 'a', 0), writeA, casMismatch('s', 'a', 4)]
  expect(checkKey(history, 1000).outcome).toBe('none')
  expect(checkKey([...history, pendingWrite('q', 'b', 3)], 1000).outcome).toBe('found')
})

test('the search visits sets of concurrent writes instead of their orders', () => {
  // The history is not linearizable, so the search is exhaustive. 14 writes have 14! orders but only 2^14
  // subsets.
  const writes = Array.from({ length: 14 }, (_, client): Operation => {
    return { client, key: 'k', kind: 'write', input: client % 2, invoked: 0, returned: 100 }
  })
  // The last read returns the value of `writeA`, which was overwritten before the first read.
  const reads = [0, 1, 0, 1, 0, 1, 0, 1, 0, 1, 0, 1, 0, 1, 'a'].map((output, i): Operation => {
    return { client: 20 + i, key: 'k', kind: 'read', output, invoked: 10 + 2 * i, returned: 11 + 2 * i }
  })
  expect(checkKey([...writes, ...reads, writeA], 14 * 2 ** 15, 'search').outcome).toBe('none')
})
