import { expect } from 'vitest'
import { randomConfig } from '../config.ts'
import { type SimResult, simulateRawNode } from '../simulate.ts'

/** Expects the run of a seed to satisfy every invariant, and to replay identically. */
export function checkSeed(seed: number): SimResult {
  const config = { ...randomConfig(seed), faultPhaseMs: 2_000 }
  const result = simulateRawNode(config)
  expect(result.failure).toBeNull()
  expect(result.steps).toBeGreaterThan(300)

  // Replaying without the checkers also shows that they do not affect the run.
  expect(simulateRawNode(config, { unchecked: true }).hash).toBe(result.hash)
  return result
}
