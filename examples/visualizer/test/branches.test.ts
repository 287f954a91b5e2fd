import { expect, test } from 'vitest'
import { Branches } from '../session/branches.ts'
import { firstRecording } from '../session/first.ts'
import { Simulated } from '../source/simulated.ts'

test('branches are kept as a tree, each where it left its parent', () => {
  const tree = new Branches('root')
  tree.fork(10, 'crash', 'a')
  tree.fork(20, 'heal', 'b')
  tree.select(0)
  tree.fork(5, 'pause', 'c')
  expect(tree.all.map(({ id, parent, from }) => [id, parent, from])).toEqual([
    [0, null, 0],
    [1, 0, 10],
    [2, 1, 20],
    [3, 0, 5],
  ])
  expect(tree.active.value).toBe('c')
  expect(tree.placed().map(({ branch }) => branch.value)).toEqual(['root', 'a', 'b', 'c'])
  expect(tree.select(99).value).toBe('c')
})

test("a future that was only looked for is nobody's past; one that was shown is", () => {
  const run = new Simulated(firstRecording(7))
  run.advance(2_000_000)
  run.see(1_000_000)
  expect(run.isForeseen(1_000_000)).toBe(true)
  expect(run.isForeseen(999_999)).toBe(false)
  run.see(2_000_000)
  expect(run.isForeseen(1_000_000)).toBe(false)
})
