/** `npm run mutants`: injects each seeded bug and checks that the simulator or a test suite detects it. */

import { mkdtempSync, rmSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { Argument } from 'commander'
import { createProgram, integerArg, seedArg } from '../../../examples/arguments.ts'
import { type Mutant, mutants, type SuiteMutant } from './catalog.ts'
import { type Detection, readDetections, recordDetection } from './detections.ts'
import { InvalidMutantError, mutate, readSource } from './inject.ts'
import { type Job, runJobs } from './schedule.ts'
import { bundleSchemata } from './schemata.ts'
import { Search } from './search.ts'
import { findFailingTest } from './suites.ts'
import { SimulatorThread } from './thread.ts'

const description = `Injects each named mutant (default: all) and searches for a simulator run or a test that fails because of it.
The search starts with the last detection in tools/sim/mutants/detections.ndjson, and updates that file.

Exit code: 0 if every mutant was detected, 1 if one survived or a run failed without a mutant, 2 for invalid arguments or an invalid mutant.`

const command = createProgram('npm run mutants --')
  .description(description)
  .addArgument(new Argument('[mutants...]').choices(mutants.map(({ id }) => id)))
  .option('--minutes <count>', 'time after which no further run starts', integerArg(1), 20)
  .option('--seed <integer>', 'first seed to try if the recorded run passes', seedArg, 1)
  .option('--workers <count>', 'number of parallel runs', integerArg(1, 256), availableParallelism())
  .parse()
const options = command.opts<{ minutes: number; seed: number; workers: number }>()

const selected = mutants.filter(({ id }) => command.args.length === 0 || command.args.includes(id))
const recorded = readDetections()
const searches = new Map(
  selected
    .filter((mutant) => !('suites' in mutant))
    .map((mutant) => [mutant, new Search(mutant, recorded.get(mutant.id)?.run, options.seed)]),
)
const detected = new Set<Mutant>()
const invalid = new Set<Mutant>()
const tempDir = mkdtempSync(join(tmpdir(), 'quorate-mutants-'))
const program = join(tempDir, 'worker.mjs')
const threads = Array.from({ length: options.workers }, () => new SimulatorThread(program))

try {
  // Vitest would report a pattern that does not match as a failure of the tests.
  for (const mutant of selected) mutate(readSource(mutant.file), mutant)
  await bundleSchemata([...searches.keys()], program, 'tools/sim/mutants/worker.ts')
  await runJobs(selected.map(jobFor), threads, options.minutes * 60_000)
  process.exitCode = printSummary()
} catch (error) {
  console.error(error instanceof InvalidMutantError ? `error: ${error.message}` : error)
  process.exitCode = 2
} finally {
  await Promise.all(threads.map((thread) => thread.stop()))
  rmSync(tempDir, { recursive: true })
}

function jobFor(mutant: Mutant): Job<SimulatorThread> {
  const search = searches.get(mutant)
  return {
    maxSteps: search === undefined ? 1 : Infinity,
    isFinished: () => isFinished(mutant),
    async step(thread) {
      try {
        await (search === undefined ? runSuites(mutant as SuiteMutant) : simulate(mutant, search, thread))
      } catch (error) {
        if (!(error instanceof InvalidMutantError)) throw error
        invalid.add(mutant)
        console.error(`error: ${error.message}`)
      }
    },
  }
}

function isFinished(mutant: Mutant): boolean {
  return detected.has(mutant) || invalid.has(mutant)
}

async function runSuites(mutant: SuiteMutant): Promise<void> {
  const test = await findFailingTest(mutant, recorded.get(mutant.id)?.test, tempDir)
  if (test !== null) onDetected(mutant, { test }, test.file)
}

async function simulate(mutant: Mutant, search: Search, thread: SimulatorThread): Promise<void> {
  const result = await search.step(thread)
  if (result !== null)
    onDetected(mutant, { run: result.run }, `${result.failure?.invariant} in run ${search.runs}`)
}

function onDetected(mutant: Mutant, detection: Detection, cause: string): void {
  // Another worker may have been first.
  if (isFinished(mutant)) return
  detected.add(mutant)
  recordDetection(mutant.id, detection)
  console.log(`✔ ${mutant.id.padEnd(5)} ${mutant.description}: ${cause}`)
}

/** Prints the survivors and the failures of the unmodified code, and returns the exit code. */
function printSummary(): 0 | 1 | 2 {
  const survivors = selected.filter((mutant) => !isFinished(mutant))
  for (const mutant of survivors) {
    const { id } = mutant
    const search = searches.get(mutant)
    const runs = search === undefined ? '' : ` ${search.runs} runs, of which ${search.timeouts} timed out`
    console.log(`✗ ${id} survived${runs}: ${mutant.description}`)
    console.log(`  continue: npm run mutants -- ${id}${search ? ` --seed ${search.nextSeed}` : ''}`)
  }
  const failures = [...searches].flatMap(([{ id }, { simulatorFailures }]) =>
    simulatorFailures.map((result) => ({ id, ...result })),
  )
  for (const { id, run, failure } of failures) {
    console.log(`✗ a run for ${id} fails without the mutant: ${failure?.invariant}: ${failure?.message}`)
    console.log(`  run: ${JSON.stringify(run)}`)
  }
  const seconds = Math.round(performance.now() / 1000)
  console.log(`${detected.size} of ${selected.length} mutants detected in ${seconds} s`)
  if (invalid.size > 0) return 2
  return survivors.length + failures.length > 0 ? 1 : 0
}
