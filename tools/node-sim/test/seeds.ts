import { simulate } from '../index.ts'
import { describe, expect, test } from 'vitest'

const machines = ['sync', 'async', 'disk'] as const

/** Declares a test for each seed from `first` to `last`. With `groups`, the seeds run hosts. */
export function testSeeds(first: number, last: number, durationMs: number, groups = 0): void {
  const seeds = Array.from({ length: last - first + 1 }, (_, i) => first + i)
  describe(`a simulated cluster of ${groups === 0 ? 'RaftNodes' : 'RaftHosts'}`, () => {
    test.each(seeds)('satisfies every invariant and replays identically with seed %d', async (seed) => {
      const options = { seed, durationMs, groups, machine: machines[seed % machines.length] }
      const summary = await simulate(options)
      expect(summary.simulatedMs).toBeGreaterThan(durationMs)
      expect(await simulate(options)).toEqual(summary)
    })
  })
}
