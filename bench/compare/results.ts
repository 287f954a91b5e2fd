/** Derives results and targets from the measurements at one concurrency level. */

import { loadavg } from 'node:os'
import { allocationTargets } from '../core.bench.ts'
import { atLeast, atMost, type Target } from '../report.ts'
import { median, medianRatio, roundTo, spread } from '../statistics.ts'
import type { Measurement } from './runner.ts'

export interface ComparisonResult {
  readonly bench: 'peers'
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
  /** Speedup of quorate by wall time. */
  readonly wallRatio: number
  /** Bytes allocated by all nodes, excluding the payload. */
  readonly bytesPerEntry: number
  /** The machine's one-minute load average. */
  readonly loadAverage: number
}

/** Target speedup over etcd-io/raft, by proposals in flight. */
const minEtcdSpeedups: Readonly<Record<number, number>> = { 1: 2, 64: 5, 256: 5 }

/** Returns one result per measurement, ordered by cluster size. */
export function summarize(measurements: readonly Measurement[]): ComparisonResult[] {
  const results = measurements.map((measurement): ComparisonResult => {
    const { name, version, runtime, bytesPerEntry } = measurement
    const { nodes, inFlight, payloadBytes } = measurement.workload
    const baseline = find(measurements, 'quorate', nodes)
    if (!baseline) throw new Error(`Missing the quorate baseline for ${nodes} nodes`)
    return {
      bench: 'peers',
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
      wallRatio: roundTo(medianRatio(wallRates(baseline), wallRates(measurement)), 2),
      bytesPerEntry,
      loadAverage: roundTo(loadavg()[0] ?? 0, 2),
    }
  })
  return results.toSorted((a, b) => a.nodes - b.nodes)
}

/** Evaluates the targets, omitting those for libraries that were not run. */
export function evaluateTargets(measurements: readonly Measurement[]): Target[] {
  const baseline = find(measurements, 'quorate', 3)
  if (!baseline) return []
  const { inFlight } = baseline.workload
  const targets = allocationTargets(inFlight, baseline.bytesPerEntry)

  const expectSpeedup = (name: string, otherName: string, min: number | undefined): void => {
    const subject = find(measurements, name, 3)
    const other = find(measurements, otherName, 3)
    if (subject && other && min !== undefined)
      targets.push(atLeast(`${name} vs. ${otherName}, ${inFlight} in flight`, speedup(subject, other), min))
  }
  expectSpeedup('quorate', 'etcd-io/raft', minEtcdSpeedups[inFlight])
  expectSpeedup('quorate, not coalesced', 'etcd-io/raft', 1)
  if (inFlight >= 64) {
    expectSpeedup('quorate', 'raft-rs', 1)
    expectSpeedup('quorate', 'raft-rs, batch_append', 1)
  }

  const fiveNodes = find(measurements, 'quorate', 5)
  if (fiveNodes)
    targets.push(atMost(`cost of 5 nodes vs. 3, ${inFlight} in flight`, speedup(baseline, fiveNodes), 5 / 3))
  return targets
}

function find(measurements: readonly Measurement[], name: string, nodes: number): Measurement | undefined {
  return measurements.find((measurement) => measurement.name === name && measurement.workload.nodes === nodes)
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
