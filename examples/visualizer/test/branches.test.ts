import { expect, test } from 'vitest'
import { Branches } from '../session/branches.ts'
import { defaultRecording } from '../session/default-run.ts'
import { SimSource } from '../source/simulated.ts'

test('records the parent and fork time of each branch', () => {
  const tree = new Branches('root')
  tree.fork(10, 'crash', 'a')
  tree.fork(20, 'heal', 'b')
  tree.select(0)
  tree.fork(5, 'pause', 'c')
  expect(tree.all.map(({ id, parent, forkedAt }) => [id, parent, forkedAt])).toEqual([
    [0, null, 0],
    [1, 0, 10],
    [2, 1, 20],
    [3, 0, 5],
  ])
  expect(tree.active.value).toBe('c')
  expect(tree.rows().map(({ branch }) => branch.value)).toEqual(['root', 'a', 'b', 'c'])
  expect(tree.select(99).value).toBe('c')
})

test('treats simulated time as lookahead until it has been displayed', () => {
  const run = new SimSource(defaultRecording(7))
  run.advance(2_000_000)
  run.markDisplayed(1_000_000)
  expect(run.isLookahead(1_000_000)).toBe(true)
  expect(run.isLookahead(999_999)).toBe(false)
  run.markDisplayed(2_000_000)
  expect(run.isLookahead(1_000_000)).toBe(false)
})
