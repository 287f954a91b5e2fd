/** Prints the report of the first failing seed. cli.test.ts bundles this with a seeded bug. */

import { emptyTotals, runSeed } from './batch.ts'
import { failureLines } from './failure.ts'

const [folder = '', seconds = '1'] = process.argv.slice(2)
const totals = emptyTotals()
for (let seed = 1; totals.failures.length === 0 && seed <= 100; seed++)
  runSeed(totals, seed, Number(seconds), false)
const [failed] = totals.failures
if (failed === undefined) throw new Error('no seed failed')
for (const line of failureLines(failed, { seconds: Number(seconds), shrink: true, maxRuns: 300 }, folder))
  process.stdout.write(`${line}\n`)
