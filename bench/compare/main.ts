/** The command line of `npm run bench:peers`. See docs/performance.md. */

import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Command } from 'commander'
import { UnavailableError } from '../../test/support/compile.ts'
import {
  describeMachine,
  formatJson,
  formatTables,
  logProgress,
  reportTargets,
  type Row,
  type Target,
} from '../report.ts'
import { parseResults, renderChart } from './chart.ts'
import { updateResultsSection } from './docs.ts'
import { implementations } from './implementations.ts'
import { type ComparisonResult, evaluateTargets, summarize } from './results.ts'
import { measureVariants, type Schedule, type Variant } from './runner.ts'

const fullSchedule: Schedule = { turns: 11, turnMs: 150, warmUpMs: 1000, initialWarmUpMs: 2000 }
const quickSchedule: Schedule = { turns: 5, turnMs: 80, warmUpMs: 500, initialWarmUpMs: 1000 }
const inFlightLevels = [1, 16, 64, 256, 1024]

const program = new Command('npm run bench:peers --')
  .description(
    'Compares the core with etcd-io/raft, raft-rs and @coaty/consensus.raft, then runs the wal, codec and kv benchmarks.',
  )
  .option('--cores', 'compare only the Raft cores (about 7 minutes)')
  .option('--quick', 'like --cores, with fewer and shorter turns (about 3 minutes)')
  .option('--json', 'print one JSON object per result')
  .option('--update-docs', 'regenerate the table and chart from docs/images/peers.jsonl')
  .addHelpText('after', '\nExits with 1 if a worker fails or a target is missed, and 2 if it cannot run.')
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))
const options = program.parse().opts<{ cores?: true; quick?: true; json?: true; updateDocs?: true }>()

try {
  if (options.updateDocs) updateDocs()
  else {
    process.exitCode = await compareCores()
    if (!options.cores && !options.quick) for (const name of ['wal', 'codec', 'kv']) runBenchmark(name)
  }
} catch (error) {
  console.error(`error: ${error instanceof Error ? error.message : String(error)}`)
  process.exitCode = 1
}

async function compareCores(): Promise<0 | 1 | 2> {
  const variants = await buildVariants()
  if (variants.every(({ name }) => name.startsWith('quorate'))) {
    console.error('error: no other Raft library could be built')
    return 2
  }
  if (!options.json) console.log(describeMachine())
  const schedule = options.quick ? quickSchedule : fullSchedule
  const targets: Target[] = []
  for await (const measurements of measureVariants(variants, inFlightLevels, schedule)) {
    const results = summarize(measurements)
    console.log(options.json ? results.map(formatJson).join('\n') : formatTables(results.map(toRow)))
    targets.push(...evaluateTargets(measurements))
  }
  return reportTargets(targets, options.json ? console.error : console.log)
}

/** Builds the available libraries. */
async function buildVariants(): Promise<Variant[]> {
  const variants: Variant[] = []
  for (const implementation of implementations(dirname(fileURLToPath(import.meta.url)))) {
    try {
      variants.push(...(await implementation.prepare(logProgress)))
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error
      console.error(`not run  ${implementation.name}: ${error.message}`)
    }
  }
  return variants
}

function toRow(result: ComparisonResult): Row {
  return {
    nodes: result.nodes,
    'in flight': result.inFlight,
    implementation: result.implementation,
    version: result.version,
    'entries/CPU s': result.entriesPerCpuSecond,
    '± %': result.spreadPercent,
    'quorate speedup': result.ratio,
    'bytes/entry': result.bytesPerEntry,
  }
}

function runBenchmark(name: string): void {
  console.error(`\nnpm run bench -- ${name}`)
  const args = ['tools/bench.mjs', name, ...(options.json ? ['--json'] : [])]
  if (spawnSync(process.execPath, args, { stdio: 'inherit' }).status !== 0) process.exitCode = 1
}

function updateDocs(): void {
  const results = parseResults(readFileSync('docs/images/peers.jsonl', 'utf8'))
  const page = 'docs/performance.md'
  writeFileSync('docs/images/peers.svg', renderChart(results))
  writeFileSync(page, updateResultsSection(readFileSync(page, 'utf8'), results))
}
