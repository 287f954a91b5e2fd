/** Derives results and targets from the measurements at one concurrency level. */

import { loadavg } from 'node:os'
import { atLeast, atMost, type Row, type Target } from '../report.ts'
import { median, medianRatio, roundTo, spread } from '../statistics.ts'
import type { Measurement } from './runner.ts'

export interface CoreResult {
  readonly bench: 'core'
  readonly implementation: string
  readonly version: string
  readonly runtime: string
  readonly nodes: number
  readonly inFlight: number
  readonly payloadBytes: number
  /** Median rate by wall time. */
  readonly entriesPerSecond: number
  /** Median rate by the CPU time of all threads. */
  readonly entriesPerCpuSecond: number
  /** Half the range of the CPU rates, as a percentage of their median. */
  readonly spreadPercent: number
  /** Speedup of quorate by CPU time: the median of the per-turn ratios. */
  readonly ratio: number
  /** The same for quorate without coalesced appends. */
  readonly uncoalescedRatio: number
  /** Speedup of quorate by wall time. */
  readonly wallRatio: number
  /** CPU time per entry relative to the same implementation with three nodes. */
  readonly relativeCost: number
  /** Bytes allocated by all nodes, excluding the payload. */
  readonly bytesPerEntry: number
  /** The machine's one-minute load average. */
  readonly loadAverage: number
}

/** Target speedup over etcd-io/raft, by proposals in flight. */
const minEtcdSpeedups: Readonly<Record<number, number>> = { 1: 2, 64: 5, 256: 5 }

/** Returns one result per measurement, ordered by cluster size. */
export function summarize(measurements: readonly Measurement[]): CoreResult[] {
  const results = measurements.map((measurement): CoreResult => {
    const { name, version, runtime, bytesPerEntry } = measurement
    const { nodes, inFlight, payloadBytes } = measurement.workload
    const baseline = find(measurements, 'quorate', nodes)
    return {
      bench: 'core',
      implementation: name,
      version,
      runtime,
      nodes,
      inFlight,
      payloadBytes,
      entriesPerSecond: Math.round(median(wallRates(measurement))),
      entriesPerCpuSecond: Math.round(median(cpuRates(measurement))),
      spreadPercent: Math.round(spread(cpuRates(measurement)) * 100),
      ratio: roundTo(speedup(baseline, measurement), 2),
      uncoalescedRatio: roundTo(speedup(find(measurements, 'quorate, not coalesced', nodes), measurement), 2),
      wallRatio: roundTo(medianRatio(wallRates(baseline), wallRates(measurement)), 2),
      relativeCost: roundTo(speedup(find(measurements, name, 3), measurement), 2),
      bytesPerEntry,
      loadAverage: roundTo(loadavg()[0] ?? 0, 2),
    }
  })
  return results.toSorted((a, b) => a.nodes - b.nodes)
}

export function coreRows(result: CoreResult): Row[] {
  return [
    {
      'in flight': result.inFlight,
      nodes: result.nodes,
      implementation: `${result.implementation} ${result.version}`,
      'entries/CPU s': result.entriesPerCpuSecond,
      '± %': result.spreadPercent,
      'quorate speedup': result.ratio,
      'bytes/entry': result.bytesPerEntry,
    },
  ]
}

export function coreTargets(result: CoreResult): Target[] {
  const { implementation, nodes, inFlight, ratio } = result
  const name = (metric: string): string => `${metric}, ${inFlight} in flight`
  if (nodes === 5)
    return implementation === 'quorate'
      ? [atMost(name('cost of 5 nodes vs. 3'), result.relativeCost, 5 / 3)]
      : []
  const comparison = name(`quorate vs. ${implementation}`)
  switch (implementation) {
    case 'quorate': {
      if (inFlight > 1 && inFlight < 64) return []
      return [atMost(name('bytes allocated per entry'), result.bytesPerEntry, inFlight === 1 ? 2500 : 300)]
    }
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

function find(measurements: readonly Measurement[], name: string, nodes: number): Measurement {
  const found = measurements.find(
    (measurement) => measurement.name === name && measurement.workload.nodes === nodes,
  )
  if (!found) throw new Error(`Missing the measurement of ${name} with ${nodes} nodes`)
  return found
}

function speedup(subject: Measurement, other: Measurement): number {
  return medianRatio(cpuRates(subject), cpuRates(other))
}

function cpuRates({ turns }: Measurement): number[] {
  return turns.map(({ entries, cpuMicros }) => (entries * 1e6) / cpuMicros)
}

function wallRates({ turns }: Measurement): number[] {
  return turns.map(({ entries, wallMicros }) => (entries * 1e6) / wallMicros)
}
