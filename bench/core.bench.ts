/** Compares the CPU cost of RawNode with etcd-io/raft and raft-rs. See bench/README.md. */

import { median, medianRatio, roundTo, spread } from '../tools/support/statistics.ts'
import { buildVariants } from './core/libraries.ts'
import { type Measurement, measureVariants, type Schedule } from './core/runner.ts'
import { type Benchmark, logProgress } from './report.ts'

export interface CoreOptions {
  readonly libraries: readonly string[]
  readonly quick?: true
}

interface CoreResult {
  readonly bench: 'core'
  readonly implementation: string
  readonly version: string
  readonly runtime: string
  readonly inFlight: number
  /** Median rate by the CPU time of all threads. */
  readonly entriesPerCpuSecond: number
  /** Half the range of the rates, as a percentage of their median. */
  readonly spreadPercent: number
  /** Speedup of quorate: the median of the per-turn ratios. */
  readonly ratio: number
}

const full: Schedule = { turns: 11, turnMs: 150, warmUpMs: 1000, initialWarmUpMs: 2000 }
const quick: Schedule = { turns: 5, turnMs: 80, warmUpMs: 500, initialWarmUpMs: 1000 }
const inFlightLevels = [1, 16, 64, 256, 1024]

export function coreBenchmark(options: CoreOptions): Benchmark<CoreResult> {
  return {
    async run(report) {
      const variants = await buildVariants(options.libraries)
      const schedule = options.quick ? quick : full
      for await (const measurements of measureVariants(variants, inFlightLevels, schedule)) {
        const quorate = measurements[0] as Measurement
        logProgress(`measured ${quorate.workload.inFlight} in flight`)
        for (const measurement of measurements) report(summarize(measurement, quorate))
      }
    },
    rows: (result) => [
      {
        'in flight': result.inFlight,
        implementation: `${result.implementation} ${result.version}`,
        'entries/CPU s': result.entriesPerCpuSecond,
        '± %': result.spreadPercent,
        'quorate speedup': result.ratio,
      },
    ],
  }
}

function summarize(measurement: Measurement, quorate: Measurement): CoreResult {
  const { name, version, runtime, workload } = measurement
  return {
    bench: 'core',
    implementation: name,
    version,
    runtime,
    inFlight: workload.inFlight,
    entriesPerCpuSecond: Math.round(median(rates(measurement))),
    spreadPercent: Math.round(spread(rates(measurement)) * 100),
    ratio: roundTo(medianRatio(rates(quorate), rates(measurement)), 2),
  }
}

function rates({ turns }: Measurement): number[] {
  return turns.map(({ entries, cpuMicros }) => (entries * 1e6) / cpuMicros)
}
