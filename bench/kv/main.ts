/** Entry point of `npm run kv -- bench`. */

import { type Address, formatAddress } from '../../examples/kv/address.ts'
import { discoverNodes } from '../../examples/kv/cli/cluster-status.ts'
import {
  basePortOption,
  electionOption,
  endpointsOption,
  heartbeatOption,
  integerArg,
  positiveNumberArg,
  type TimingOptions,
} from '../../examples/kv/cli/options.ts'
import { CommandFailure, createProgram, runProgram, shutdownSignal } from '../../examples/kv/cli/program.ts'
import { LocalCluster } from '../../examples/kv/harness/local-cluster.ts'
import { maxValueBytes } from '../../examples/kv/store/command.ts'
import { type Check, checkFailover, checkSoak, formatCheck } from './checks.ts'
import { formatFailover, runFailover } from './failover.ts'
import { formatLatency } from './latencies.ts'
import { formatSoak, runSoak, type SoakOptions } from './soak.ts'
import { measureThroughput } from './throughput.ts'

interface Options extends SoakOptions, TimingOptions {
  readonly json?: true
  readonly endpoints: readonly Address[]
  readonly seconds: number
  readonly bytes: number
  readonly keys: number
  readonly leader?: true
  readonly kills?: number
  readonly soak?: true
  readonly port: number
}

const program = createProgram('kv bench')
  .description('Benchmark the KV service.')
  .option(
    '--connections <count>',
    'concurrent requests (default: 64; 16 with --kills; 256 with --soak)',
    integerArg(1, 4096),
  )
  .option('--json', 'print the report as JSON')
  .optionsGroup('Throughput of a running cluster:')
  .addOption(endpointsOption)
  .option('--seconds <count>', 'duration', integerArg(1, 86_400), 10)
  .option('--bytes <count>', 'value size', integerArg(0, maxValueBytes), 100)
  .option('--keys <count>', 'number of distinct keys', integerArg(1), 1000)
  .option('--leader', 'send requests to the leader only')
  .optionsGroup('Failover and soak, on a temporary three-node cluster:')
  .option('--kills <count>', 'kill the leader repeatedly and measure the write outage', integerArg(1))
  .option('--soak', 'check that memory and WAL size stay bounded under a steady load')
  .option('--minutes <number>', 'soak duration', positiveNumberArg, 30)
  .option('--rate <count>', 'soak writes per second', integerArg(1), 1000)
  .option('--join-mb <MiB>', 'preload this much data, and add a node after the soak', integerArg(0), 0)
  .addOption(basePortOption(8600))
  .addOption(heartbeatOption)
  .addOption(electionOption)
  .action((options: Options) => {
    if (options.soak) return soak(options)
    return options.kills === undefined ? throughput(options) : failover(options, options.kills)
  })

async function throughput({
  endpoints,
  leader,
  connections = 64,
  seconds,
  keys,
  bytes,
}: Options): Promise<void> {
  const addresses = (await discoverNodes(endpoints, 2000))
    .filter(({ status }) => (leader ? status?.role === 'leader' : status !== null))
    .flatMap(({ address }) => address ?? [])
  if (addresses.length === 0) throw new CommandFailure(`No ${leader ? 'leader' : 'node'} is available`)
  const report = await measureThroughput({
    addresses,
    connections,
    seconds,
    keys,
    valueBytes: bytes,
    signal: shutdownSignal,
  })
  printReport(report, [
    `${connections} connections to ${addresses.map(formatAddress).join(', ')} for ${report.seconds} s`,
    `${report.puts} puts, ${report.putsPerSecond} per second, ${report.failed} failed`,
    formatLatency(report),
  ])
  if (report.puts === 0) process.exitCode = 1
}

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

function printReport(report: object, lines: readonly string[]): void {
  console.log(program.opts<Options>().json ? JSON.stringify(report) : lines.join('\n'))
}

/** Prints a report with its checks. Returns true if no check failed. */
function printChecks(report: object, lines: readonly string[], checks: readonly Check[]): boolean {
  printReport({ ...report, checks }, [...lines, ...checks.map(formatCheck)])
  return checks.every(({ result }) => result !== 'FAIL')
}

await runProgram(program)
