/** Entry point of `npm run kv -- soak`. */

import {
  basePortOption,
  electionOption,
  heartbeatOption,
  integerArg,
  positiveNumberArg,
  type TimingOptions,
} from '../../../examples/kv/cli/options.ts'
import { createProgram, runProgram } from '../../../examples/kv/cli/program.ts'
import { LocalCluster } from '../../../examples/kv/harness/local-cluster.ts'
import { type Check, checkFailover, checkSoak, formatCheck } from './checks.ts'
import { formatFailover, runFailover } from './failover.ts'
import { formatSoak, runSoak, type SoakOptions } from './soak.ts'

interface Options extends SoakOptions, TimingOptions {
  readonly json?: true
  readonly kills?: number
  readonly port: number
}

const program = createProgram('kv soak')
  .description('Start a KV cluster, and check that memory and WAL size stay bounded under a steady load.')
  .option('--connections <count>', 'concurrent requests (default: 256; 16 with --kills)', integerArg(1, 4096))
  .option('--json', 'print the report as JSON')
  .option('--minutes <number>', 'duration', positiveNumberArg, 30)
  .option('--rate <count>', 'writes per second', integerArg(1), 1000)
  .option('--join-mb <MiB>', 'preload this much data, and add a node after the soak', integerArg(0), 0)
  .option('--kills <count>', 'instead, kill the leader repeatedly and check the write outage', integerArg(1))
  .addOption(basePortOption(8600))
  .addOption(heartbeatOption)
  .addOption(electionOption)
  .action((options: Options) =>
    options.kills === undefined ? soak(options) : failover(options, options.kills),
  )

function failover(options: Options, kills: number): Promise<void> {
  return LocalCluster.run({ ...options, nodes: 3 }, async (cluster) => {
    const report = await runFailover(cluster, { ...options, kills }, logProgress)
    return printChecks(report, formatFailover(report), checkFailover(report, options.electionMs))
  })
}

function soak(options: Options): Promise<void> {
  // Frequent snapshots of a large preloaded state would dominate the measurement.
  const extraArgs = (): string[] => (options.joinMb > 0 ? ['--snapshot-entries=1000000'] : [])
  return LocalCluster.run({ ...options, nodes: 3, extraArgs }, async (cluster) => {
    const report = await runSoak(cluster, options, logProgress)
    return printChecks(report, formatSoak(report), checkSoak(report, options.joinMb))
  })
}

function logProgress(line: string): void {
  if (!program.opts<Options>().json) console.log(line)
}

/** Prints a report with its checks. Returns true if no check failed. */
function printChecks(report: object, lines: readonly string[], checks: readonly Check[]): boolean {
  const { json } = program.opts<Options>()
  console.log(
    json ? JSON.stringify({ ...report, checks }) : [...lines, ...checks.map(formatCheck)].join('\n'),
  )
  return checks.every(({ result }) => result !== 'FAIL')
}

await runProgram(program)
