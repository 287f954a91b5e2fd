/** Command-line parsing and help text. */

import { catchArgumentError, parseFlags, parseInteger } from '../arguments.ts'

export type CliOptions =
  | { readonly kind: 'help' }
  | { readonly kind: 'error'; readonly message: string }
  | { readonly kind: 'run'; readonly nodes: number; readonly seed: number; readonly tickMs: number }

const flags = {
  nodes: { type: 'string', default: '3' },
  seed: { type: 'string', default: '9' },
  'tick-ms': { type: 'string', default: '100' },
  help: { type: 'boolean', short: 'h' },
} as const

export const usage: readonly string[] = [
  'Usage: npm run console -- [options]',
  '',
  'An interactive in-memory Raft cluster. In a terminal it ticks in real time. With input from a file or',
  'pipe, it runs each line and then ticks until the cluster is idle.',
  '',
  '  --nodes N      cluster size, 1 to 9 (default: 3)',
  '  --seed S       random seed (default: 9); the same seed and script reproduce a session',
  '  --tick-ms MS   tick interval in a terminal, 1 to 10000 (default: 100)',
  '  -h, --help     show this help; type `help` in the console for its commands',
  '',
  'Exit code: 0 on success, 1 if a command in a script fails, 2 if the arguments are invalid.',
]

/** Parses the arguments. Invalid input yields `kind: 'error'`. */
export function parseOptions(args: readonly string[]): CliOptions {
  return catchArgumentError((): CliOptions => {
    const { values } = parseFlags(args, flags)
    if (values.help === true) return { kind: 'help' }
    return {
      kind: 'run',
      nodes: parseInteger('--nodes', values.nodes, 1, 9),
      seed: parseInteger('--seed', values.seed, 0, 2 ** 32 - 1),
      tickMs: parseInteger('--tick-ms', values['tick-ms'], 1, 10_000),
    }
  })
}
