import { describe, expect, test } from 'vitest'
import { randomConfig } from '../config.ts'
import { simulateRawNode } from '../simulate.ts'

/** Declares a test for each seed from `first` to `last`. */
export function testSeeds(first: number, last: number): void {
  const seeds = Array.from({ length: last - first + 1 }, (_, i) => first + i)
  describe('a simulated cluster', () => {
    test.each(seeds)('satisfies every invariant and replays identically with seed %d', (seed) => {
      const config = { ...randomConfig(seed), faultPhaseMs: 2_000 }
      const result = simulateRawNode(config)
      expect(result.failure).toBeNull()
      expect(result.steps).toBeGreaterThan(300)
      // Replaying without the checkers also shows that they do not affect the run.
      expect(simulateRawNode(config, { unchecked: true }).hash).toBe(result.hash)
    })
  })
}
