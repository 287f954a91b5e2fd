import { expect, test } from 'vitest'
import { configOf } from '../config.ts'
import { checkRun } from './seeds.ts'

const seeds = Array.from({ length: 100 }, (_, i) => i + 1)

test.each(seeds)('a simulated cluster satisfies every invariant with seed %d', async (seed) => {
  const { calls } = await checkRun(configOf(seed, 10))
  expect(calls.total).toBeGreaterThan(0)
})
