/**
 * Compares the KV example with etcd: three processes each on loopback, with fsync, under the same load.
 * Rounds alternate between the two, so that background noise affects both.
 */

import type { Address } from '../examples/kv/address.ts'
import { defaultTiming } from '../examples/kv/cli/options.ts'
import { requestShutdown } from '../examples/kv/cli/program.ts'
import { LocalCluster } from '../examples/kv/harness/local-cluster.ts'
import { EtcdCluster, etcdPut, installedEtcdVersion } from './kv/etcd.ts'
import type { LatencySummary } from './kv/latencies.ts'
import { kvPut, measureThroughput, type PutRequest, type ThroughputReport } from './kv/throughput.ts'
import { median, spread } from './statistics.ts'

/** One service at one concurrency level. Rates and latencies are medians over the rounds. */
export interface KvMeasurement extends LatencySummary {
  readonly putsPerSecond: number
  /** Half the range of the rates, as a percentage of their median. */
  readonly spreadPercent: number
  readonly failed: number
}

export interface KvResult {
  readonly bench: 'kv'
  readonly connections: number
  readonly quorate: KvMeasurement
  /** `null` if etcd is not installed. */
  readonly etcd: KvMeasurement | null
  readonly etcdVersion: string | null
}

interface Service {
  readonly addresses: readonly Address[]
  readonly put: PutRequest
  waitForLeader(): Promise<number>
}

const rounds = 7
const roundSeconds = 2
const warmUpSeconds = 10

export async function benchKv(report: (result: KvResult) => void): Promise<void> {
  const etcdVersion = installedEtcdVersion()
  // The servers are detached processes, so they must be stopped explicitly.
  process.on('SIGINT', requestShutdown).on('SIGTERM', requestShutdown)
  await LocalCluster.run({ nodes: 3, port: 22_100, ...defaultTiming }, async (cluster) => {
    const { addresses, signal } = cluster
    const etcdCluster = etcdVersion === null ? null : new EtcdCluster(cluster.options.directory, 22_200)
    const quorate: Service = { addresses, put: kvPut, waitForLeader: () => cluster.waitForLeader() }
    const etcd: Service | null = etcdCluster && {
      addresses: etcdCluster.addresses,
      put: etcdPut,
      waitForLeader: () => cluster.waitFor('an etcd leader', () => etcdCluster.leader()),
    }
    try {
      await runRound(quorate, 64, warmUpSeconds, signal)
      if (etcd) await runRound(etcd, 64, warmUpSeconds, signal)
      for (const connections of [1, 64, 256]) {
        const quorateRounds: ThroughputReport[] = []
        const etcdRounds: ThroughputReport[] = []
        for (let round = 0; round < rounds; round++) {
          quorateRounds.push(await runRound(quorate, connections, roundSeconds, signal))
          if (etcd) etcdRounds.push(await runRound(etcd, connections, roundSeconds, signal))
        }
        report({
          bench: 'kv',
          connections,
          quorate: summarize(quorateRounds),
          etcd: etcd && summarize(etcdRounds),
          etcdVersion,
        })
      }
      return true
    } finally {
      await etcdCluster?.stop()
    }
  })
}

async function runRound(
  service: Service,
  connections: number,
  seconds: number,
  signal: AbortSignal,
): Promise<ThroughputReport> {
  // List the leader first, so that a single connection goes to it.
  const leaderIndex = (await service.waitForLeader()) - 1
  const addresses = [...service.addresses.slice(leaderIndex), ...service.addresses.slice(0, leaderIndex)]
  return measureThroughput({
    addresses,
    put: service.put,
    connections,
    seconds,
    keys: 1000,
    valueBytes: 100,
    signal,
  })
}

function summarize(reports: readonly ThroughputReport[]): KvMeasurement {
  const values = (field: keyof ThroughputReport): number[] => reports.map((report) => report[field])
  return {
    putsPerSecond: median(values('putsPerSecond')),
    spreadPercent: Math.round(spread(values('putsPerSecond')) * 100),
    failed: values('failed').reduce((sum, count) => sum + count, 0),
    p50: median(values('p50')),
    p99: median(values('p99')),
    max: median(values('max')),
  }
}
