/** Command-line parsing. */

import { ArgumentError, catchArgumentError, parseFlags, parseInteger } from '../../examples/arguments.ts'
import { maxScripts } from './generator/generate.ts'

/** A parsed command line. */
export type Request =
  | { readonly kind: 'help' }
  | { readonly kind: 'error'; readonly message: string }
  | { readonly kind: 'run'; readonly scripts: number; readonly seed: number; readonly keep: string | null }
  | { readonly kind: 'record'; readonly dir: string }
  | { readonly kind: 'record-codec' }
  | { readonly kind: 'one'; readonly scriptSeed: number }

const defaults = { scripts: 1000, seed: 1 }
const maxSeed = Math.floor(Number.MAX_SAFE_INTEGER / maxScripts) - 1

const flags = {
  scripts: { type: 'string' },
  seed: { type: 'string' },
  keep: { type: 'string' },
  'script-seed': { type: 'string' },
  record: { type: 'string' },
  'record-codec': { type: 'boolean' },
  help: { type: 'boolean' },
} as const

/** The text for `--help`. */
export const helpText: readonly string[] = [
  'Usage: npm run differential -- [options]',
  '',
  'Runs random scripts on etcd/raft and on quorate, and compares the output.',
  'Also exchanges ten random values per script with raftpb, to check the codec in both directions.',
  '',
  `  --scripts N       number of scripts, 1 to ${maxScripts} (default: ${defaults.scripts})`,
  `  --seed S          seed of the run (default: ${defaults.seed})`,
  "  --keep DIR        save the scripts with etcd/raft's output in DIR",
  '  --script-seed X   run and print only the script with this seed',
  "  --record DIR      replace the expected output of the scripts in DIR with etcd/raft's output",
  '  --record-codec    regenerate the golden files in test/codec/golden',
  '  --help            show this help',
  '',
  'Exit code: 0 if the outputs agree, 1 if they diverge, 2 on a usage error or if Go is not installed.',
]

/** Parses the arguments that follow the program name. */
export function readOptions(args: readonly string[]): Request {
  return catchArgumentError(() => parseRequest(args))
}

function parseRequest(args: readonly string[]): Request {
  const { values } = parseFlags(args, flags)
  if (values.help === true) return { kind: 'help' }
  for (const flag of ['script-seed', 'record', 'record-codec'] as const) {
    const other = Object.keys(values).find((name) => name !== flag)
    if (values[flag] !== undefined && other !== undefined)
      throw new ArgumentError(`--${flag} cannot be combined with --${other}`)
  }
  if (values.record !== undefined) return { kind: 'record', dir: values.record }
  if (values['record-codec'] === true) return { kind: 'record-codec' }
  const scriptSeed = values['script-seed']
  if (scriptSeed !== undefined)
    return { kind: 'one', scriptSeed: parseInteger('--script-seed', scriptSeed, 0, Number.MAX_SAFE_INTEGER) }
  const { scripts, seed, keep = null } = values
  return {
    kind: 'run',
    scripts: scripts === undefined ? defaults.scripts : parseInteger('--scripts', scripts, 1, maxScripts),
    seed: seed === undefined ? defaults.seed : parseInteger('--seed', seed, 0, maxSeed),
    keep,
  }
}
