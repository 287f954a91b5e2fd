/** Checks a history file. */

import { readFileSync } from 'node:fs'
import { createProgram, integerArg } from '../../support/arguments.ts'
import { checkLinearizability, type Verdict } from './check.ts'
import { parseHistory } from './parse.ts'

const exitCodes = { linearizable: 0, violated: 1, unknown: 2 } as const

function describe({ verdict, violations, unknownKeys, operations, keys, placements }: Verdict): string {
  const texts = violations.map(({ text }) => `${text}\n`)
  if (unknownKeys.length > 0) {
    const names = unknownKeys.map((key) => JSON.stringify(key)).join(', ')
    texts.push(`The search budget ran out for ${names}. Try a larger --budget.\n`)
  }
  const counts = `${operations} operations on ${keys} keys, ${placements} placements tried`
  return [...texts, `${verdict === 'violated' ? 'not linearizable' : verdict}: ${counts}`].join('\n')
}

function check(path: string, { budget, json }: { budget?: number; json?: true }): void {
  try {
    const history = parseHistory(readFileSync(path, 'utf8'))
    // An empty history is trivially linearizable, but it usually means that recording failed.
    if (history.length === 0) throw new Error(`no operations in ${path}`)
    const verdict = checkLinearizability(history, { budget })
    console.log(json ? JSON.stringify(verdict) : describe(verdict))
    process.exitCode = exitCodes[verdict.verdict]
  } catch (error) {
    console.error(`error: ${(error as Error).message}`)
    process.exitCode = 2
  }
}

createProgram('npx tsx tools/chaos/linearizability/main.ts')
  .description('Checks whether a history is linearizable.')
  .argument('<file>', 'one JSON operation per line; see tools/chaos/linearizability/README.md')
  .option(
    '--budget <count>',
    'maximum search placements per key before the verdict is "unknown"',
    integerArg(0),
  )
  .option('--json', 'print the verdict as one line of JSON')
  .addHelpText(
    'after',
    '\nExit code: 0 linearizable, 1 not linearizable, 2 unknown verdict or invalid input.',
  )
  .action(check)
  .parse()
