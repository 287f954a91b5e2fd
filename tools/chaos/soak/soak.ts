/** Tracks memory and WAL size under a steady load, and optionally the latency impact of adding a node. */

import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { dataDirectory } from '../../../examples/kv/cli/local-node.ts'
import { ClusterClient, errorMessage, parseResponse } from '../../../examples/kv/client.ts'
import type { LocalCluster } from '../../../examples/kv/harness/local-cluster.ts'
import { median } from '../../../bench/statistics.ts'
import { startLoad } from './background-load.ts'
import { formatLatency, Latencies, type LatencySummary } from './latencies.ts'

export interface SoakOptions {
  readonly minutes: number
  /** Writes per second. */
  readonly rate: number
  readonly connections?: number
  /** If positive, preload this many MiB and add a node at the end of the run. */
  readonly joinMb: number
}

interface Sample {
  readonly puts: number
  readonly p99: number
  /** Maximum over all nodes. */
  readonly memoryMiB: number
  readonly walMiB: number
}

export interface SoakReport extends LatencySummary {
  readonly minutes: number
  readonly putsPerSecond: number
  readonly failed: number
  /** Growth of the median memory from the second fifth of the run to the last fifth. */
  readonly memoryGrowthPercent: number
  readonly maxWalMiB: number
  /** The new node's catch-up time, the p99 write latency during catch-up, and its ratio to the baseline p99. */
  readonly join: { readonly seconds: number; readonly p99: number; readonly p99Ratio: number } | null
  readonly samples: readonly Sample[]
  /** Number of samples without any acknowledged write. */
  readonly stalledSamples: number
  readonly errors: readonly string[]
}

const samplesPerRun = 60
const MiB = 2 ** 20

export async function runSoak(
  cluster: LocalCluster,
  { minutes, rate, connections = 256, joinMb }: SoakOptions,
  log: (line: string) => void,
): Promise<SoakReport> {
  const { addresses, signal } = cluster
  const client = new ClusterClient(addresses)
  signal.addEventListener('abort', () => client.close())
  if (joinMb > 0) await preload(cluster, client, joinMb)

  const overall = new Latencies()
  let currentInterval = new Latencies()
  let failed = 0
  const start = performance.now()
  const stopLoad = startLoad({
    addresses,
    connections,
    rate,
    onResult(succeeded, sentAt) {
      if (succeeded)
        for (const latencies of [overall, currentInterval]) latencies.record(performance.now() - sentAt)
      else failed++
    },
  })
  try {
    const samples: Sample[] = []
    const intervals: Latencies[] = []
    const intervalSeconds = Math.max((minutes * 60) / samplesPerRun, 1)
    while (secondsSince(start) < minutes * 60) {
      currentInterval = new Latencies()
      await sleep(intervalSeconds * 1000, null, { signal }).catch(() => null)
      // Discard a partial interval, which could look like a stall.
      if (signal.aborted) break
      const sample = await takeSample(cluster, currentInterval)
      samples.push(sample)
      intervals.push(currentInterval)
      const { puts, p99, memoryMiB, walMiB } = sample
      log(
        `${Math.round(secondsSince(start))} s: ${puts} puts, p99 ${p99} ms, memory ${memoryMiB} MiB, WAL ${walMiB} MiB`,
      )
    }
    if (samples.length === 0) signal.throwIfAborted()

    const errors: string[] = []
    let joinResult: SoakReport['join'] = null
    if (joinMb > 0 && !signal.aborted) {
      const id = cluster.ids.length + 1
      // Keep the cost of process startup out of both the baseline and the measurement.
      currentInterval = new Latencies()
      cluster.start(id)
      await cluster.waitFor(`node ${id} to start`, () => cluster.status(id))
      currentInterval = new Latencies()
      try {
        const seconds = await waitUntilReady(cluster, id)
        const p99 = currentInterval.percentile(99)
        const baseline = baselineP99(intervals, Math.round(seconds / intervalSeconds))
        joinResult = { seconds: round(seconds), p99, p99Ratio: round(p99 / baseline) }
      } catch (error) {
        errors.push(`Cannot add node ${id}: ${(error as Error).message}`)
      }
    }

    return {
      minutes: round(secondsSince(start) / 60),
      putsPerSecond: Math.round(overall.count / secondsSince(start)),
      failed,
      ...overall.summary(),
      memoryGrowthPercent: round(100 * (medianMemory(samples, 0.8, 1) / medianMemory(samples, 0.2, 0.4) - 1)),
      maxWalMiB: Math.max(...samples.map(({ walMiB }) => walMiB)),
      join: joinResult,
      samples,
      stalledSamples: samples.filter(({ puts }) => puts === 0).length,
      errors: [...cluster.unexpectedExits, ...errors],
    }
  } finally {
    stopLoad()
    client.close()
  }
}

/** Writes `sizeMiB` of values and snapshots every node, so that a new node receives them as a snapshot. */
async function preload(cluster: LocalCluster, client: ClusterClient, sizeMiB: number): Promise<void> {
  const body = Buffer.alloc(MiB / 4, 'y')
  for (let i = 0; i < 4 * sizeMiB; i++) {
    cluster.signal.throwIfAborted()
    const response = await client.request({ method: 'PUT', path: `/kv/large-${i}`, body }, 60_000)
    if (response.status >= 400) throw new Error(`Cannot preload data: ${errorMessage(response)}`)
  }
  for (const node of client.nodes)
    parseResponse<{ index: number }>(
      await node.request({ method: 'POST', path: '/snapshot' }, 120_000),
      'index',
    )
}

/** Waits until a new node has caught up and promoted itself, and returns the elapsed seconds. */
async function waitUntilReady(cluster: LocalCluster, id: number): Promise<number> {
  const start = performance.now()
  return cluster.waitFor(`node ${id} to become a voter`, async () =>
    (await cluster.status(id))?.health === 'ready' ? secondsSince(start) : null,
  )
}

/**
 * Returns the median p99 over all windows of `windowSize` consecutive intervals. Slow requests come in
 * bursts, so p99 values are comparable only between periods of equal length.
 */
function baselineP99(intervals: readonly Latencies[], windowSize: number): number {
  const size = Math.min(Math.max(windowSize, 1), intervals.length)
  return median(
    Array.from({ length: intervals.length - size + 1 }, (_, first) => {
      const merged = new Latencies()
      for (const interval of intervals.slice(first, first + size)) merged.merge(interval)
      return merged.percentile(99)
    }),
  )
}

async function takeSample(cluster: LocalCluster, latencies: Latencies): Promise<Sample> {
  const statuses = await Promise.all(cluster.ids.map((id) => cluster.status(id)))
  const walSizes = cluster.ids.map((id) =>
    segmentsSize(join(dataDirectory(cluster.options.directory, id), 'raft')),
  )
  return {
    puts: latencies.count,
    p99: latencies.percentile(99),
    memoryMiB: round(Math.max(...statuses.map((status) => status?.memoryBytes ?? 0)) / MiB),
    walMiB: round(Math.max(...walSizes) / MiB),
  }
}

/** Returns the total size of the log segments, without the snapshots. */
function segmentsSize(directory: string): number {
  const segments = readdirSync(directory).filter((name) => name.endsWith('.wal'))
  // Compaction may delete a segment between the listing and the stat call.
  const stats = segments.map((name) => statSync(join(directory, name), { throwIfNoEntry: false }))
  return stats.reduce((sum, stat) => sum + (stat?.size ?? 0), 0)
}

/** Returns the median memory between two fractions of the run. */
function medianMemory(samples: readonly Sample[], from: number, to: number): number {
  const range = samples.slice(Math.floor(samples.length * from), Math.ceil(samples.length * to))
  return median(range.map(({ memoryMiB }) => memoryMiB))
}

const secondsSince = (start: number): number => (performance.now() - start) / 1000
const round = (value: number): number => Math.round(value * 100) / 100

export function formatSoak(report: SoakReport): string[] {
  const lines = [
    `${report.putsPerSecond} puts/s for ${report.minutes} minutes, ${report.failed} failed`,
    formatLatency(report),
    `memory growth: ${report.memoryGrowthPercent}%, largest WAL: ${report.maxWalMiB} MiB`,
    `stalled samples: ${report.stalledSamples} of ${report.samples.length}`,
  ]
  if (report.join !== null) {
    const { seconds, p99, p99Ratio } = report.join
    lines.push(`new node caught up in ${seconds} s, with p99 at ${p99} ms (${p99Ratio}x baseline)`)
  }
  return [...lines, ...report.errors]
}
