import { expect, test } from 'vitest'
import { lastOf, partOf } from '../../src/core/list-parts.ts'

test('the last of a list is what lies at its end, and of an empty one there is none', () => {
  expect(lastOf([1, 2, 3])).toBe(3)
  expect(lastOf([])).toBeUndefined()
  expect(lastOf(Object.assign([1, 2], { at: () => 7, '-1': 8 }))).toBe(2)
  expect(lastOf(Object.assign([], { '-1': 8 }))).toBeUndefined()
})

test.each([
  [0, 0, []],
  [1, 2, ['b']],
  [1, 3, ['b', 'c']],
  [0, 4, ['a', 'b', 'c', 'd']],
])('the part of a list in [%i, %i) is a copy of just that', (from, to, part) => {
  const list = ['a', 'b', 'c', 'd']
  expect(partOf(list, from, to)).toStrictEqual(part)
  expect(partOf(list, from, to)).not.toBe(list)
})
