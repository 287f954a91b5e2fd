import { simulate } from '../simulate.ts'
import { describe, expect, test } from 'vitest'

const machines = ['sync', 'async', 'disk'] as const

/** Declares a test for each seed from `first` to `last`. */
export function testSeeds(first: number, last: number, durationMs: number): void {
  const seeds = Array.from({ length: last - first + 1 }, (_, i) => first + i)
  describe('a simulated cluster of RaftNodes', () => {
    test.each(seeds)('satisfies every invariant and replays identically with seed %d', async (seed) => {
      const options = { seed, durationMs, machine: machines[seed % machines.length] }
      const summary = await simulate(options)
      expect(summary.simulatedMs).toBeGreaterThan(durationMs)
      expect(await simulate(options)).toEqual(summary)
    })
  })
}
