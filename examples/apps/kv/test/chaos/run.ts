import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { seededRandom } from 'quorate-raft'
import {
  checkLinearizability,
  formatHistory,
  type Verdict,
} from '../../../../../tools/chaos/linearizability/index.ts'
import type { Kv } from './kv.ts'
import { Nemesis } from './nemesis.ts'
import type { SetLinks } from './proxy.ts'
import { Workload } from './workload.ts'

/** A history with few writes is linearizable without showing anything. */
const minWritesPerSecond = 5

export interface ChaosOptions {
  readonly minutes: number
  readonly clients: number
  readonly seed: number
  /** The file to write the history to, whatever the result. */
  readonly history?: string
  readonly staleReads?: boolean
}

interface ChaosReport {
  readonly seed: number
  readonly seconds: number
  /** Number of operations by outcome. */
  readonly acknowledged: number
  readonly rejected: number
  readonly unknown: number
  /** The acknowledged operations that changed a value. */
  readonly writes: number
  readonly faults: Readonly<Record<string, number>>
  readonly totalFaults: number
  readonly verdict: Verdict['verdict']
  readonly keys: number
  /** Number of keys for which the checker reached its search limit. */
  readonly undecidedKeys: number
  readonly violatedKeys: readonly string[]
  /** What was still wrong after the faults were healed, or `null` if the cluster recovered. */
  readonly recoveryError: string | null
  readonly unexpectedExits: readonly string[]
}

/**
 * Runs the workload under faults and checks the result. Without `history`, a failed run saves
 * `history.ndjson` next to the logs.
 */
export async function runChaos(
  cluster: Kv,
  setLinks: SetLinks,
  { minutes, clients, seed, history, staleReads }: ChaosOptions,
  log: (line: string) => void,
): Promise<ChaosReport> {
  const nemesis = new Nemesis(cluster, setLinks, seededRandom(seed))
  const workload = new Workload(cluster.addresses, { keys: 2 * clients, staleReads }, seededRandom(seed + 1))
  const start = performance.now()
  const elapsedSeconds = (): number => (performance.now() - start) / 1000
  // A cluster that does not recover from a wipe ends the run early.
  let wipeError = null as string | null
  const isDone = (): boolean =>
    elapsedSeconds() >= minutes * 60 || cluster.signal.aborted || wipeError !== null

  const progress = setInterval(() => {
    log(`${Math.round(elapsedSeconds())} s: ${nemesis.total} faults, ${formatCounts(workload.counts)}`)
  }, 5000).unref()
  const faults = nemesis.run(isDone).catch((error: unknown) => (wipeError = (error as Error).message))
  await Promise.all([faults, workload.run(clients, isDone)])
  clearInterval(progress)
  const seconds = Math.round(elapsedSeconds())

  log('All faults are healed. Waiting for the replicas to converge.')
  const recoveryError = wipeError ?? (await checkRecovery(cluster, workload))
  workload.close()
  const operations = workload.recorder.operations()
  if (history !== undefined) writeFileSync(history, formatHistory(operations))
  const { verdict, violations, unknownKeys, keys } = checkLinearizability(operations)
  const report = {
    seed,
    seconds,
    ...workload.counts,
    writes: workload.writes,
    faults: nemesis.counts,
    totalFaults: nemesis.total,
    verdict,
    keys,
    undecidedKeys: unknownKeys.length,
    violatedKeys: violations.map(({ key }) => key),
    recoveryError,
    unexpectedExits: cluster.unexpectedExits,
  }
  if (history === undefined && !passed(report))
    writeFileSync(join(cluster.options.directory, 'history.ndjson'), formatHistory(operations))
  return report
}

async function checkRecovery(cluster: Kv, workload: Workload): Promise<string | null> {
  try {
    await cluster.waitForConvergence()
  } catch (error) {
    return (error as Error).message
  }
  return (await workload.readAll(cluster.signal)) ? null : 'some keys cannot be read'
}

type Checked = Pick<ChaosReport, 'seconds' | 'writes' | 'verdict' | 'recoveryError' | 'unexpectedExits'>

/** Returns the reasons for failure, other than the verdict. */
function problems({ seconds, writes, recoveryError, unexpectedExits }: Checked): string[] {
  const required = Math.max(1, seconds * minWritesPerSecond)
  return [
    ...(writes < required ? [`${writes} writes were acknowledged, but ${required} are required`] : []),
    ...(recoveryError === null ? [] : [`the cluster did not recover: ${recoveryError}`]),
    ...unexpectedExits,
  ]
}

export function passed(report: Checked): boolean {
  return report.verdict === 'linearizable' && problems(report).length === 0
}

export function formatReport(report: ChaosReport): string {
  const verdicts = {
    linearizable: `PASS: the history of all ${report.keys} keys is linearizable`,
    violated: `FAIL: the history is not linearizable for ${report.violatedKeys.length} of ${report.keys} keys, such as ${report.violatedKeys.slice(0, 5).join(', ')}`,
    unknown: `FAIL: the checker reached its search limit on ${report.undecidedKeys} of ${report.keys} keys`,
  }
  return [
    `${report.totalFaults} faults in ${report.seconds} s`,
    ...Object.entries(report.faults).map(([name, count]) => `  ${name}: ${count}`),
    `${formatCounts(report)}; ${report.writes} values written`,
    verdicts[report.verdict],
    ...(report.recoveryError === null
      ? ['PASS: all replicas converged, and every key is readable through every node']
      : []),
    ...problems(report).map((problem) => `FAIL: ${problem}`),
  ].join('\n')
}

function formatCounts({ acknowledged, rejected, unknown }: Workload['counts']): string {
  return `${acknowledged} operations acknowledged, ${rejected} rejected, ${unknown} with unknown outcome`
}
