/** Seeds of the simulator as tests, fifty to a file: the files of a run are shared out between the cores. */

import { describe, expect, test } from 'vitest'
import { simulate } from '../../../src/sim/run.ts'
import { randomConfig } from '../../../src/sim/setup.ts'

/** Declares a test for each seed from `first` to `last`. */
export function testSeeds(first: number, last: number): void {
  const seeds = Array.from({ length: last - first + 1 }, (_, i) => first + i)
  describe('a simulated cluster keeps every invariant, and does the same twice', () => {
    test.each(seeds)('with seed %d', (seed) => {
      const setup = { ...randomConfig(seed), faultyMs: 2_000 }
      const outcome = simulate(setup)
      expect(outcome.failure).toBeNull()
      expect(outcome.events).toBeGreaterThan(300)
      // Without what only looks: that changes nothing either.
      expect(simulate(setup, { unchecked: true }).hash).toBe(outcome.hash)
    })
  })
}
