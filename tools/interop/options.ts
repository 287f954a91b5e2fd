/** The command line: what was asked for, or one line that says what is wrong with it. */

import { parseArgs } from 'node:util'
import { withNegatives } from '../../test/support/arguments.ts'
import type { Language } from './toolchains.ts'

/** What was asked for. */
export type Request =
  | { readonly kind: 'help' }
  | { readonly kind: 'error'; readonly message: string }
  | {
      readonly kind: 'run'
      readonly languages: readonly Language[]
      readonly seed: number
      readonly verbose: boolean
      /** How long to go on at random once the story is told; null for not at all. */
      readonly minutes: number | null
    }

const flags = {
  with: { type: 'string' },
  seed: { type: 'string' },
  minutes: { type: 'string' },
  verbose: { type: 'boolean' },
  help: { type: 'boolean' },
} as const

const all: readonly Language[] = ['go', 'rust']
const maxSeed = 2 ** 31
const maxMinutes = 24 * 60

/** The text for `--help`. */
export const helpText: readonly string[] = [
  'Usage: npm run interop -- [options]',
  '',
  'Runs clusters of nodes on quorate together with a node on another implementation of Raft: on etcd-io/raft, in Go, and on',
  'raft-rs, in Rust. What is needed for each, and what was seen to work, is in docs/reference/interop.md.',
  '',
  '  --with go|rust   only this one; both if not given',
  '  --seed S         a whole number, 1 if not given: what is written and how long it is',
  '  --minutes N      after the story, N minutes at random: kills, transfers, changes of the membership, writes everywhere',
  '  --verbose        every message that a node on quorate sends or receives, and what the other processes say',
  '  --help           this text',
  '',
  'Exit code: 0 if all went well, 1 if a build or a step failed, 2 if nothing could be run: a wrong option, or neither Go nor Rust.',
  'If only one of them is missing, the other half is run, and the missing half is reported as not run.',
]

/** Reads the arguments behind the name of the program. */
export function readOptions(args: readonly string[]): Request {
  let values: ReturnType<typeof parseArgs<{ options: typeof flags }>>['values']
  try {
    values = parseArgs({ args: withNegatives(args), options: flags }).values
  } catch (error) {
    // Its messages go on with advice that is meant for other programs.
    const [what = ''] = (error instanceof Error ? error.message : String(error)).split(/\. |\n/, 1)
    const names = Object.keys(flags).map((flag) => `--${flag}`)
    return { kind: 'error', message: `${what.replace(/\.$/, '')}; the options are ${names.join(', ')}` }
  }
  if (values.help === true) return { kind: 'help' }
  const { with: only, seed = '1', minutes, verbose = false } = values
  const languages = only === undefined ? all : all.filter((language) => language === only)
  if (languages.length === 0)
    return { kind: 'error', message: `Expected --with to be ${all.join(' or ')}, got '${only}'` }
  if (!/^\d+$/.test(seed) || Number(seed) > maxSeed)
    return {
      kind: 'error',
      message: `Expected --seed to be a whole number from 0 to ${maxSeed}, got '${seed}'`,
    }
  const long = minutes === undefined ? null : Number(minutes)
  if (long !== null && !(long > 0 && long <= maxMinutes))
    return {
      kind: 'error',
      message: `Expected --minutes to be a number above 0, and at most ${maxMinutes}, got '${minutes}'`,
    }
  return { kind: 'run', languages, seed: Number(seed), verbose, minutes: long }
}
