import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { seededRandom } from 'quorate'
import { checkLinearizability, formatHistory, type Verdict } from '../linearizability/index.ts'
import { Nemesis } from './nemesis.ts'
import type { SetLinks } from './proxy.ts'
import type { Service } from './service.ts'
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
  /** How often the run reached each of the service's own test conditions. */
  readonly coverage: Readonly<Record<string, number>>
  /** What was still wrong after the faults were healed, or `null` if the cluster recovered. */
  readonly recoveryError: string | null
  readonly unexpectedExits: readonly string[]
}

/** Runs the workload under faults and checks the result. Without `history`, a failed run saves `history.ndjson` next to the logs. */
export async function runChaos(
  service: Service,
  setLinks: SetLinks,
  { minutes, clients, seed, history, staleReads }: ChaosOptions,
  log: (line: string) => void,
): Promise<ChaosReport> {
  const { isIdle, keys: keyCount = 2 * clients } = service
  const nemesis = new Nemesis(service, setLinks, seededRandom(seed))
  const workload = new Workload(
    service.addresses,
    { keys: keyCount, isIdle, staleReads },
    seededRandom(seed + 1),
  )
  const start = performance.now()
  const elapsedSeconds = (): number => (performance.now() - start) / 1000
  // A cluster that does not recover from a wipe ends the run early.
  let wipeError = null as string | null
  const isDone = (): boolean =>
    elapsedSeconds() >= minutes * 60 || service.signal.aborted || wipeError !== null

  const progress = setInterval(() => {
    log(`${Math.round(elapsedSeconds())} s: ${nemesis.total} faults, ${formatCounts(workload.counts)}`)
  }, 5000).unref()
  const faults = nemesis.run(isDone).catch((error: unknown) => (wipeError = (error as Error).message))
  await Promise.all([faults, workload.run(clients, isDone)])
  clearInterval(progress)
  const seconds = Math.round(elapsedSeconds())

  log('All faults are healed. Waiting for the replicas to converge.')
  const recoveryError = wipeError ?? (await checkRecovery(service, workload))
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
    coverage: service.coverage ?? {},
    recoveryError,
    unexpectedExits: service.unexpectedExits,
  }
  if (history === undefined && !passed(report))
    writeFileSync(join(service.options.directory, 'history.ndjson'), formatHistory(operations))
  return report
}

async function checkRecovery(service: Service, workload: Workload): Promise<string | null> {
  try {
    await service.waitForConvergence()
  } catch (error) {
    return (error as Error).message
  }
  return (await workload.readAll(service.signal)) ? null : 'some keys cannot be read'
}

type Checked = Pick<
  ChaosReport,
  'seconds' | 'writes' | 'verdict' | 'coverage' | 'recoveryError' | 'unexpectedExits'
>

/** Returns the reasons for failure, other than the verdict. */
function problems({ seconds, writes, coverage, recoveryError, unexpectedExits }: Checked): string[] {
  const required = Math.max(1, seconds * minWritesPerSecond)
  return [
    ...(writes < required ? [`${writes} writes were acknowledged, but ${required} are required`] : []),
    ...Object.keys(coverage).flatMap((name) => (coverage[name] === 0 ? `the run had no ${name}` : [])),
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
    ...Object.entries(report.coverage).map(([name, count]) => `${count} ${name}`),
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
