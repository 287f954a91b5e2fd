/** Measures the core's throughput and allocation per committed entry. */

import { performance } from 'node:perf_hooks'
import { measureAllocation } from './allocation.ts'
import { Cluster, type ClusterOptions } from './cluster.ts'
import { atMost, type Benchmark, type Target } from './report.ts'
import { median, spread } from './statistics.ts'

export interface CoreResult {
  readonly bench: 'core'
  readonly nodes: number
  readonly inFlight: number
  readonly payloadBytes: number
  readonly coalesceAppends: boolean
  /** Median over the runs. */
  readonly entriesPerSecond: number
  readonly spreadPercent: number
  /** Bytes allocated by all nodes, excluding the payload. */
  readonly bytesPerEntry: number
}

/** Enough for JIT compilation to finish with one proposal in flight. */
const warmUpEntries = 300_000
const secondsPerRun = 0.4
const runs = 5

export const coreBenchmark: Benchmark<CoreResult> = {
  run,
  rows: (result) => [
    {
      'in flight': result.inFlight,
      coalesced: result.coalesceAppends ? 'yes' : 'no',
      'entries/s': result.entriesPerSecond,
      '± %': result.spreadPercent,
      'bytes/entry': result.bytesPerEntry,
    },
  ],
  targets: (result) =>
    result.coalesceAppends ? allocationTargets(result.inFlight, result.bytesPerEntry) : [],
}

/** Returns the allocation target for a three-node cluster, if this concurrency level has one. */
export function allocationTargets(inFlight: number, bytesPerEntry: number): Target[] {
  if (inFlight > 1 && inFlight < 64) return []
  return [
    atMost(`bytes allocated per entry, ${inFlight} in flight`, bytesPerEntry, inFlight === 1 ? 2500 : 300),
  ]
}

function run(report: (result: CoreResult) => void): void {
  for (const coalesceAppends of [true, false]) {
    for (const inFlight of [1, 16, 64, 256, 1024])
      report(measure({ nodes: 3, inFlight, payloadBytes: 100, coalesceAppends, compactEvery: 10_000 }))
  }
}

function measure(options: ClusterOptions): CoreResult {
  const cluster = new Cluster(options)
  cluster.run(warmUpEntries)
  const rates: number[] = []
  for (let i = 0; i < runs; i++) rates.push(measureRate(cluster))
  return {
    bench: 'core',
    nodes: options.nodes,
    inFlight: options.inFlight,
    payloadBytes: options.payloadBytes,
    coalesceAppends: options.coalesceAppends,
    entriesPerSecond: Math.round(median(rates)),
    spreadPercent: Math.round(spread(rates) * 100),
    bytesPerEntry: Math.round(
      measureAllocation((entries) => {
        cluster.run(entries)
      }),
    ),
  }
}

function measureRate(cluster: Cluster): number {
  const entriesPerClockRead = 5_000
  const start = performance.now()
  const committedBefore = cluster.committed
  let seconds = 0
  while (seconds < secondsPerRun) {
    cluster.run(entriesPerClockRead)
    seconds = (performance.now() - start) / 1000
  }
  return (cluster.committed - committedBefore) / seconds
}
