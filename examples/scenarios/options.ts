/** Command-line parsing and help text. */

import { ArgumentError, catchArgumentError, parseFlags, parseInteger } from '../arguments.ts'
import type { Scenario } from './scenario.ts'

export type CliOptions =
  | { readonly kind: 'help' | 'list' }
  | { readonly kind: 'error'; readonly message: string }
  | { readonly kind: 'real-time'; readonly nodes: number; readonly directory: string | undefined }
  | {
      readonly kind: 'run'
      readonly scenario: Scenario
      readonly nodes: number
      readonly seed: number
      readonly output: 'text' | 'verbose' | 'json'
    }

type Scenarios = readonly [Scenario, ...Scenario[]]

/** With this seed and the default cluster sizes, only the split-vote scenario has a split vote. */
const defaultSeed = 11
const maxSeed = 2 ** 32 - 1

const flags = {
  nodes: { type: 'string' },
  seed: { type: 'string' },
  verbose: { type: 'boolean' },
  json: { type: 'boolean' },
  'real-time': { type: 'boolean' },
  data: { type: 'string' },
  list: { type: 'boolean' },
  help: { type: 'boolean', short: 'h' },
} as const

/** Parses the arguments. Invalid input yields `kind: 'error'`. */
export function parseOptions(args: readonly string[], scenarios: Scenarios): CliOptions {
  return catchArgumentError(() => parseOrThrow(args, scenarios))
}

export function helpText(scenarios: Scenarios): readonly string[] {
  return [
    'Usage: npm run demo -- [SCENARIO] [options]',
    '',
    `Runs a scenario on an in-memory Raft cluster (default: ${scenarios[0].name}).`,
    '',
    '  --nodes N    cluster size, 1 to 9; the allowed sizes depend on the scenario',
    `  --seed S     random seed (default: ${defaultSeed}); the same seed reproduces a run`,
    '  --verbose    log every state change, message, vote and commit',
    '  --json       print every event as a line of JSON',
    '  --real-time  run the basic scenario with one task per node, on real timers',
    '  --data DIR   the same, with logs in files that the next run continues',
    '  --list       list the scenarios',
    '  -h, --help   show this help',
    '',
    ...listText(scenarios),
    '',
    '§5.2 cites "In Search of an Understandable Consensus Algorithm", extended version (raft.github.io).',
    'thesis §9.6 cites Ongaro’s dissertation.',
    '',
    'Exit code: 0 if all checks pass, 1 if a check fails, 2 if the arguments are invalid.',
  ]
}

export function listText(scenarios: Scenarios): readonly string[] {
  const width = Math.max(...scenarios.map(({ name }) => name.length))
  return scenarios.map(({ name, summary }) => `  ${name.padEnd(width)}  ${summary}`)
}

function parseOrThrow(args: readonly string[], scenarios: Scenarios): CliOptions {
  const { values, positionals } = parseFlags(args, flags, { allowPositionals: true })
  if (values.help === true) return { kind: 'help' }
  if (values.list === true) return { kind: 'list' }
  const [name = scenarios[0].name, ...extra] = positionals
  if (extra.length > 0) throw new ArgumentError(`Expected one scenario, got ${positionals.join(' ')}`)
  const scenario = scenarios.find((s) => s.name === name)
  if (scenario === undefined)
    throw new ArgumentError(
      `Unknown scenario '${name}'; choose from ${scenarios.map((s) => s.name).join(', ')}`,
    )
  if (values['real-time'] === true || values.data !== undefined) {
    if (scenario !== scenarios[0] || (values.seed ?? values.verbose ?? values.json) !== undefined)
      throw new ArgumentError('Expected no other scenario and only --nodes with --real-time or --data')
    return { kind: 'real-time', nodes: nodeCount(scenario, values.nodes), directory: values.data }
  }
  if (values.verbose === true && values.json === true)
    throw new ArgumentError('Expected --verbose or --json, got both')
  const output = values.json === true ? 'json' : values.verbose === true ? 'verbose' : 'text'
  const seed = values.seed === undefined ? defaultSeed : parseInteger('--seed', values.seed, 0, maxSeed)
  return { kind: 'run', scenario, nodes: nodeCount(scenario, values.nodes), seed, output }
}

function nodeCount({ name, nodes }: Scenario, text: string | undefined): number {
  if (text === undefined) return nodes.default
  const number = parseInteger('--nodes', text, 0, Infinity)
  if (nodes.allowed.includes(number)) return number
  const allowed = nodes.allowed.length === 1 ? nodes.allowed[0] : `one of ${nodes.allowed.join(', ')}`
  throw new ArgumentError(`Expected --nodes of ${name} to be ${allowed} (${nodes.reason}), got ${text}`)
}
