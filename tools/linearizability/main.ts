/** Checks a history file. */

import { readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { OptionsError } from 'quorate'
import { checkLinearizability, HistoryError, parseHistory, type Verdict } from './index.ts'

const usage = `Usage: npx tsx tools/linearizability/main.ts FILE [--budget N] [--json]

Checks whether the history in FILE is linearizable. FILE has one JSON operation per line (see tools/linearizability/README.md).

  --budget N   maximum search placements per key before the verdict is "unknown"
  --json       print the verdict as one line of JSON

Exit code: 0 linearizable, 1 not linearizable, 2 unknown verdict or invalid input.`

const options = {
  budget: { type: 'string' },
  json: { type: 'boolean', default: false },
  help: { type: 'boolean', short: 'h', default: false },
} as const

function main(): 0 | 1 | 2 {
  try {
    const { values, positionals } = parseArgs({ options, allowPositionals: true })
    if (values.help) {
      console.log(usage)
      return 0
    }
    const [path, ...rest] = positionals
    if (path === undefined || rest.length > 0) throw new Error(`expected one file, got ${positionals.length}`)
    const budget = values.budget === undefined ? {} : { budget: parseBudget(values.budget) }
    const history = parseHistory(readFileSync(path, 'utf8'))
    // An empty history is trivially linearizable, but it usually means that recording failed.
    if (history.length === 0) {
      console.error(`error: no operations in ${path}`)
      return 2
    }
    const verdict = checkLinearizability(history, budget)
    console.log(values.json ? JSON.stringify(verdict) : describe(verdict))
    return exitCodes[verdict.verdict]
  } catch (error) {
    if (!(error instanceof Error)) throw error
    console.error(`error: ${error.message}`)
    const isUsageError = !(
      error instanceof HistoryError ||
      error instanceof OptionsError ||
      'syscall' in error
    )
    if (isUsageError) console.error(usage)
    return 2
  }
}

const exitCodes = { linearizable: 0, violated: 1, unknown: 2 } as const

function describe(verdict: Verdict): string {
  const { violations, unknownKeys, operations, keys, placements } = verdict
  const texts = violations.map(({ text }) => `${text}\n`)
  if (unknownKeys.length > 0) {
    const names = unknownKeys.map((key) => JSON.stringify(key)).join(', ')
    texts.push(`The search budget ran out for ${names}. Try a larger --budget.\n`)
  }
  const counts = `${operations} operations on ${keys} keys, ${placements} placements tried`
  return [...texts, `${summaries[verdict.verdict]}: ${counts}`].join('\n')
}

const summaries = { linearizable: 'linearizable', violated: 'not linearizable', unknown: 'unknown' } as const

function parseBudget(text: string): number {
  if (!/^\d+$/.test(text)) throw new OptionsError('--budget', 'an integer >= 0', text)
  return Number(text)
}

process.exitCode = main()
