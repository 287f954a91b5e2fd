/** Parses the arguments and input of a command. */

import type { ConfChangeSingle, ConfChangeType } from 'quorate-raft'
import type { Arg } from './datadriven.ts'

/** An error whose message becomes the command's output. */
export class CommandError extends Error {
  override readonly name = 'CommandError'
}

/** The arguments of one command. */
export class Args {
  readonly all: readonly Arg[]

  constructor(all: readonly Arg[]) {
    this.all = all
  }

  /** The positional arguments. */
  get positionals(): readonly string[] {
    return this.all.filter(({ values }) => values === null).map(({ key }) => key)
  }

  /** The positional arguments, parsed as node ids. */
  get ids(): readonly number[] {
    return this.positionals.map(parseUint)
  }

  /** Returns a required positional argument. */
  positional(position: number, description: string): string {
    const positional = this.positionals[position]
    if (positional === undefined) throw new CommandError(`expected ${description}`)
    return positional
  }

  /** Returns a required positional argument as a node id. */
  id(position = 0): number {
    return parseUint(this.positional(position, 'a node id'))
  }

  /** Returns the value of an option, if present. */
  option(key: string): string | undefined {
    return this.all.find((arg) => arg.key === key && arg.values !== null)?.values?.[0]
  }

  /** Returns the value of a required integer option. */
  uint(key: string): number {
    const value = this.option(key)
    if (value === undefined) throw new CommandError(`expected ${key}=`)
    return parseUint(value)
  }

  /** Rejects unknown options, so that a typo cannot silently change a test. */
  allowOptions(...keys: readonly string[]): void {
    for (const { key, values } of this.all)
      if (values !== null && !keys.includes(key)) throw new CommandError(`unknown option ${key}`)
  }
}

/** Parses a non-negative integer. */
export function parseUint(text: string): number {
  const count = Number(text)
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(count))
    throw new CommandError(`expected a number, got "${text}"`)
  return count
}

/** Parses a boolean like Go's strconv.ParseBool. */
export function parseBool(text: string): boolean {
  if (['1', 't', 'T', 'true', 'TRUE', 'True'].includes(text)) return true
  if (['0', 'f', 'F', 'false', 'FALSE', 'False'].includes(text)) return false
  throw new CommandError(`strconv.ParseBool: parsing "${text}": invalid syntax`)
}

const types: ReadonlyMap<string, ConfChangeType> = new Map([
  ['v', 'AddNode'],
  ['l', 'AddLearnerNode'],
  ['r', 'RemoveNode'],
  ['u', 'UpdateNode'],
])

/** Parses configuration changes in the form `v1 l2 r3 u4`. */
export function parseChanges(input: string): readonly ConfChangeSingle[] {
  const text = input.trim()
  return text === '' ? [] : text.split(' ').map(parseChange)
}

function parseChange(token: string): ConfChangeSingle {
  if (token.length < 2) throw new CommandError(`unknown token ${token}`)
  const type = types.get(token.slice(0, 1))
  if (type === undefined) throw new CommandError(`unknown input: ${token}`)
  const digits = token.slice(1)
  if (!/^\d+$/.test(digits))
    throw new CommandError(`strconv.ParseUint: parsing ${JSON.stringify(digits)}: invalid syntax`)
  return { type, nodeId: Number(digits) }
}
