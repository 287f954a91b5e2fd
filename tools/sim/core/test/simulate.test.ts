import { expect, test } from 'vitest'
import { checkSeed } from './seeds.ts'

// Together, these seeds have both kinds of reads, each with synchronous and with asynchronous writes.
test.each([5, 7, 11, 18, 19])('a simulated cluster satisfies every invariant with seed %d', (seed) => {
  const { config, faults } = checkSeed(seed)

  // A change to the simulator can give a seed a run that tests little. Choose another seed then.
  expect(config.voters).toBeGreaterThanOrEqual(3)
  expect(Object.values(faults).filter((count) => count > 0).length).toBeGreaterThanOrEqual(3)
})
