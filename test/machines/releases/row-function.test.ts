import { expect, test } from 'vitest'
import { callRowFunction } from '../../../src/machines/releases/row-function.ts'

interface Row {
  euros?: number
  tags: string[]
  history: object[]
  profile: { limits?: object }
}

const row = (): Row => ({ euros: 1, tags: ['a'], history: [{}], profile: {} })
const call = (value: unknown, convert: (row: never) => unknown): unknown =>
  callRowFunction(convert as never, value, 'key')

test.each<[string, unknown, (row: never) => unknown]>([
  ['a boolean for a row', row(), (one: Row) => delete one.euros],
  ['a number for a row', row(), (one: Row) => 100 * one.euros!],
  ['a number for a row', ['a'], (one: string[]) => one.push('b')],
  ['a number for a row', new Date(0), (one: Date) => one.setFullYear(2000)],
  ['an array for a row', row(), (one: Row) => one.tags.concat('b')],
  ['a part of the row', row(), (one: Row) => (one.profile.limits ??= {})],
  ['a part of the row', row(), (one: Row) => Object.assign(one.profile, { a: 1 })],
  ['a part of the row', row(), (one: Row) => one.history.pop()],
  ['a part of the row', new Map([['a', {}]]), (one: Map<string, object>) => one.get('a')],
  ['null', row(), () => null],
  ['null', 1, () => null],
  ['nothing', row(), (one: Row) => void one.tags.push('b')],
  ['nothing', 1, (one: number) => void (100 * one)],
  ['a promise', row(), (one: Row) => Promise.resolve(one)],
])('a row function fails if it returns %s (%#)', (problem, value, convert) => {
  expect(() => call(value, convert)).toThrow(`the function returned ${problem}`)
})

test.each<[unknown, (row: never) => unknown, unknown]>([
  [{ a: 1 }, (one: object) => one, { a: 1 }],
  [{ a: 1 }, (one: object) => Object.assign(one, { b: 2 }), { a: 1, b: 2 }],
  [{ a: 1, b: 2 }, (one: { a?: number }) => delete one.a && { ...one }, { b: 2 }],
  [{ a: { b: 1 } }, (one: { a: object }) => ({ ...one.a }), { b: 1 }],
  [{ a: 1 }, (one: object) => ({ old: one }), { old: { a: 1 } }],
  [[1], (one: number[]) => one.map(String), ['1']],
  [new Set([1]), (one: Set<number>) => [...one], [1]],
  [1, (cents: number) => ({ cents }), { cents: 1 }],
  [0, Boolean, false],
  [null, (one: null) => one, null],
])('a row function may convert %j (%#)', (value, convert, expected) => {
  expect(call(value, convert)).toEqual(expected)
})
