import { expect } from 'vitest'
import type { Config } from '../config.ts'
import { builtInApplication } from '../counters.ts'
import { run, type RunResult } from '../run.ts'

/** Expects a run to satisfy every invariant, and to replay identically. */
export async function checkRun(config: Config): Promise<RunResult> {
  const result = await run(config, builtInApplication(config))
  expect(result.failure).toBeNull()
  expect(result.simulatedMs).toBeGreaterThan(config.faultPhaseMs)
  expect(await run(config, builtInApplication(config))).toEqual(result)
  return result
}
