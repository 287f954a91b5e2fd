/** A common interface to the two simulators. */

import * as fullStackConfig from '../../src/sim/full-stack/config.ts'
import { builtInApplication } from '../../src/sim/full-stack/counters.ts'
import { requiredCoverage as nodeCoverage } from '../../src/sim/full-stack/nodes/scenario.ts'
import * as fullStack from '../../src/sim/full-stack/run.ts'
import { randomConfig } from '../../src/sim/raw-node/config.ts'
import { requiredCoverage } from '../../src/sim/raw-node/coverage.ts'
import { faultKinds } from '../../src/sim/raw-node/faults/faults.ts'
import { shrink } from '../../src/sim/raw-node/shrink.ts'
import { simulateRawNode } from '../../src/sim/raw-node/simulate.ts'

export type SimulatorName = 'full-stack' | 'raw-node'

interface SeedResult {
  readonly failure: { readonly invariant: string; readonly message: string; readonly atMs: number } | null
  readonly simulatedMs: number
  readonly steps: number
  readonly commits: number
  readonly operations: number
  readonly faults: Iterable<readonly [string, number]>
  readonly coverage: ReadonlyMap<string, number>
  /** Repeats the run and returns whether its trace is the same. */
  replays(): boolean | Promise<boolean>
  /** Shrinks a failed run and returns its number of events. */
  shrink(): number | Promise<number>
}

interface Simulator {
  readonly faultKinds: readonly string[]
  readonly requiredCoverage: readonly string[]
  run(seed: number, seconds: number, machine?: fullStackConfig.MachineKind): SeedResult | Promise<SeedResult>
}

export const simulators: Readonly<Record<SimulatorName, Simulator>> = {
  'full-stack': {
    faultKinds: fullStackConfig.faultKinds,
    requiredCoverage: nodeCoverage,
    async run(seed, seconds, machine) {
      const chosen = fullStackConfig.randomConfig(seed)
      const config = { ...chosen, faultPhaseMs: seconds * 1000, machine: machine ?? chosen.machine }
      const app = builtInApplication(config)
      const result = await fullStack.run(config, app)
      const { succeeded, rejected, refused, unknown } = result.calls
      return {
        ...result,
        operations: succeeded + rejected + refused + unknown,
        replays: async () => (await fullStack.run(config, app)).hash === result.hash,
        shrink: async () => (await fullStack.shrink(result, app)).steps,
      }
    },
  },
  'raw-node': {
    faultKinds,
    requiredCoverage,
    run(seed, seconds) {
      const config = { ...randomConfig(seed), faultPhaseMs: seconds * 1000 }
      const result = simulateRawNode(config)
      return {
        ...result,
        faults: Object.entries(result.faults),
        replays: () => simulateRawNode(config, { unchecked: true }).hash === result.hash,
        shrink: () => shrink(result).result.tracedSteps,
      }
    },
  },
}
