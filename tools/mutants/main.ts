/** `npm run mutants`: injects each seeded bug and checks that the simulator or a test suite detects it. */

import { execFile, spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { ArgumentError, parseFlags, parseInteger } from '../../examples/arguments.ts'
import type { SimulatorName } from '../sim/simulators.ts'
import { fullStackMutants, hostMutants, type Mutant, mutants, type SuiteMutant } from './catalog.ts'
import { bundle, InvalidMutantError } from './inject.ts'
import type { Detection } from './search.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))

const usage = `Usage: npm run mutants -- [MUTANT...] [--bases N] [--seeds N] [--seconds T] [--workers W] [--shrink]

Injects each named mutant (default: all) and reports the median and maximum number of simulator seeds needed to detect it.
Mutants in the core run under the RawNode simulator, and those in RaftNode and the WAL (N*, W*) under the full-stack one.
Mutants in RaftHost, quiescence and the shared WAL (H*) run under the full-stack simulator with hosts.
Mutants in code that no simulator reaches, such as the TCP transport (T*), run once against the tests of that component.

  --bases N     searches per mutant, each from a different base seed (default: 20, or 1 for the full stack)
  --seeds N     maximum seeds per search (default: 2000, or 1000 for the full stack)
  --seconds T   simulated seconds of fault injection per seed (default: 10)
  --workers W   parallel processes (default: one per core)
  --shrink      shrink each failing run and report its number of events

Exit code: 0 if every search detected its mutant, 1 if a mutant survived, 2 for invalid arguments or an invalid mutant.`

interface Options {
  readonly help: boolean
  readonly selected: typeof mutants
  readonly bases: number | null
  readonly seeds: number | null
  readonly seconds: number
  readonly workers: number
  readonly shrink: boolean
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

process.exitCode = await main()

async function main(): Promise<0 | 1 | 2> {
  const tempDir = mkdtempSync(join(tmpdir(), 'quorate-mutants-'))
  try {
    const options = parseOptions(process.argv.slice(2))
    if (options.help) {
      print(usage)
      return 0
    }
    printRow('mutant', 'detected', 'median', 'max', 'events', 'detected by', 'description')
    let killed = 0
    const allEventCounts: number[] = []
    for (const mutant of options.selected) {
      if ('suites' in mutant) {
        const failedTest = runSuites(mutant, tempDir)
        printRow(mutant.id, failedTest === null ? '0/1' : '1/1', '-', '-', '-', 'test', mutant.description)
        if (failedTest === null) continue
        print(`        ${failedTest}`)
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
    if (allEventCounts.length > 0) print(`shrunk to ${formatMedian(allEventCounts)} events (median)`)
    print(`${killed} of ${options.selected.length} mutants detected in every search`)
    return killed === options.selected.length ? 0 : 1
  } catch (error) {
    if (!(error instanceof InvalidMutantError || error instanceof ArgumentError)) throw error
    process.stderr.write(`error: ${error.message}\n`)
    return 2
  } finally {
    rmSync(tempDir, { recursive: true })
  }
}

function parseOptions(args: readonly string[]): Options {
  const options = {
    bases: { type: 'string' },
    seeds: { type: 'string' },
    seconds: { type: 'string', default: '10' },
    workers: { type: 'string', default: `${availableParallelism()}` },
    shrink: { type: 'boolean', default: false },
    help: { type: 'boolean', short: 'h', default: false },
  } as const
  const { values, positionals } = parseFlags(args, options, { allowPositionals: true })
  const ids = mutants.map(({ id }) => id)
  const unknown = positionals.find((id) => !ids.includes(id))
  if (unknown !== undefined)
    throw new ArgumentError(`Unknown mutant '${unknown}'; the mutants are ${ids.join(' ')}`)
  return {
    help: values.help,
    selected: positionals.length === 0 ? mutants : mutants.filter(({ id }) => positionals.includes(id)),
    bases: values.bases === undefined ? null : parseCount('--bases', values.bases),
    seeds: values.seeds === undefined ? null : parseCount('--seeds', values.seeds),
    seconds: parseCount('--seconds', values.seconds),
    workers: parseCount('--workers', values.workers),
    shrink: values.shrink,
  }
}

function parseCount(name: string, text: string): number {
  return parseInteger(name, text, 1, 9_999_999)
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
  print(cells.map((cell, i) => cell.padEnd(widths[i] ?? 0)).join(' '))
}

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}
