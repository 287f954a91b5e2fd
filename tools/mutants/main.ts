/** `npm run mutants`: injects each seeded bug and checks that the simulator or a test suite detects it. */

import { execFile, spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { Argument } from 'commander'
import { createProgram, integerArg } from '../../examples/arguments.ts'
import type { SimulatorName } from '../sim/simulators.ts'
import { fullStackMutants, hostMutants, type Mutant, mutants, type SuiteMutant } from './catalog.ts'
import { bundle, InvalidMutantError } from './inject.ts'
import type { Detection } from './search.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))

const description = `Injects each named mutant (default: all) and reports the median and maximum number of simulator seeds needed to detect it.
Mutants in the core run under the RawNode simulator, and those in RaftNode and the WAL (N*, W*) under the full-stack one.
Mutants in RaftHost, quiescence and the shared WAL (H*) run under the full-stack simulator with hosts.
Mutants in code that no simulator reaches, such as the TCP transport (T*), run once against the tests of that component.

Exit code: 0 if every search detected its mutant, 1 if a mutant survived, 2 for invalid arguments or an invalid mutant.`

interface Options {
  readonly bases?: number
  readonly seeds?: number
  readonly seconds: number
  readonly workers: number
  readonly shrink?: true
}

interface VitestReport {
  readonly testResults: readonly {
    readonly name: string
    readonly message: string
    readonly assertionResults: readonly {
      readonly status: string
      readonly fullName: string
      readonly failureMessages: readonly string[]
    }[]
  }[]
}

const command = createProgram('npm run mutants --')
  .description(description)
  .addArgument(new Argument('[mutants...]').choices(mutants.map(({ id }) => id)))
  .option('--bases <count>', 'searches per mutant (default: 20, or 1 for the full stack)', integerArg(1))
  .option(
    '--seeds <count>',
    'maximum seeds per search (default: 2000, or 1000 for the full stack)',
    integerArg(1),
  )
  .option('--seconds <count>', 'simulated seconds of fault injection per seed', integerArg(1), 10)
  .option('--workers <count>', 'parallel processes', integerArg(1), availableParallelism())
  .option('--shrink', 'shrink each failing run and report its number of events')
  .parse()

process.exitCode = await main(command.args, command.opts<Options>())

async function main(ids: readonly string[], options: Options): Promise<0 | 1 | 2> {
  const selected = mutants.filter(({ id }) => ids.length === 0 || ids.includes(id))
  const tempDir = mkdtempSync(join(tmpdir(), 'quorate-mutants-'))
  try {
    printRow('mutant', 'detected', 'median', 'max', 'events', 'detected by', 'description')
    let killed = 0
    const allEventCounts: number[] = []
    for (const mutant of selected) {
      if ('suites' in mutant) {
        const failedTest = runSuites(mutant, tempDir)
        printRow(mutant.id, failedTest === null ? '0/1' : '1/1', '-', '-', '-', 'test', mutant.description)
        if (failedTest === null) continue
        console.log(`        ${failedTest}`)
        killed++
      } else {
        const search = searchFor(mutant, options)
        const detections = await runSimulator(mutant, search, tempDir, options)
        const seedCounts = detections.map(({ seedsTried }) => seedsTried)
        const eventCounts = detections.flatMap(({ events }) => events ?? [])
        printRow(
          mutant.id,
          `${detections.length}/${search.bases}`,
          formatMedian(seedCounts),
          seedCounts.length === 0 ? '-' : `${Math.max(...seedCounts)}`,
          formatMedian(eventCounts),
          [...new Set(detections.map(({ invariant }) => invariant))].sort().join(' '),
          mutant.description,
        )
        allEventCounts.push(...eventCounts)
        if (detections.length === search.bases) killed++
      }
    }
    if (allEventCounts.length > 0) console.log(`shrunk to ${formatMedian(allEventCounts)} events (median)`)
    console.log(`${killed} of ${selected.length} mutants detected in every search`)
    return killed === selected.length ? 0 : 1
  } catch (error) {
    if (!(error instanceof InvalidMutantError)) throw error
    process.stderr.write(`error: ${error.message}\n`)
    return 2
  } finally {
    rmSync(tempDir, { recursive: true })
  }
}

interface Search {
  readonly simulator: SimulatorName
  readonly bases: number
  readonly seeds: number
}

function searchFor(mutant: Mutant, { bases, seeds }: Options): Search {
  if (hostMutants.includes(mutant)) return { simulator: 'hosts', bases: bases ?? 1, seeds: seeds ?? 1000 }
  return fullStackMutants.includes(mutant)
    ? { simulator: 'nodes', bases: bases ?? 1, seeds: seeds ?? 1000 }
    : { simulator: 'raw-node', bases: bases ?? 20, seeds: seeds ?? 2000 }
}

/** Runs one search per base seed and returns the results of the searches that found a failure. */
async function runSimulator(
  mutant: Mutant,
  { simulator, bases, seeds }: Search,
  tempDir: string,
  options: Options,
): Promise<Detection[]> {
  const { seconds, workers, shrink } = options
  const program = join(tempDir, `${mutant.id}.mjs`)
  await bundle(mutant, program)
  const detections: Detection[] = []
  let nextBase = 1
  const runWorker = async (): Promise<void> => {
    while (nextBase <= bases) {
      const firstSeed = 1 + (nextBase++ - 1) * seeds
      const args = [simulator, firstSeed, seeds, seconds, shrink ? 1 : 0].map(String)
      const { stdout } = await promisify(execFile)(process.execPath, [program, ...args])
      const detection = JSON.parse(stdout) as Detection | null
      if (detection !== null) detections.push(detection)
    }
  }
  await Promise.all(Array.from({ length: workers }, runWorker))
  for (const { message } of detections) assertNoUndefinedName(mutant, message)
  return detections
}

/** Runs the mutant's suites and returns the title of the first failing test, or null if all pass. */
function runSuites(mutant: SuiteMutant, tempDir: string): string | null {
  const { id, suites } = mutant
  const reportFile = join(tempDir, `${id}.json`)
  const vitest = join(root, 'node_modules/vitest/vitest.mjs')
  const flags = ['--config=tools/mutants/vitest.config.ts', '--reporter=json', `--outputFile=${reportFile}`]
  const { error } = spawnSync(process.execPath, [vitest, 'run', ...flags, ...suites], {
    cwd: root,
    env: { ...process.env, QUORATE_MUTANT: id },
    stdio: 'ignore',
  })
  if (error !== undefined) throw error
  const { testResults } = JSON.parse(readFileSync(reportFile, 'utf8')) as VitestReport
  const tests = testResults.flatMap(({ assertionResults }) => assertionResults)
  const failed = tests.find(({ status }) => status === 'failed')
  if (failed !== undefined) {
    assertNoUndefinedName(mutant, failed.failureMessages.join('\n'))
    return failed.fullName
  }
  if (!tests.some(({ status }) => status === 'passed'))
    throw new InvalidMutantError(`${id}: no test ran: ${testResults[0]?.message ?? 'no test files found'}`)
  return null
}

/** Rejects a failure caused by a stale identifier in `replace`. Such a crash does not show that the bug was detected. */
function assertNoUndefinedName({ id }: Mutant, failureMessage: string): void {
  const match = /\S+ is not (?:defined|a function)/.exec(failureMessage)
  if (match !== null)
    throw new InvalidMutantError(`${id}: the mutated code uses an undefined name: ${match[0]}`)
}

function formatMedian(values: readonly number[]): string {
  return `${values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? '-'}`
}

function printRow(...cells: readonly string[]): void {
  const widths = [7, 9, 7, 6, 7, 28]
  console.log(cells.map((cell, i) => cell.padEnd(widths[i] ?? 0)).join(' '))
}
