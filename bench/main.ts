/** The command line of `npm run bench`. See docs/performance.md. */

import { Command } from 'commander'
import { codecBenchmark } from './codec.bench.ts'
import { coreBenchmark } from './core.bench.ts'
import { growthBenchmark } from './growth.bench.ts'
import { benchKv, type KvMeasurement, type KvResult } from './kv.bench.ts'
import {
  atMost,
  type Benchmark,
  describeMachine,
  formatJson,
  formatTables,
  reportTargets,
  type Row,
} from './report.ts'
import { retainedBenchmark } from './retained.bench.ts'
import { sizeBenchmark } from './size.bench.ts'
import { stepBenchmark } from './step.bench.ts'
import { runTcpReceiver, tcpBenchmark } from './tcp.bench.ts'
import { walBenchmark } from './wal.bench.ts'

const kvBenchmark: Benchmark<KvResult> = {
  run: benchKv,
  rows: ({ connections, quorate, etcd, etcdVersion }) => [
    kvRow(connections, 'quorate', quorate),
    etcd
      ? kvRow(connections, `etcd ${etcdVersion}`, etcd)
      : { connections, 'not run': 'etcd is not installed' },
  ],
  targets: ({ connections, quorate }) => [atMost(`failed puts, ${connections} in flight`, quorate.failed, 0)],
}

function kvRow(connections: number, service: string, measurement: KvMeasurement): Row {
  const { putsPerSecond, spreadPercent, p50, p99, max } = measurement
  return {
    connections,
    service,
    'puts/s': putsPerSecond,
    '± %': spreadPercent,
    'p50 ms': p50,
    'p99 ms': p99,
    'max ms': max,
  }
}

const program = new Command('npm run bench --')
  .option('--json', 'print one JSON object per result')
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))

function register<Result extends object>(
  name: string,
  description: string,
  benchmark: Benchmark<Result>,
): void {
  program
    .command(name)
    .description(description)
    .action(async () => {
      if ((name === 'core' || name === 'retained') && globalThis.gc === undefined)
        program.error(`error: ${name} requires --expose-gc; run it with "npm run bench"`)
      const { json } = program.opts<{ json?: true }>()
      if (!json) console.log(describeMachine())
      const results: Result[] = []
      await benchmark.run((result) => {
        results.push(result)
        if (json) console.log(formatJson(result))
      })
      if (!json) console.log(formatTables(results.flatMap(benchmark.rows)))
      const targets = results.flatMap((result) => benchmark.targets?.(result) ?? [])
      if (reportTargets(targets, json ? console.error : console.log) !== 0) process.exitCode = 1
    })
}

register('core', 'throughput and allocation of RawNode', coreBenchmark)
register('growth', 'cost per entry by cluster size and log index', growthBenchmark)
register('retained', 'heap retained per log entry', retainedBenchmark)
register('step', 'time per heartbeat and tick', stepBenchmark)
register('codec', 'the codec compared with protobuf libraries', codecBenchmark)
register('wal', 'WalStorage compared with other stores', walBenchmark)
register('tcp', 'TcpTransport throughput on loopback', tcpBenchmark)
register('kv', 'the KV example compared with etcd', kvBenchmark)
register('size', 'browser bundle sizes', sizeBenchmark)
program
  .command('tcp-receiver <port>', { hidden: true })
  .action((port: string) => runTcpReceiver(Number(port)))

await program.parseAsync()
