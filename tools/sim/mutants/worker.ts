/** Worker thread, bundled with the switches of `schemata.ts`. Simulates each run that it receives. */

import { parentPort } from 'node:worker_threads'
import { randomConfig } from '../core/config.ts'
import { simulateRawNode } from '../core/simulate.ts'
import * as fullStack from '../node/config.ts'
import { builtInApplication } from '../node/counters.ts'
import { run } from '../node/run.ts'
import { fullStackMutants, rawNodeMutants } from './catalog.ts'

export interface Request {
  readonly id: string
  readonly seed: number
  /** If false, the same run uses the unmodified code. */
  readonly isActive: boolean
}

export interface Failure {
  readonly invariant: string
  readonly message: string
}

async function simulate({ id, seed }: Request): Promise<Failure | null> {
  const mutant = fullStackMutants.find((candidate) => candidate.id === id)
  if (mutant === undefined) {
    // The rules would end most runs before they reach a state that violates an invariant.
    const skipRules = rawNodeMutants.find((candidate) => candidate.id === id)?.invariant !== 'RaftRules'
    return simulateRawNode({ ...randomConfig(seed), faultPhaseMs: 10_000 }, { skipRules }).failure
  }
  const config = { ...fullStack.randomConfig(seed, mutant.faults), machine: mutant.machine ?? 'sync' }
  // Small clusters and the default limits reach fewer situations in the same time.
  if (config.voters < 3 || config.hasDefaults || mutant.needs?.(config) === false) return null
  return (await run(config, builtInApplication(config))).failure
}

// A run creates many errors, and their stack traces are expensive.
Error.stackTraceLimit = 0
parentPort?.on('message', (request: Request) => {
  Object.assign(globalThis, { activeMutant: request.isActive ? request.id : null })
  // The cause of a failure may not be cloneable.
  void simulate(request).then((failure) =>
    parentPort?.postMessage(failure && { invariant: failure.invariant, message: failure.message }),
  )
})
