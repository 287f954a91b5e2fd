/** A common interface to the simulators. */

import { nodeExemptions, rawNodeExemptions } from './common/exemptions.ts'
import { randomConfig } from './core/config.ts'
import { requiredCoverage } from './core/coverage.ts'
import { faultKinds } from './core/faults/faults.ts'
import { shrink } from './core/shrink.ts'
import { simulateRawNode } from './core/simulate.ts'
import * as fullStackConfig from './node/config.ts'
import { builtInApplication } from './node/counters.ts'
import { requiredCoverage as nodeCoverage } from './node/coverage.ts'
import * as fullStack from './node/run.ts'
import { sharesOf } from './node/shares.ts'

export type SimulatorName = 'nodes' | 'raw-node'

interface SeedResult {
  readonly failure: { readonly invariant: string; readonly message: string; readonly atMs: number } | null
  readonly simulatedMs: number
  readonly steps: number
  readonly commits: number
  readonly operations: number
  readonly shares?: Readonly<Record<string, boolean>>
  readonly faults: Iterable<readonly [string, number]>
  readonly coverage: ReadonlyMap<string, number>
  readonly exemptions: ReadonlySet<string>
  /** Repeats the run and returns whether its trace is the same. */
  replays(): boolean | Promise<boolean>
  /** Shrinks a failed run and returns its number of events. */
  shrink(): number | Promise<number>
}

interface Simulator {
  readonly faultKinds: readonly string[]
  readonly requiredCoverage: readonly string[]
  readonly exemptions: readonly string[]
  run(seed: number, seconds: number, machine?: fullStackConfig.MachineKind): SeedResult | Promise<SeedResult>
}

export const simulators: Readonly<Record<SimulatorName, Simulator>> = {
  nodes: {
    faultKinds: fullStackConfig.faultKinds,
    requiredCoverage: nodeCoverage,
    exemptions: nodeExemptions,
    async run(seed, seconds, machine) {
      const config = fullStackConfig.configOf(seed, seconds, machine)
      const app = builtInApplication(config)
      const result = await fullStack.run(config, app)
      return {
        ...result,
        operations: result.calls.total,
        shares: sharesOf(result),
        replays: async () => (await fullStack.run(config, app)).hash === result.hash,
        shrink: async () => (await fullStack.shrink(result, app)).steps,
      }
    },
  },
  'raw-node': {
    faultKinds,
    requiredCoverage,
    exemptions: rawNodeExemptions,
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
