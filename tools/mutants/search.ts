/** Child process of `main.ts`, bundled with one mutant. Simulates seeds until one fails and prints the result as JSON. */

import { simulateRawNode } from '../../src/sim/raw-node/simulate.ts'
import { randomConfig } from '../../src/sim/raw-node/config.ts'
import { shrink } from '../../src/sim/raw-node/shrink.ts'

/** The first failure that a search found. */
export interface Detection {
  readonly seedsTried: number
  readonly invariant: string
  readonly message: string
  /** Number of events in the shrunk run; null without `--shrink`. */
  readonly events: number | null
}

const [firstSeed = 0, maxSeeds = 0, faultPhaseMs = 0, shrinkFlag = 0] = process.argv.slice(2).map(Number)

process.stdout.write(`${JSON.stringify(search())}\n`)

function search(): Detection | null {
  for (let i = 0; i < maxSeeds; i++) {
    const result = simulateRawNode({ ...randomConfig(firstSeed + i), faultPhaseMs })
    const { failure } = result
    if (failure === null) continue
    const events = shrinkFlag === 1 ? shrink(result).result.tracedSteps : null
    return { seedsTried: i + 1, invariant: failure.invariant, message: failure.message, events }
  }
  return null
}
