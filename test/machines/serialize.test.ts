import fc from 'fast-check'
import { expect, test } from 'vitest'
import { deserialize, serialize } from '../../src/machines/serialize.ts'
import { TimeSlice } from '../../src/machines/time-slice.ts'

function roundTrip<T>(value: T): Promise<T> {
  const bytes = Buffer.concat([...serialize(value)])
  return deserialize([bytes.subarray(0, 3), bytes.subarray(3)], new TimeSlice()) as Promise<T>
}

test('reproduces plain data', () => {
  const data = fc.anything({
    withBigInt: true,
    withDate: true,
    withMap: true,
    withSet: true,
    withNullPrototype: true,
  })
  const property = fc.asyncProperty(data, async (value) => {
    expect(await roundTrip([value])).toStrictEqual([value])
  })
  return fc.assert(property, { seed: 1 })
})

test('keeps shared objects and cycles, also across chunks', async () => {
  const shared = { bytes: Buffer.of(1), date: new Date(5), own: JSON.parse('{"__proto__":1}') as object }
  const state = {
    first: shared,
    filler: Array.from({ length: 20_000 }, (_, i) => [i]),
    index: new Map<object, unknown>(),
  }
  state.index.set(shared, state).set(shared.date, shared.bytes)
  expect([...serialize(state)].length).toBeGreaterThan(10)
  const copy = await roundTrip(state)
  expect(copy.first).toStrictEqual(shared)
  expect(copy.index.get(copy.first)).toBe(copy)
  expect(copy.index.get(copy.first.date)).toBe(copy.first.bytes)
})

test.each([
  ['an instance of URL', new URL('http://a')],
  ['a function', () => {}],
  ['a frozen or sealed object', Object.freeze({})],
  ['an object that inherits properties', Object.create({ a: 1 }) as object],
  ['an object whose property a is', Object.defineProperty({}, 'a', { get: () => 1, enumerable: true })],
  ['an array with holes', Array.from({ length: 1 }).concat(Array<unknown>(1))],
  ['a Set with properties', Object.assign(new Set(), { a: 1 })],
])('reports %s with its path', (what, value) => {
  expect(() => [...serialize({ users: new Map([['ann', [0, value]]]) })]).toThrow(
    `\`users.ann.1\` is ${what}`,
  )
})
