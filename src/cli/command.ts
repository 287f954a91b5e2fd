/** The options of the `quorate-raft` command, and the shape of a subcommand. */

import type { Terminal } from './terminal.ts'

interface Option {
  /** The name of its value in the help. An option without one is a flag. */
  readonly value?: string
  readonly help: string
}

export type OptionName = keyof typeof optionTable

export type ConnectionOptionName = (typeof connectionOptions)[number]

export type Values = {
  readonly [Name in OptionName]?: (typeof optionTable)[Name] extends { value: string } ? string : boolean
}

export const connectionOptions = [
  'endpoints',
  'cluster',
  'secret-file',
  'ca',
  'cert',
  'key',
  'timeout',
] as const

const optionTable = {
  endpoints: { value: 'HOST:PORT,...', help: 'Addresses of any members, as in `listen` (127.0.0.1:7100)' },
  cluster: { value: 'NAME', help: "The members' `cluster` option (quorate)" },
  'secret-file': { value: 'FILE', help: "A file with the members' `secret`, one per line" },
  ca: { value: 'FILE', help: 'The CA certificate, if the members use `tls`' },
  cert: { value: 'FILE', help: "An operator's or a member's certificate" },
  key: { value: 'FILE', help: 'The private key of that certificate' },
  timeout: { value: 'SECONDS', help: 'How long to wait for a member or a change' },
  json: { help: 'Print JSON' },
  yes: { help: 'Do not ask for confirmation' },
  watch: { help: 'Redraw the status every second' },
  local: { help: "Use the first endpoint's state, without a quorum" },
  machine: { value: 'NAME', help: 'The name in the `machines` option, if several would fit' },
  token: { value: 'TOKEN', help: 'Affect only the holder with this token' },
  backup: { value: 'FILE', help: 'Read this backup instead of a running cluster' },
  prefix: { value: 'TEXT', help: 'Select only the keys that start with this text' },
  after: { value: 'KEY', help: 'Print only the keys that follow this one' },
  limit: { value: 'COUNT', help: 'The maximum number of rows' },
  name: { value: 'NAME', help: 'The `name` with which the member will start' },
  records: { help: 'Also print each record of the log' },
  file: { value: 'FILE', help: 'Read the value from a file, or from standard input with -' },
  as: { value: 'json|text|bytes', help: 'What the input of a value is' },
  'ttl-ms': { value: 'MS', help: 'Delete the key after this many milliseconds' },
  'keep-ttl': { help: 'Keep the remaining time to live of an existing key' },
  'no-ttl': { help: 'Remove any time to live without asking' },
  'expected-revision': { value: 'REV', help: 'Require this revision, or a missing key with 0' },
  all: { help: 'Allow an empty prefix, which selects all keys' },
  overwrite: { help: 'Also change the keys that exist with another value' },
  prune: { help: "Also delete the keys under the export's prefix that the file lacks" },
  'dry-run': { help: 'List the keys that would be added, changed, deleted and kept, and change nothing' },
} as const

export const options: Readonly<Record<OptionName, Option>> = optionTable

export interface Invocation {
  /** The positional arguments. Despite the type, only the required ones are certain to be present. */
  readonly args: readonly [string, string]
  readonly values: Values
  readonly terminal: Terminal
  /** Like {@link Terminal.confirm}, and does not ask with `--yes`. */
  readonly confirm: (consequences: string) => Promise<void>
}

export interface Outcome {
  /** The output for `--json`. */
  readonly json: unknown
  readonly lines: readonly string[]
  /** Whether the command exits with 1, as for a cluster that is not healthy. */
  readonly isFailure?: boolean
}

export interface Command {
  /** The positional arguments as the help shows them. Optional ones are in brackets. */
  readonly args: readonly string[]
  readonly options: readonly OptionName[]
  readonly requiredOptions?: readonly OptionName[]
  readonly summary: string
  readonly details: string
  readonly example: string
  /** The exit code if the output cannot be written. The default is that of a failure. */
  readonly outputErrorExitCode?: number
  /** Returns the message for an unknown option. The default message quotes that option. */
  describeUnknownOption?(args: readonly string[], values: object): string
  /** Returns `null` if it has printed its own output. */
  run(invocation: Invocation): Promise<Outcome | null>
}

export type Commands = Readonly<Record<string, Command>>
