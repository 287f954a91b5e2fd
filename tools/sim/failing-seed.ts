/** Prints the report of the first failing seed. cli.test.ts bundles this with a broken simulator. */

import { emptyTotals, runSeed } from './batch.ts'
import { failureLines } from './failure.ts'
import type { SimulatorName } from './simulators.ts'

const [folder, simulator, seconds] = process.argv.slice(2) as [string, SimulatorName, string]
const options = { simulator, seconds: Number(seconds), twice: false, shrink: true, maxRuns: 300 }
const totals = emptyTotals(simulator)
for (let seed = 1; totals.failures.length === 0 && seed <= 100; seed++) await runSeed(totals, seed, options)
const [failed] = totals.failures
if (failed === undefined) throw new Error('no seed failed')
for (const line of await failureLines(failed, options, folder)) process.stdout.write(`${line}\n`)
