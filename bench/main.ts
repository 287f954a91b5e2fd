/** The command line of `npm run bench`. See bench/README.md. */

import { Option } from 'commander'
import { createProgram } from '../tools/support/arguments.ts'
import { UnavailableError } from '../tools/support/compile.ts'
import { coreBenchmark, type CoreOptions } from './core.bench.ts'
import { coreLibraryNames } from './core/libraries.ts'
import { machinesBenchmark } from './machines.bench.ts'
import { nodeBenchmark, type NodeOptions, partNames } from './node.bench.ts'
import { libraryNames } from './node/libraries.ts'
import { workloadNames } from './node/throughput.ts'
import { type Benchmark, describeMachine, formatJson, formatTables, targetRow } from './report.ts'
import { servicesBenchmark, type ServicesOptions, servicesPartNames } from './services.bench.ts'

const program = createProgram('npm run bench --')
  .option('--json', 'print one JSON object per result')
  .addHelpText(
    'afterAll',
    '\nExits with 1 on failure and 2 if it cannot run. A missed target is only reported.',
  )

async function run<Result extends object>(benchmark: Benchmark<Result>): Promise<void> {
  const { json } = program.opts<{ json?: true }>()
  if (!json) console.log(describeMachine())
  const results: Result[] = []
  try {
    await benchmark.run((result) => {
      results.push(result)
      if (json) console.log(formatJson(result))
    })
  } finally {
    // A late failure must not discard the earlier results.
    if (!json && results.length > 0) console.log(formatTables(results.flatMap(benchmark.rows)))
    const print = json ? console.error : console.log
    const targets = results.flatMap((result) => benchmark.targets?.(result) ?? [])
    if (targets.length > 0) print(formatTables(targets.map(targetRow)))
  }
}

function listOption(flags: string, description: string, choices: readonly string[]): Option {
  return new Option(flags, description).choices(choices).default(choices, 'all')
}

program
  .command('node')
  .description('durable nodes compared with dragonboat and hashicorp/raft; restart time and memory at scale')
  .addOption(
    listOption('--parts <names...>', 'measurements to run', partNames).default([
      'throughput',
      'burst',
      'overload',
      'sweep',
    ]),
  )
  .addOption(listOption('--workloads <names...>', 'throughput workloads', workloadNames))
  .addOption(listOption('--libraries <names...>', 'libraries in the throughput comparison', libraryNames))
  .option(
    '--baseline <git ref>',
    'in throughput and burst, also compare quorate with its build at this commit',
  )
  .option('--chart <file>', 'write the results of the sweep as an SVG chart')
  .option('--quick', 'use short turns and a twentieth of the data')
  .action((options: NodeOptions) => run(nodeBenchmark(options)))
program
  .command('services')
  .description('an application that embeds quorate, or is its client, compared with one that uses etcd')
  .addOption(listOption('--parts <names...>', 'measurements to run', servicesPartNames))
  .option('--rows <text...>', 'in rates, run only the rows whose names contain one of these strings')
  .option('--without <text>', 'in rates, omit the rows whose names contain this string')
  .option('--turn-ms <ms>', 'in rates, the length of a turn (default: 400)', Number)
  .option('--registered-keys <count>', 'in registered, the number of keys', Number, 1000)
  .option('--commit <git ref>', 'measure quorate at this commit instead of the working tree')
  .option('--etcd <file>', 'use this etcd server instead of building one')
  .option('--quick', 'use fewer and shorter turns')
  .action((options: ServicesOptions) => run(servicesBenchmark(options)))
program
  .command('core')
  .description('CPU time of RawNode compared with etcd-io/raft and raft-rs')
  .addOption(listOption('--libraries <names...>', 'libraries to run; quorate always runs', coreLibraryNames))
  .option('--quick', 'use fewer and shorter turns')
  .action((options: CoreOptions) => run(coreBenchmark(options)))
program
  .command('machines')
  .description(
    'a map compared with a hand-written state machine; the cost of watchers and of a large snapshot',
  )
  .option('--baseline <git ref>', 'instead, compare writes and a large map with the build at this commit')
  .action(({ baseline }: { baseline?: string }) => run(machinesBenchmark(baseline)))

try {
  await program.parseAsync()
} catch (error) {
  console.error(`error: ${error instanceof Error ? error.message : String(error)}`)
  process.exitCode = error instanceof UnavailableError ? 2 : 1
}
