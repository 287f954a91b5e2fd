/** Derives results and targets from the measurements at one concurrency level. */

import { atLeast, type Row, type Target } from '../report.ts'
import { median, medianRatio, roundTo, spread } from '../statistics.ts'
import type { Measurement } from './runner.ts'

export interface CoreResult {
  readonly bench: 'core'
  readonly implementation: string
  readonly version: string
  readonly runtime: string
  readonly inFlight: number
  readonly payloadBytes: number
  /** Median rate by the CPU time of all threads. */
  readonly entriesPerCpuSecond: number
  /** Half the range of the CPU rates, as a percentage of their median. */
  readonly spreadPercent: number
  /** Speedup of quorate by CPU time: the median of the per-turn ratios. */
  readonly ratio: number
  /** The same for quorate without coalesced appends. */
  readonly uncoalescedRatio: number
}

/** Target speedup over etcd-io/raft, by proposals in flight. */
const minEtcdSpeedups: Readonly<Record<number, number>> = { 1: 2, 64: 5, 256: 5 }

export function summarize(measurements: readonly Measurement[]): CoreResult[] {
  return measurements.map((measurement): CoreResult => {
    const { name, version, runtime } = measurement
    const { inFlight, payloadBytes } = measurement.workload
    const baseline = find(measurements, 'quorate')
    return {
      bench: 'core',
      implementation: name,
      version,
      runtime,
      inFlight,
      payloadBytes,
      entriesPerCpuSecond: Math.round(median(cpuRates(measurement))),
      spreadPercent: Math.round(spread(cpuRates(measurement)) * 100),
      ratio: roundTo(speedup(baseline, measurement), 2),
      uncoalescedRatio: roundTo(speedup(find(measurements, 'quorate, not coalesced'), measurement), 2),
    }
  })
}

export function coreRows(result: CoreResult): Row[] {
  return [
    {
      'in flight': result.inFlight,
      implementation: `${result.implementation} ${result.version}`,
      'entries/CPU s': result.entriesPerCpuSecond,
      '± %': result.spreadPercent,
      'quorate speedup': result.ratio,
    },
  ]
}

export function coreTargets(result: CoreResult): Target[] {
  const { implementation, inFlight, ratio } = result
  const name = (metric: string): string => `${metric}, ${inFlight} in flight`
  const comparison = name(`quorate vs. ${implementation}`)
  switch (implementation) {
    case 'etcd-io/raft': {
      const min = minEtcdSpeedups[inFlight]
      return [
        ...(min === undefined ? [] : [atLeast(comparison, ratio, min)]),
        atLeast(name(`quorate, not coalesced vs. ${implementation}`), result.uncoalescedRatio, 1),
      ]
    }
    case 'raft-rs':
    case 'raft-rs, batch_append':
      return inFlight >= 64 ? [atLeast(comparison, ratio, 1)] : []
    default:
      return []
  }
}

function find(measurements: readonly Measurement[], name: string): Measurement {
  const found = measurements.find((measurement) => measurement.name === name)
  if (!found) throw new Error(`Missing the measurement of ${name}`)
  return found
}

function speedup(subject: Measurement, other: Measurement): number {
  return medianRatio(cpuRates(subject), cpuRates(other))
}

function cpuRates({ turns }: Measurement): number[] {
  return turns.map(({ entries, cpuMicros }) => (entries * 1e6) / cpuMicros)
}
