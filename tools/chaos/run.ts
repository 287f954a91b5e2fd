import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { seededRandom } from 'quorate'
import { checkLinearizability, formatHistory, type Verdict } from 'quorate/testing'
import type { LocalCluster } from '../../examples/kv/harness/local-cluster.ts'
import { Nemesis } from './nemesis.ts'
import type { SetLinks } from './proxy.ts'
import { Workload } from './workload.ts'

export interface ChaosOptions {
  readonly minutes: number
  readonly clients: number
  readonly seed: number
  /** The file to write the history to, whatever the result. */
  readonly history?: string
}

interface ChaosReport {
  readonly seed: number
  readonly seconds: number
  /** Number of operations by outcome. */
  readonly acknowledged: number
  readonly rejected: number
  readonly unknown: number
  readonly faults: Readonly<Record<string, number>>
  readonly totalFaults: number
  readonly verdict: Verdict['verdict']
  readonly keys: number
  /** Number of keys for which the checker reached its search limit. */
  readonly undecidedKeys: number
  readonly violatedKeys: readonly string[]
  /** Whether all replicas had the same state after the faults were healed. */
  readonly converged: boolean
  readonly unexpectedExits: readonly string[]
}

/** Runs the workload under faults and checks the result. Without `history`, a failed run saves `history.ndjson` next to the logs. */
export async function runChaos(
  cluster: LocalCluster,
  setLinks: SetLinks,
  { minutes, clients, seed, history }: ChaosOptions,
  log: (line: string) => void,
): Promise<ChaosReport> {
  const nemesis = new Nemesis(cluster, setLinks, seededRandom(seed))
  const workload = new Workload(cluster.addresses, 2 * clients, seededRandom(seed + 1))
  const start = performance.now()
  const elapsedSeconds = (): number => (performance.now() - start) / 1000
  const isDone = (): boolean => elapsedSeconds() >= minutes * 60 || cluster.signal.aborted

  const progress = setInterval(() => {
    log(`${Math.round(elapsedSeconds())} s: ${nemesis.total} faults, ${formatCounts(workload.counts)}`)
  }, 5000).unref()
  await Promise.all([nemesis.run(isDone), workload.run(clients, isDone)])
  clearInterval(progress)
  const seconds = Math.round(elapsedSeconds())

  log('All faults are healed. Waiting for the replicas to converge.')
  const converged = await waitForConvergence(cluster)
  const operations = workload.recorder.operations()
  if (history !== undefined) writeFileSync(history, formatHistory(operations))
  const { verdict, violations, unknownKeys, keys } = checkLinearizability(operations)
  const report = {
    seed,
    seconds,
    ...workload.counts,
    faults: nemesis.counts,
    totalFaults: nemesis.total,
    verdict,
    keys,
    undecidedKeys: unknownKeys.length,
    violatedKeys: violations.map(({ key }) => key),
    converged,
    unexpectedExits: cluster.unexpectedExits,
  }
  if (history === undefined && !passed(report))
    writeFileSync(join(cluster.options.directory, 'history.ndjson'), formatHistory(operations))
  return report
}

async function waitForConvergence(cluster: LocalCluster): Promise<boolean> {
  const deadline = performance.now() + 60_000
  while (performance.now() < deadline && cluster.unexpectedExits.length === 0) {
    const statuses = await Promise.all(cluster.ids.map((id) => cluster.status(id, { digest: true })))
    const states = new Set(statuses.map((status) => status && `${status.applied} ${status.digest}`))
    if (states.size === 1 && !states.has(null)) return true
    await sleep(200)
  }
  return false
}

export function passed(
  report: Pick<ChaosReport, 'acknowledged' | 'verdict' | 'converged' | 'unexpectedExits'>,
): boolean {
  const { acknowledged, verdict, converged, unexpectedExits } = report
  // An empty history is trivially linearizable, so it does not count.
  return acknowledged > 0 && verdict === 'linearizable' && converged && unexpectedExits.length === 0
}

export function formatReport(report: ChaosReport): string {
  const verdicts = {
    linearizable: `PASS: the history of all ${report.keys} keys is linearizable`,
    violated: `FAIL: the history is not linearizable for keys ${report.violatedKeys.join(', ')}`,
    unknown: `FAIL: the checker reached its search limit on ${report.undecidedKeys} of ${report.keys} keys`,
  }
  return [
    `${report.totalFaults} faults in ${report.seconds} s`,
    ...Object.entries(report.faults).map(([name, count]) => `  ${name}: ${count}`),
    formatCounts(report),
    report.acknowledged === 0 ? 'FAIL: no operation was acknowledged' : verdicts[report.verdict],
    report.converged ? 'PASS: all replicas converged' : 'FAIL: the replicas differ, or one is unreachable',
    ...report.unexpectedExits.map((message) => `FAIL: ${message}`),
  ].join('\n')
}

function formatCounts({ acknowledged, rejected, unknown }: Workload['counts']): string {
  return `${acknowledged} operations acknowledged, ${rejected} rejected, ${unknown} with unknown outcome`
}
