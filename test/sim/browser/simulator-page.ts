/** What the page runs: the simulator as it is, bundled for browsers. */

import { randomConfig, simulate } from '../../../src/sim/index.ts'

const runner = globalThis as typeof globalThis & {
  hashesOf: (seeds: readonly number[], ms: number) => string[]
}

runner.hashesOf = (seeds, ms) => seeds.map((seed) => simulate({ ...randomConfig(seed), faultyMs: ms }).hash)
