/**
 * Compares the KV example with etcd: three processes each on loopback, with fsync, under the same load.
 * Rounds alternate between the two, so that background noise affects both.
 */

import { defaultTiming } from '../examples/kv/cli/options.ts'
import { requestShutdown } from '../examples/kv/cli/program.ts'
import { LocalCluster } from '../examples/kv/harness/local-cluster.ts'
import { buildEtcd, EtcdCluster } from './kv/etcd.ts'
import type { LatencySummary } from './kv/latencies.ts'
import { type Load, measureThroughput, type ThroughputReport } from './kv/throughput.ts'
import { atMost, type Benchmark, logProgress } from './report.ts'
import { median, medianRatio, roundTo, spread } from './statistics.ts'

/** One service at one concurrency level. Rates and latencies are medians over the rounds. */
interface KvMeasurement extends LatencySummary {
  readonly putsPerSecond: number
  /** Half the range of the rates, as a percentage of their median. */
  readonly spreadPercent: number
  readonly failed: number
}

interface KvResult {
  readonly bench: 'kv'
  readonly connections: number
  readonly quorate: KvMeasurement
  readonly etcd: KvMeasurement
  readonly etcdVersion: string
  /** quorate's throughput as a multiple of etcd's: the median of the per-round ratios. */
  readonly ratio: number
}

const rounds = 7
const roundSeconds = 2
const warmUpSeconds = 10

export const kvBenchmark: Benchmark<KvResult> = {
  run,
  rows: ({ connections, quorate, etcd, etcdVersion, ratio }) =>
    [
      { service: 'quorate', ratio: 1, ...quorate },
      { service: `etcd ${etcdVersion}`, ratio, ...etcd },
    ].map((row) => ({
      'in flight': connections,
      service: row.service,
      'puts/s': row.putsPerSecond,
      '± %': row.spreadPercent,
      'quorate speedup': row.ratio,
      'p50 ms': row.p50,
      'p99 ms': row.p99,
      'max ms': row.max,
      failed: row.failed,
    })),
  targets: ({ connections, quorate }) => [atMost(`failed puts, ${connections} in flight`, quorate.failed, 0)],
}

async function run(report: (result: KvResult) => void): Promise<void> {
  const { program, version: etcdVersion } = await buildEtcd(logProgress)
  // The servers are detached processes, so they must be stopped explicitly.
  process.on('SIGINT', requestShutdown).on('SIGTERM', requestShutdown)
  await LocalCluster.run({ nodes: 3, port: 22_100, ...defaultTiming }, async (cluster) => {
    const etcd = new EtcdCluster(program, cluster.options.directory, 22_200)
    const runRound = async (connections: number, seconds: number) => {
      const load = { connections, seconds, keys: 1000, valueBytes: 100, signal: cluster.signal }
      return { quorate: await measureQuorate(cluster, load), etcd: await etcd.measureThroughput(load) }
    }
    try {
      await runRound(64, warmUpSeconds)
      for (const connections of [1, 64, 256]) {
        const quorateRounds: ThroughputReport[] = []
        const etcdRounds: ThroughputReport[] = []
        for (let i = 0; i < rounds; i++) {
          const round = await runRound(connections, roundSeconds)
          quorateRounds.push(round.quorate)
          etcdRounds.push(round.etcd)
        }
        report({
          bench: 'kv',
          connections,
          quorate: summarize(quorateRounds),
          etcd: summarize(etcdRounds),
          etcdVersion,
          ratio: roundTo(medianRatio(rates(quorateRounds), rates(etcdRounds)), 2),
        })
      }
      return true
    } finally {
      await etcd.stop()
    }
  })
}

async function measureQuorate(cluster: LocalCluster, load: Load): Promise<ThroughputReport> {
  // List the leader first, so that a single connection goes to it.
  const leaderIndex = (await cluster.waitForLeader()) - 1
  const { addresses } = cluster
  return measureThroughput({
    ...load,
    addresses: [...addresses.slice(leaderIndex), ...addresses.slice(0, leaderIndex)],
  })
}

function rates(reports: readonly ThroughputReport[]): number[] {
  return reports.map(({ putsPerSecond }) => putsPerSecond)
}

function summarize(reports: readonly ThroughputReport[]): KvMeasurement {
  const values = (field: keyof ThroughputReport): number[] => reports.map((report) => report[field])
  return {
    putsPerSecond: median(rates(reports)),
    spreadPercent: Math.round(spread(rates(reports)) * 100),
    failed: values('failed').reduce((sum, count) => sum + count, 0),
    p50: median(values('p50')),
    p99: median(values('p99')),
    max: median(values('max')),
  }
}
