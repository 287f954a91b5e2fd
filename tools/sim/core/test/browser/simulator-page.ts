/** Browser entry point that exposes the simulator to the test. */

import { randomConfig, simulateRawNode } from '../../index.ts'

const runner = globalThis as typeof globalThis & {
  hashesOf: (seeds: readonly number[], ms: number) => string[]
}

runner.hashesOf = (seeds, ms) =>
  seeds.map((seed) => simulateRawNode({ ...randomConfig(seed), faultPhaseMs: ms }).hash)
