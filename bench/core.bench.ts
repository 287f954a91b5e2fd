/** Compares the CPU cost of RawNode with etcd-io/raft and raft-rs. See docs/performance.md. */

import { buildVariants } from './core/libraries.ts'
import { type CoreResult, coreRows, coreTargets, summarize } from './core/results.ts'
import { measureVariants, type Schedule } from './core/runner.ts'
import { type Benchmark, logProgress } from './report.ts'

export interface CoreOptions {
  readonly libraries: readonly string[]
  readonly quick?: true
}

const full: Schedule = { turns: 11, turnMs: 150, warmUpMs: 1000, initialWarmUpMs: 2000 }
const quick: Schedule = { turns: 5, turnMs: 80, warmUpMs: 500, initialWarmUpMs: 1000 }
const inFlightLevels = [1, 16, 64, 256, 1024]

export function coreBenchmark(options: CoreOptions): Benchmark<CoreResult> {
  return {
    async run(report) {
      const variants = await buildVariants(options.libraries)
      for await (const measurements of measureVariants(
        variants,
        inFlightLevels,
        options.quick ? quick : full,
      )) {
        logProgress(`measured ${measurements[0]?.workload.inFlight} in flight`)
        for (const result of summarize(measurements)) report(result)
      }
    },
    rows: coreRows,
    targets: coreTargets,
  }
}
