import { expect, test } from 'vitest'
import { Rng, mix } from '../env/rng.ts'

function draws(rng: Rng, count: number): number[] {
  return Array.from({ length: count }, () => rng.next())
}

test('Rng returns the pinned values that saved seeds depend on', () => {
  expect(draws(new Rng(1), 5)).toEqual([2637560096, 1457554417, 3639383406, 2277824838, 3019002847])
  expect(draws(new Rng(1).fork('network', 2, 3), 3)).toEqual([4074653014, 3379184083, 2192600449])
  const rng = new Rng(0xffff_ffff)
  expect([rng.next(), rng.below(6), rng.exponential(1_000), rng.between(3, 9)]).toEqual([
    1385021762, 2, 1908, 3,
  ])
  expect([mix(0, 0), mix(1, 2), mix(2, 1)]).toEqual([1581759359, -655583890, -901932635])
})
