/** Measures how the CPU time per entry grows with the cluster size and the log index. */

import { Cluster, type ClusterOptions } from './cluster.ts'
import { atMost, type Benchmark } from './report.ts'
import { median, roundTo, spread } from './statistics.ts'

interface GrowthResult {
  readonly bench: 'growth'
  readonly comparison: string
  readonly nodes: number
  readonly inFlight: number
  readonly payloadBytes: number
  /** Medians of the turns. */
  readonly nsPerEntry: number
  readonly baselineNsPerEntry: number
  /** Median of the per-turn ratios to the baseline. */
  readonly ratio: number
  readonly spreadPercent: number
  readonly maxRatio: number
}

const turns = 5
const shortLogEntries = 10_000
const longLogEntries = 10_000_000

export const growthBenchmark: Benchmark<GrowthResult> = {
  run,
  rows: (result) => [
    {
      comparison: result.comparison,
      'in flight': result.inFlight,
      'ns/entry': result.nsPerEntry,
      baseline: result.baselineNsPerEntry,
      ratio: result.ratio,
      '± %': result.spreadPercent,
    },
  ],
  targets: ({ comparison, inFlight, ratio, maxRatio }) => [
    atMost(`cost of ${comparison}, ${inFlight} in flight`, ratio, maxRatio),
  ],
}

function run(report: (result: GrowthResult) => void): void {
  for (const inFlight of [1, 16, 64, 256, 1024]) report(compareClusterSizes(inFlight))
  report(compareLogIndexes())
}

function clusterOptions(nodes: number, inFlight: number): ClusterOptions {
  return { nodes, inFlight, payloadBytes: 100, coalesceAppends: true, compactEvery: 10_000 }
}

/** Compares five nodes with three. The cost should grow at most linearly. */
function compareClusterSizes(inFlight: number): GrowthResult {
  const [three, five] = [new Cluster(clusterOptions(3, inFlight)), new Cluster(clusterOptions(5, inFlight))]
  const entries = inFlight === 1 ? 20_000 : 100_000
  for (const cluster of [three, five, three, five]) cluster.run(entries)
  return compare('5 nodes vs. 3', clusterOptions(5, inFlight), 5 / 3, () => [
    nsPerEntry(three, entries),
    nsPerEntry(five, entries),
  ])
}

/** Compares a long-running cluster with a new one. */
function compareLogIndexes(): GrowthResult {
  const options = clusterOptions(3, 64)
  const longRunning = new Cluster(options)
  longRunning.run(longLogEntries)
  return compare('log index 10 M vs. 10 k', options, 1.15, () => {
    const fresh = new Cluster(options)
    fresh.run(shortLogEntries)
    return [nsPerEntry(fresh, 100_000), nsPerEntry(longRunning, 100_000)]
  })
}

/** @param turn - returns the nanoseconds per entry of the baseline and of the scaled cluster */
function compare(
  comparison: string,
  { nodes, inFlight, payloadBytes }: ClusterOptions,
  maxRatio: number,
  turn: () => readonly [number, number],
): GrowthResult {
  const samples = Array.from({ length: turns }, turn)
  const ratios = samples.map(([baseline, scaled]) => scaled / baseline)
  return {
    bench: 'growth',
    comparison,
    nodes,
    inFlight,
    payloadBytes,
    nsPerEntry: Math.round(median(samples.map(([, scaled]) => scaled))),
    baselineNsPerEntry: Math.round(median(samples.map(([baseline]) => baseline))),
    ratio: roundTo(median(ratios), 2),
    spreadPercent: Math.round(spread(ratios) * 100),
    maxRatio: roundTo(maxRatio, 2),
  }
}

function nsPerEntry(cluster: Cluster, entries: number): number {
  const [start, before] = [process.cpuUsage(), cluster.committed]
  cluster.run(entries)
  const { user, system } = process.cpuUsage(start)
  return ((user + system) * 1000) / (cluster.committed - before)
}
