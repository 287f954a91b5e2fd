/** Child process of `main.ts`, bundled with one mutant. Simulates seeds until one fails and prints the result as JSON. */

import { type SimulatorName, simulators } from '../sim/simulators.ts'

/** The first failure that a search found. */
export interface Detection {
  readonly seedsTried: number
  readonly invariant: string
  readonly message: string
  /** Number of events in the shrunk run; null without `--shrink`. */
  readonly events: number | null
}

const simulator = simulators[process.argv[2] as SimulatorName]
const [firstSeed = 0, maxSeeds = 0, seconds = 0, shrinkFlag = 0] = process.argv.slice(3).map(Number)

process.stdout.write(`${JSON.stringify(await search())}\n`)

async function search(): Promise<Detection | null> {
  for (let i = 0; i < maxSeeds; i++) {
    const result = await simulator.run(firstSeed + i, seconds)
    const { failure } = result
    if (failure === null) continue
    const events = shrinkFlag === 1 ? await result.shrink() : null
    return { seedsTried: i + 1, invariant: failure.invariant, message: failure.message, events }
  }
  return null
}
