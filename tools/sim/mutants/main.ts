/** `npm run mutants`: injects each seeded bug and checks that a simulator detects it. */

import { mkdtempSync, rmSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { Argument } from 'commander'
import { createProgram, integerArg, seedArg } from '../../support/arguments.ts'
import { type Mutant, mutants } from './catalog.ts'
import { bundleSchemata } from './schemata.ts'
import { Search } from './search.ts'
import { SimulatorThread } from './thread.ts'

const description = `Injects each named mutant (default: all) and searches for a simulator run that violates its invariant.
The search starts with the seed of the last detection, which is cached in .sim/mutants.json.

Exit code: 0 if every mutant was detected, 1 if one survived or a run failed without a mutant, 2 for invalid arguments or a stale mutant.`

const command = createProgram('npm run mutants --')
  .description(description)
  .addArgument(new Argument('[mutants...]').choices(mutants.map(({ id }) => id)))
  .option('--minutes <count>', 'time after which no further run starts', integerArg(1), 20)
  .option('--seed <integer>', 'first seed to try after the cached one', seedArg, 1)
  .option('--workers <count>', 'number of parallel runs', integerArg(1, 256), availableParallelism())
  .option('--check', 'only check that each mutant still fits the source', false)
  .parse()
const options = command.opts<{ minutes: number; seed: number; workers: number; check: boolean }>()

const selected = mutants.filter(({ id }) => command.args.length === 0 || command.args.includes(id))
const tempDir = mkdtempSync(join(tmpdir(), 'quorate-mutants-'))
const program = join(tempDir, 'worker.mjs')
const threads = Array.from({ length: options.workers }, () => new SimulatorThread(program))

try {
  const stale = await bundleSchemata(selected, 'tools/sim/mutants/worker.ts', program)
  for (const [{ id }, reason] of stale) console.error(`error: ${id} is stale: ${reason}`)
  if (options.check) process.exitCode = stale.size > 0 ? 2 : 0
  else process.exitCode = await searchAll(selected.filter((mutant) => !stale.has(mutant)))
} catch (error) {
  console.error(error)
  process.exitCode = 2
} finally {
  await Promise.all(threads.map((thread) => thread.stop()))
  rmSync(tempDir, { recursive: true })
}

/** Searches for a detection of each mutant, and returns the exit code. */
async function searchAll(injected: readonly Mutant[]): Promise<0 | 1 | 2> {
  const searches = injected.map((mutant) => new Search(mutant, options.seed))
  const queue = [...searches]
  await Promise.all(threads.map((thread) => work(thread, queue)))
  return printSummary(searches)
}

/** Always advances the search that has used the least time, so that a hard one cannot starve the others. */
async function work(thread: SimulatorThread, queue: Search[]): Promise<void> {
  while (performance.now() < options.minutes * 60_000) {
    const search = queue.sort((a, b) => a.usedMs - b.usedMs).shift()
    if (search === undefined) return
    await search.step(thread)
    if (search.state === 'searching') queue.push(search)
  }
}

/** Prints the survivors and the totals, and returns the exit code. */
function printSummary(searches: readonly Search[]): 0 | 1 | 2 {
  const survivors = searches.filter(({ state }) => state === 'searching')
  for (const search of survivors) search.printSurvival()
  const detected = searches.filter(({ state }) => state === 'detected').length
  console.log(
    `${detected} of ${selected.length} mutants detected in ${Math.round(performance.now() / 1000)} s`,
  )
  const stale = selected.length - detected - survivors.length
  if (stale > 0) {
    console.error(`error: update the stale mutants (${stale}) in tools/sim/mutants/catalog.ts`)
    return 2
  }
  return survivors.length > 0 || searches.some(({ hasFailedControl }) => hasFailedControl) ? 1 : 0
}
