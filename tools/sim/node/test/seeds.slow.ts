import { expect, test } from 'vitest'
import { configOf } from '../config.ts'
import { checkRun } from './seeds.ts'

const seeds = Array.from({ length: 100 }, (_, i) => i + 1)

test.each(seeds)('a simulated cluster satisfies every invariant with seed %d', async (seed) => {
  const { calls } = await checkRun(configOf(seed, 10))
  expect(calls.total).toBeGreaterThan(0)
})

test('the clients do not retry an evicted key that they have given to another command', async () => {
  const { coverage } = await checkRun(configOf(270_108_145, 10))
  // A change to the simulator can give the seed a run without evictions. Choose another seed then.
  expect([...coverage.keys()].join()).toContain('key evicted')
})
