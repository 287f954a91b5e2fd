/** The command line of `npm run bench:peers`: what was asked for, or one line that says what is wrong with it. */

import { parseArgs } from 'node:util'

/** What was asked for. */
export type Request =
  | { readonly kind: 'help' }
  | { readonly kind: 'error'; readonly message: string }
  | Run
  | { readonly kind: 'chart'; readonly file: string }

/** To measure. */
export interface Run {
  readonly kind: 'run'
  readonly isQuick: boolean
  readonly isJson: boolean
  readonly isCoresOnly: boolean
}

const flags = {
  quick: { type: 'boolean', default: false },
  cores: { type: 'boolean', default: false },
  json: { type: 'boolean', default: false },
  chart: { type: 'string' },
  help: { type: 'boolean', short: 'h', default: false },
} as const

/** The text for `--help`. */
export const helpText: readonly string[] = [
  'Usage: npm run bench:peers -- [options]',
  '',
  'The same work for quorate, etcd-io/raft (Go), raft-rs (Rust) and the RawNode of @coaty/consensus.raft: groups of 3 and 5 nodes',
  'in one thread, messages by reference, entries of 100 bytes. Then the log beside lmdb, classic-level and better-sqlite3, the codec',
  'beside protobufjs and others, and the key-value service beside etcd. What a line means is in docs/performance.md.',
  '',
  '  --cores   only the cores: some seven minutes instead of twelve',
  '  --quick   only the cores, in shorter and fewer turns: up to three minutes',
  '  --json    one object for each line (npm run -s leaves out what npm says)',
  '  --chart FILE  measures nothing: draws what --cores --json has written to FILE, as SVG',
  '  --help    this text',
  '',
  'Exit code: 0 if all went well, 1 if a ratio or a count misses its aim, a peer failed, or did not apply what was committed, 2 for a',
  'wrong option, or if no other core could be run. One that is missing is reported as not run, with the reason.',
]

/** Reads the arguments behind the name of the program. */
export function readOptions(args: readonly string[]): Request {
  try {
    const { values } = parseArgs({ args: [...args], options: flags })
    if (values.help) return { kind: 'help' }
    if (values.chart !== undefined) return { kind: 'chart', file: values.chart }
    return {
      kind: 'run',
      isQuick: values.quick,
      isJson: values.json,
      isCoresOnly: values.cores || values.quick,
    }
  } catch (error) {
    // Its messages go on with advice that is meant for other programs.
    const [what = ''] = (error instanceof Error ? error.message : String(error)).split(/\. |\n/, 1)
    const names = Object.keys(flags).map((flag) => `--${flag}`)
    return { kind: 'error', message: `${what.replace(/\.$/, '')}; the options are ${names.join(', ')}` }
  }
}
