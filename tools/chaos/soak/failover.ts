/** Measures how long writes are unavailable after the leader is killed. */

import type { LocalCluster } from '../../../examples/kv/harness/local-cluster.ts'
import { startLoad } from './background-load.ts'
import { Latencies } from './latencies.ts'

export interface FailoverReport {
  readonly kills: number
  /** Milliseconds from a kill until the first write sent after it is acknowledged. */
  readonly p50: number
  readonly p95: number
  readonly max: number
  readonly puts: number
  readonly errors: readonly string[]
}

export async function runFailover(
  cluster: LocalCluster,
  { kills, connections = 16 }: { kills: number; connections?: number },
  log: (line: string) => void,
): Promise<FailoverReport> {
  const outages = new Latencies()
  const errors: string[] = []
  let puts = 0
  let killedAt = Infinity
  let outageMs: number | null = null
  const stopLoad = startLoad({
    addresses: cluster.addresses,
    connections,
    onResult(succeeded, sentAt) {
      if (!succeeded) return
      puts++
      if (sentAt > killedAt) outageMs ??= performance.now() - killedAt
    },
  })
  try {
    while (outages.count < kills) {
      const leader = await cluster.waitForLeader()
      outageMs = null
      killedAt = performance.now()
      cluster.kill(leader)
      outages.record(await cluster.waitFor('writes to resume', () => outageMs))
      cluster.start(leader)
      if (outages.count % 10 === 0) log(`${outages.count} kills, median outage ${outages.percentile(50)} ms`)
    }
  } catch (error) {
    // After Ctrl-C, report the kills completed so far.
    const interrupted = cluster.signal.aborted && cluster.unexpectedExits.length === 0
    if (!interrupted) errors.push((error as Error).message)
    else if (outages.count === 0) throw error
  } finally {
    stopLoad()
  }
  const { p50, max } = outages.summary()
  return { kills: outages.count, p50, p95: outages.percentile(95), max, puts, errors }
}

export function formatFailover({ kills, p50, p95, max, puts, errors }: FailoverReport): string[] {
  return [
    `${kills} leader kills, ${puts} puts acknowledged`,
    `write outage: p50 ${p50} ms, p95 ${p95} ms, max ${max} ms`,
    ...errors,
  ]
}
