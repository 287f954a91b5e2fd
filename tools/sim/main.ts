/** Entry point of `npm run sim`. */

import { minSeedsForCoverage, missingCoverage, type SeedOptions } from './batch.ts'
import { failureLines } from './failure.ts'
import { help, parseSimOptions, type SimOptions } from './options.ts'
import { runAll } from './pool.ts'
import { reportLines } from './report.ts'

const { stdout, stderr } = process
const print = (line: string): void => void stdout.write(`${line}\n`)

/** Only this many failures get a full report. The rest are listed by seed. */
const maxFullReports = 3

process.exitCode = await main(process.argv.slice(2))

async function main(args: readonly string[]): Promise<0 | 1 | 2> {
  const options = parseSimOptions(args)
  if (options.kind === 'help') {
    print(help)
    return 0
  }
  if (options.kind === 'error') {
    stderr.write(`error: ${options.message}\n`)
    return 2
  }
  let hasPassed = true
  for (const simulator of options.simulators)
    hasPassed = (await runBatch({ ...options, simulator })) && hasPassed
  return hasPassed ? 0 : 1
}

/** Runs the seeds on one simulator and prints the report. Returns whether the batch passed. */
async function runBatch(options: SimOptions & SeedOptions): Promise<boolean> {
  const startTime = performance.now()
  const totals = await runAll(options, (progress) => {
    if (stderr.isTTY)
      stderr.write(`\r${progress.seeds} of ${options.count} seeds, ${progress.failures.length} failed `)
  })
  if (stderr.isTTY) stderr.write('\r\x1b[K')
  const seconds = (performance.now() - startTime) / 1000
  if (options.json) print(JSON.stringify({ simulator: options.simulator, ...totals, seconds }))
  else for (const line of reportLines(options.simulator, totals, seconds)) print(line)
  for (const failure of totals.failures.slice(0, maxFullReports))
    for (const line of await failureLines(failure, options, '.sim')) print(line)
  for (const { seed, invariant } of totals.failures.slice(maxFullReports))
    print(`✗ seed ${seed}: ${invariant}`)
  print(
    totals.failures.length === 0
      ? `✔ every invariant held`
      : `✗ ${totals.failures.length} of ${totals.seeds} seeds failed`,
  )
  const missing =
    totals.seeds < minSeedsForCoverage || options.machine !== undefined ? [] : missingCoverage(totals)
  for (const point of missing) print(`✗ not covered by ${totals.seeds} seeds: ${point}`)
  return totals.failures.length + missing.length === 0
}
