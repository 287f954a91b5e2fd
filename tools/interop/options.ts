/** Command-line options of `npm run interop`. */

import { ArgumentError, catchArgumentError, parseFlags, parseInteger } from '../../examples/arguments.ts'
import type { Language } from './toolchains.ts'

export type ParsedOptions =
  | { readonly kind: 'help' }
  | { readonly kind: 'error'; readonly message: string }
  | {
      readonly kind: 'run'
      readonly languages: readonly Language[]
      readonly seed: number
      readonly verbose: boolean
      /** Duration of the soak test; null to skip it. */
      readonly minutes: number | null
    }

const flags = {
  with: { type: 'string' },
  seed: { type: 'string' },
  minutes: { type: 'string' },
  verbose: { type: 'boolean' },
  help: { type: 'boolean' },
} as const

const allLanguages: readonly Language[] = ['go', 'rust']
const maxSeed = 2 ** 31
const maxMinutes = 24 * 60

export const helpText: readonly string[] = [
  'Usage: npm run interop -- [options]',
  '',
  'Runs quorate nodes in one cluster with etcd-io/raft (Go) nodes, then with raft-rs (Rust) nodes.',
  'See docs/reference/interop.md for the requirements and the tested scenarios.',
  '',
  '  --with go|rust   test only this implementation (default: both)',
  '  --seed S         seed of the random workload (default: 1)',
  '  --minutes N      add an N-minute soak test with random kills, leadership transfers and configuration changes',
  '  --verbose        print node logs and every message that a quorate node sends or receives',
  '  --help           print this help',
  '',
  'Exit code: 0 on success, 1 if a build or a step failed, 2 if an option is invalid or no toolchain is available.',
  'If only one toolchain is missing, its implementation is reported as not run and the other is tested.',
]

export function parseOptions(args: readonly string[]): ParsedOptions {
  return catchArgumentError((): ParsedOptions => {
    const { values } = parseFlags(args, flags)
    if (values.help === true) return { kind: 'help' }
    const { with: only, seed = '1', minutes, verbose = false } = values
    const languages = only === undefined ? allLanguages : allLanguages.filter((language) => language === only)
    if (languages.length === 0)
      throw new ArgumentError(`Expected --with to be ${allLanguages.join(' or ')}, got '${only}'`)
    const duration = minutes === undefined ? null : Number(minutes)
    if (duration !== null && !(duration > 0 && duration <= maxMinutes))
      throw new ArgumentError(
        `Expected --minutes to be a number above 0, and at most ${maxMinutes}, got '${minutes}'`,
      )
    return {
      kind: 'run',
      languages,
      seed: parseInteger('--seed', seed, 0, maxSeed),
      verbose,
      minutes: duration,
    }
  })
}
