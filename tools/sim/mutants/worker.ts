/** Worker thread, bundled with the switches of `schemata.ts`. Simulates each run that it receives. */

import { parentPort } from 'node:worker_threads'
import * as fullStack from '../node/config.ts'
import { builtInApplication } from '../node/counters.ts'
import { run as runFullStack } from '../node/run.ts'
import { randomConfig } from '../core/config.ts'
import { simulateRawNode } from '../core/simulate.ts'
import type { SimulatorName } from '../simulators.ts'
import type { Run } from './detections.ts'

export interface Request {
  /** The id of the mutant to activate, or null for the unmodified code. */
  readonly mutant: string | null
  readonly simulator: SimulatorName
  readonly run: Run
}

export interface Result {
  /** The requested run, with the machine and the fault kinds that it had. */
  readonly run: Run
  readonly failure: { readonly invariant: string; readonly message: string } | null
}

const faultPhaseMs = 10_000

async function simulate({ simulator, run }: Request): Promise<Result> {
  const { seed, settings } = run
  if (simulator === 'raw-node')
    return toResult(run, simulateRawNode({ ...randomConfig(settings), seed, faultPhaseMs }))
  const chosen = fullStack.randomConfig(settings, run.faults)
  const machine = run.machine ?? chosen.machine
  const faults = fullStack.faultKinds.filter((kind) => chosen.faults[kind] > 0)
  const config = { ...chosen, seed, machine, faultPhaseMs }
  return toResult({ seed, settings, machine, faults }, await runFullStack(config, builtInApplication(config)))
}

/** Omits the cause of the failure, which may not be cloneable. */
function toResult(run: Run, { failure }: Pick<Result, 'failure'>): Result {
  return { run, failure: failure && { invariant: failure.invariant, message: failure.message } }
}

// A run creates many errors, and their stack traces are expensive.
Error.stackTraceLimit = 0
parentPort?.on('message', (request: Request) => {
  Object.assign(globalThis, { activeMutant: request.mutant })
  void simulate(request).then((result) => parentPort?.postMessage(result))
})
