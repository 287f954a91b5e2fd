import { test } from 'vitest'
import { checkSeed } from './seeds.ts'

const seeds = Array.from({ length: 200 }, (_, i) => i + 1)

test.each(seeds)('a simulated cluster satisfies every invariant with seed %d', (seed) => {
  checkSeed(seed)
})
