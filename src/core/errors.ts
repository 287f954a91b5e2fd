/**
 * Everything this library throws. Each error has a stable `code`, says what was expected and what came, and how to mend it.
 * Outcomes that are to be expected (a proposal without a leader, a compacted index) are values, not errors.
 */

import type { LogIndex } from './types.ts'

/** The stable codes, for `switch (error.code)`: they survive minification and a second copy of the package. */
export type RaftErrorCode =
  | 'ERR_INVALID_OPTION'
  | 'ERR_INVALID_ARGUMENT'
  | 'ERR_INVALID_MESSAGE'
  | 'ERR_LOCAL_MESSAGE'
  | 'ERR_UNKNOWN_PEER'
  | 'ERR_EMPTY_PROPOSAL'
  | 'ERR_ALREADY_BOOTSTRAPPED'
  | 'ERR_CONF_CHANGE'
  | 'ERR_READY_MISUSE'
  | 'ERR_REENTRANT'
  | 'ERR_COMPACTED'
  | 'ERR_UNAVAILABLE'
  | 'ERR_SNAPSHOT_OUT_OF_DATE'
  | 'ERR_LOG_LOST'
  | 'ERR_STORAGE'
  | 'ERR_CODEC'
  | 'ERR_INVARIANT'
  | 'ERR_REFUSED'
  | 'ERR_OUTCOME_UNKNOWN'
  | 'ERR_CHANGE_INCOMPLETE'
  | 'ERR_WRITE_UNFINISHED'
  | 'ERR_STATE_MACHINE'
  | 'ERR_TRANSPORT_LISTEN'
  | 'ERR_TRANSPORT_INSECURE'
  | 'ERR_TRANSPORT_HANDSHAKE'
  | 'ERR_TRANSPORT_CONNECTION'
  | 'ERR_TRANSPORT_MESSAGE'
  | 'ERR_TRANSPORT_HANDLER'
  | 'ERR_TRANSPORT_REQUEST_FAILED'
  | 'ERR_TRANSPORT_STOPPED'
  | 'ERR_WAL_CORRUPT'
  | 'ERR_WAL_ID_MISMATCH'
  | 'ERR_WAL_VERSION'
  | 'ERR_WAL_LOCKED'
  | 'ERR_WAL_FULL'
  | 'ERR_WAL_FAILED'
  | 'ERR_WAL_CLOSED'
  | 'ERR_WAL_BUSY'

/** What every error of this library is. */
export class RaftError extends Error {
  static override readonly name: string = 'RaftError'
  declare readonly name: string
  /** Stable and documented; tell errors apart by it. */
  declare readonly code: RaftErrorCode
  /** What to do about it, in a sentence. It is the end of the message too. */
  declare readonly fix: string
  /** The value that was refused, where there is one. */
  declare readonly value: unknown

  constructor(code: RaftErrorCode, what: string, fix: string, value?: unknown, cause?: unknown) {
    super(`${what}. ${fix}`, cause === undefined ? undefined : { cause })
    this.name = new.target.name
    this.code = code
    this.fix = fix
    this.value = value
  }
}

/** An option is unknown, out of range, or contradicts another (`ERR_INVALID_OPTION`). */
export class OptionsError extends RaftError {
  static override readonly name = 'OptionsError'
  /** The option's name. */
  declare readonly option: string

  constructor(option: string, expected: string, value: unknown, fix?: string) {
    const what = `Expected option \`${option}\` to be ${expected}, got ${describeValue(value)}`
    super('ERR_INVALID_OPTION', what, fix ?? `Pass another \`${option}\``, value)
    this.option = option
  }
}

/** A call was made with an argument, or at a time, that it does not allow. Nothing has changed. */
export class UsageError extends RaftError {
  static override readonly name = 'UsageError'
}

/**
 * A message that is not to be taken in; nothing has changed. `ERR_UNKNOWN_PEER` is part of life, a late answer of a member that
 * was removed: drop it. `ERR_INVALID_MESSAGE`, `ERR_LOCAL_MESSAGE` and `ERR_EMPTY_PROPOSAL` no correct peer sends.
 */
export class MessageError extends RaftError {
  static override readonly name = 'MessageError'
}

/** A membership change that cannot be made from the present configuration (`ERR_CONF_CHANGE`). Nothing has changed. */
export class ConfChangeError extends RaftError {
  static override readonly name = 'ConfChangeError'
  /** Which rule forbids it. */
  declare readonly rule: ConfChangeRule

  constructor(rule: ConfChangeRule, value: unknown) {
    const [what, fix] = confChangeRules[rule]
    super('ERR_CONF_CHANGE', what, fix, value)
    this.rule = rule
  }
}

/** Why a membership change is impossible. */
export type ConfChangeRule =
  | 'already-joint'
  | 'not-joint'
  | 'no-voters-before'
  | 'no-voters-left'
  | 'simple-in-joint'
  | 'more-than-one-voter'

const confChangeRules: Readonly<Record<ConfChangeRule, [what: string, fix: string]>> = {
  'already-joint': ['The configuration is joint already', 'Leave it first: propose a change without changes'],
  'not-joint': ['There is no joint configuration to leave', 'There is nothing to do'],
  'no-voters-before': ['A configuration without voters cannot become joint', 'Pass a voter'],
  'no-voters-left': ['The change removes every voter', 'Keep at least one voter'],
  'simple-in-joint': [
    'The configuration is joint already',
    'Leave it first: propose a change without changes',
  ],
  'more-than-one-voter': ['A simple change may add or remove one voter only', 'Use transition `implicit`'],
}

/** The order ready, append, send, apply, advance was not kept (`ERR_READY_MISUSE`). Nothing has changed. */
export class ReadyMisuseError extends RaftError {
  static override readonly name = 'ReadyMisuseError'

  constructor(what: string, fix: string) {
    super('ERR_READY_MISUSE', what, fix)
  }
}

/**
 * Fatal: the leader knows that this node held entries which it does not have any more (`ERR_LOG_LOST`).
 * Its disk lost durable data, so its votes and acknowledgements can no longer be believed; the node stops.
 */
export class LogLostError extends RaftError {
  static override readonly name = 'LogLostError'
  declare readonly commit: LogIndex
  declare readonly lastIndex: LogIndex

  constructor(commit: LogIndex, lastIndex: LogIndex) {
    super(
      'ERR_LOG_LOST',
      `This node held entries up to ${commit}, but its log ends at ${lastIndex}`,
      'Do not restart it: add it under a new id',
      commit,
    )
    this.commit = commit
    this.lastIndex = lastIndex
  }
}

/** Fatal: storage failed, or answered what cannot be (`ERR_STORAGE`). The node stops; every later call throws this again. */
export class StorageError extends RaftError {
  static override readonly name = 'StorageError'

  constructor(what: string, value?: unknown, cause?: unknown) {
    super('ERR_STORAGE', what, 'Repair or replace the storage, then start a new node', value, cause)
  }
}

/** Fatal: a property that Raft guarantees does not hold (`ERR_INVARIANT`). A bug in this library or data altered under it. */
export class InvariantError extends RaftError {
  static override readonly name = 'InvariantError'

  constructor(property: string, cause?: unknown) {
    super('ERR_INVARIANT', `Invariant broken: ${property}`, 'Report it, with its trace', undefined, cause)
  }
}

/** A call with an argument that it does not allow. */
export function argumentError(what: string, fix: string, value: unknown, cause?: unknown): UsageError {
  return new UsageError('ERR_INVALID_ARGUMENT', what, fix, value, cause)
}

/** The same, for an argument that is not what it has to be. */
export function wrongArgument(name: string, expected: string, fix: string, value: unknown): UsageError {
  return argumentError(`Expected \`${name}\` to be ${expected}, got ${describeValue(value)}`, fix, value)
}

/** Refuses an argument that has a flaw. */
export function assertValid(flaw: string | null, what: string, fix: string, value: unknown): void {
  if (flaw !== null) throw argumentError(`Expected ${what}, but ${flaw}`, fix, value)
}

/** A value as it reads best in a message: `5 (number)`, `"x" (string)`, `null`. */
export function describeValue(value: unknown): string {
  const type = typeof value
  if (value === null || value === undefined) return String(value)
  if (type === 'object') return describeObject(value)
  if (type === 'function' || type === 'symbol') return `a ${type}`
  const text = shortened(value as string | number | bigint | boolean)
  return `${type === 'string' ? JSON.stringify(text) : text} (${type})`
}

/** What was thrown, in words. Whatever it is: to look at it must not throw again. */
export function describeCause(cause: unknown): string {
  try {
    // Errors of another realm have a message too.
    const { message } = cause as { readonly message?: unknown }
    if (typeof message === 'string') return message
  } catch {
    // A getter that throws, a proxy, or nothing at all.
  }
  return describeValue(cause)
}

/** Is it one of this library's own errors? */
export function isRaftError(value: unknown): value is RaftError {
  try {
    return value instanceof RaftError
  } catch {
    return false // a proxy
  }
}

const fatalCodes: ReadonlySet<string> = new Set(['ERR_LOG_LOST', 'ERR_STORAGE', 'ERR_INVARIANT'])

/** Is it the end of a node? After any other error the node is as it was. */
export function isFatal({ code }: RaftError): boolean {
  return fatalCodes.has(code)
}

/** What was thrown in the middle of a call: by the trace, the random function, or this library itself, if it is not one of ours. */
export function asRaftError(error: unknown): RaftError {
  if (isRaftError(error)) return error
  return new InvariantError(`a call threw in its middle: ${describeCause(error)}`, error)
}

function describeObject(value: object): string {
  try {
    return Array.isArray(value) ? `an array of ${value.length}` : 'an object'
  } catch {
    return 'an object that cannot be read' // a proxy
  }
}

/** A message is for people: of a value that is long its beginning tells enough, and `error.value` has all of it. */
function shortened(value: string | number | bigint | boolean): string {
  const text = String(value)
  return text.length > 60 ? `${text.slice(0, 60)}…` : text
}
