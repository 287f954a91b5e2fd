/** The command line of `npm run sim`. */

import { availableParallelism } from 'node:os'
import { Option } from 'commander'
import { createProgram, integerArg, seedArg } from '../support/arguments.ts'
import { minSeedsForCoverage, missingCoverage, type SeedOptions } from './batch.ts'
import { failureLines } from './failure.ts'
import { machineKinds } from './node/config.ts'
import { type BatchOptions, runAll } from './pool.ts'
import { reportLines } from './report.ts'

interface Options extends Pick<SeedOptions, 'machine' | 'twice'> {
  readonly rawNode?: true
  readonly seeds?: number
  readonly seed?: number
  readonly seconds?: number
  readonly workers: number
  readonly shrink: boolean
  readonly json?: true
}

const { stderr } = process

/** Only this many failures get a full report. The rest are listed by seed. */
const maxFullReports = 3

const flags = createProgram('npm run sim --')
  .description('Runs simulated clusters with random faults and checks every invariant.')
  .addOption(new Option('--raw-node', 'run the RawNode simulator instead of RaftNodes').conflicts('machine'))
  .option('--seeds <count>', 'number of seeds (default: 100, or 1 with --seed)', integerArg(1, 10_000_000))
  .option('--seed <integer>', 'first seed (default: 1)', seedArg)
  .option(
    '--seconds <count>',
    'simulated seconds of faults (default: 10, or 20 with --raw-node)',
    integerArg(1, 1e6),
  )
  .addOption(
    new Option('--machine <kind>', 'state machine; by default the seed chooses it').choices(machineKinds),
  )
  .option('--workers <count>', 'number of worker processes', integerArg(1, 256), availableParallelism())
  .option('--twice', 'run each seed twice and compare the traces', false)
  .option('--no-shrink', 'do not shrink failing runs')
  .option('--json', 'print the summary as one line of JSON')
  .addHelpText(
    'after',
    `
In runs with the default timeouts, the faults last twice as long as --seconds.
A batch of 1,000 or more seeds must reach every fault kind and required coverage point, unless --machine is given.
Exit code: 0 on success, 1 on a violation or missing coverage, 2 on invalid arguments.`,
  )
  .parse()
  .opts<Options>()

const hasPassed = await runBatch({
  ...flags,
  simulator: flags.rawNode ? 'raw-node' : 'nodes',
  first: flags.seed ?? 1,
  count: flags.seeds ?? (flags.seed === undefined ? 100 : 1),
  seconds: flags.seconds ?? (flags.rawNode ? 20 : 10),
})
if (!hasPassed) process.exitCode = 1

/** Runs the seeds and prints the report. Returns whether the batch passed. */
async function runBatch(options: Options & BatchOptions): Promise<boolean> {
  const startTime = performance.now()
  const totals = await runAll(options, ({ seeds, failures }) => {
    const latest = failures.length === 0 ? '' : ` (latest: seed ${failures.at(-1)?.seed})`
    if (stderr.isTTY)
      stderr.write(`\r${seeds} of ${options.count} seeds, ${failures.length} failed${latest} `)
  })
  if (stderr.isTTY) stderr.write('\r\x1b[K')
  const seconds = (performance.now() - startTime) / 1000
  if (options.json) console.log(JSON.stringify({ simulator: options.simulator, ...totals, seconds }))
  else for (const line of reportLines(options.simulator, totals, seconds)) console.log(line)
  for (const failure of totals.failures.slice(0, maxFullReports))
    for (const line of await failureLines(failure, options, '.sim')) console.log(line)
  for (const { seed, invariant } of totals.failures.slice(maxFullReports))
    console.log(`✗ seed ${seed}: ${invariant}`)
  console.log(
    totals.failures.length === 0
      ? `✔ every invariant held`
      : `✗ ${totals.failures.length} of ${totals.seeds} seeds failed`,
  )
  const missing =
    totals.seeds < minSeedsForCoverage || options.machine !== undefined ? [] : missingCoverage(totals)
  for (const point of missing) console.log(`✗ not covered by ${totals.seeds} seeds: ${point}`)
  return totals.failures.length + missing.length === 0
}
