/** The error codes of the whole package, the base error class, errors of usage, and assertions. */

/** Stable error codes. Messages may change between versions; codes do not. */
export type RaftErrorCode =
  | 'ERR_INVALID_OPTION'
  | 'ERR_INVALID_ARGUMENT'
  | 'ERR_INVALID_MESSAGE'
  | 'ERR_LOCAL_MESSAGE'
  | 'ERR_CONF_CHANGE'
  | 'ERR_READY_MISUSE'
  | 'ERR_REENTRANT'
  | 'ERR_UNAVAILABLE'
  | 'ERR_SNAPSHOT_OUT_OF_DATE'
  | 'ERR_LOG_LOST'
  | 'ERR_SHUT_OUT'
  | 'ERR_STORAGE'
  | 'ERR_UNSUPPORTED_FORMAT'
  | 'ERR_UNSUPPORTED_RUNTIME'
  | 'ERR_CODEC'
  | 'ERR_INVARIANT'
  | 'ERR_REFUSED'
  | 'ERR_PERMISSION_DENIED'
  | 'ERR_OUTCOME_UNKNOWN'
  | 'ERR_CHANGE_INCOMPLETE'
  | 'ERR_SHUTDOWN_TIMEOUT'
  | 'ERR_STATE_MACHINE'
  | 'ERR_DATABASE_MISMATCH'
  | 'ERR_INITIAL_STATE'
  | 'ERR_APP_VERSION'
  | 'ERR_COMMAND_REJECTED'
  | 'ERR_HANDLER_FAILED'
  | 'ERR_JOIN'
  | 'ERR_BACKUP'
  | 'ERR_CONFORMANCE'
  | 'ERR_RESULT_CODEC'
  | 'ERR_RESULT_OUTDATED'
  | 'ERR_WATCH_POSITION'
  | 'ERR_LOCK_LOST'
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
  | 'ERR_WAL_LOCKED'
  | 'ERR_WAL_FULL'
  | 'ERR_WAL_FAILED'
  | 'ERR_WAL_CLOSED'

/** Stands in for a value that may be a secret. */
export const redacted: unique symbol = Symbol('redacted')

/**
 * The base class of this library's errors. `instanceof` also recognizes errors from another copy of the
 * package, such as its CommonJS build.
 */
export class RaftError extends Error {
  static override readonly name: string = 'RaftError'
  /**
   * Distinguishes this library's classes from unrelated classes with the same name.
   * @internal
   */
  static readonly library: string = 'quorate'

  /** @internal */
  static override [Symbol.hasInstance](value: unknown): boolean {
    if (typeof value !== 'object' || value === null) return false
    if (Object.prototype.isPrototypeOf.call(RaftError.prototype, value))
      return Object.prototype.isPrototypeOf.call(this.prototype, value)
    // An error from another copy of the package has other prototypes, so compare the names of its classes.
    let errorClass = value.constructor as Partial<typeof RaftError> | undefined
    while (errorClass?.library === RaftError.library) {
      if (errorClass.name === this.name) return true
      errorClass = Object.getPrototypeOf(errorClass) as Partial<typeof RaftError>
    }
    return false
  }

  declare readonly name: string
  /** A stable identifier for the kind of error. */
  declare readonly code: RaftErrorCode
  /** The suggested remedy, which is also the last sentence of `message`. Empty if there is none. */
  declare readonly fix: string
  /** The rejected value, if any. It is not enumerable, so that loggers do not print it. */
  declare readonly value: unknown
  /** If a call of a machine has failed, the name of the machine. A refusal with `overloaded` lacks it. */
  declare readonly machine?: string
  /**
   * If a call of a machine has failed, the name of the method. A refusal with `overloaded` lacks it. For a
   * built-in machine, it can be an internal name, such as `claim` for `acquire`.
   * @experimental
   */
  declare readonly method?: string

  // The published declarations have only this signature, which no argument satisfies. Without it, every
  // subclass would appear to have the constructor of `Error`.
  /**
   * Only quorate creates these errors, except for `CommandRejectedError`.
   * @hidden
   */
  constructor(internal: RaftErrorCode & { readonly internal: never })
  /** @internal */
  constructor(code: RaftErrorCode, summary: string, fix: string, value?: unknown, cause?: unknown)
  constructor(code: RaftErrorCode, summary = '', fix = '', value?: unknown, cause?: unknown) {
    super(fix === '' ? summary : `${summary}. ${fix}`, cause === undefined ? undefined : { cause })
    this.name = new.target.name
    this.code = code
    this.fix = fix
    Object.defineProperty(this, 'value', { value: value === redacted ? undefined : value, writable: true })
  }
}

/** An option is unknown, out of range, or conflicts with another (`ERR_INVALID_OPTION`). */
export class OptionsError extends RaftError {
  static override readonly name = 'OptionsError'
  /** The option's name. */
  declare readonly option: string

  /**
   * @param expected - describes the valid values, or is `null` if the option does not exist
   * @internal
   */
  constructor(option: string, expected: string | null, value: unknown, fix?: string) {
    const summary =
      expected === null
        ? `Unknown option \`${option}\`${value === redacted ? '' : `, set to ${describeValue(value)}`}`
        : `Expected option \`${option}\` to be ${expected}, got ${describeValue(value)}`
    super('ERR_INVALID_OPTION', summary, fix ?? `Correct the \`${option}\` option`, value)
    this.option = option
  }
}

/** Returns the error for an option that is not among `names`. */
export function unknownOptionError(option: string, names: readonly string[], value: unknown): OptionsError {
  return new OptionsError(option, null, value, `The valid options are ${names.join(', ')}`)
}

/** A method was called with an invalid argument or in an invalid state. The call had no effect. */
export class UsageError extends RaftError {
  static override readonly name = 'UsageError'
  /**
   * If a schema of a machine has rejected an argument, its first 20 issues. Each `path` is relative to the
   * argument.
   * @experimental
   */
  declare readonly issues?: readonly { readonly message: string; readonly path: readonly string[] }[]
}

/**
 * Fatal: an internal invariant is violated (`ERR_INVARIANT`), by a library bug, mutated data or a throwing
 * callback.
 */
export class InvariantError extends RaftError {
  static override readonly name = 'InvariantError'

  /** @internal */
  constructor(property: string, cause?: unknown) {
    super(
      'ERR_INVARIANT',
      `Invariant violated: ${property}`,
      'If your code did not cause this, report it with the stack trace',
      undefined,
      cause,
    )
  }
}

/** The advice for `ERR_UNSUPPORTED_FORMAT`. */
export const unsupportedFormatFix = 'Upgrade quorate-raft to the version that wrote it, or to a later one'

/** Returns the error for data in a format that this version of quorate cannot read. */
export function unsupportedFormatError(problem: string, cause?: unknown): RaftError {
  return new RaftError('ERR_UNSUPPORTED_FORMAT', problem, unsupportedFormatFix, undefined, cause)
}

export function isUnsupportedFormat(error: unknown): error is RaftError {
  return isRaftError(error) && error.code === 'ERR_UNSUPPORTED_FORMAT'
}

/** Returns an `ERR_INVALID_ARGUMENT` error. */
export function argumentError(summary: string, fix: string, value: unknown, cause?: unknown): UsageError {
  return new UsageError('ERR_INVALID_ARGUMENT', summary, fix, value, cause)
}

/** Returns an `ERR_INVALID_ARGUMENT` error that states the expected and actual values. */
export function unexpectedArgumentError(
  name: string,
  expected: string,
  fix: string,
  value: unknown,
): UsageError {
  return argumentError(`Expected \`${name}\` to be ${expected}, got ${describeValue(value)}`, fix, value)
}

/** Throws `ERR_INVALID_ARGUMENT` if a `validate*` function reported a problem. */
export function assertValid(problem: string | null, expected: string, fix: string, value: unknown): void {
  if (problem !== null) throw argumentError(`Expected ${expected}, but ${problem}`, fix, value)
}

/** Formats a value for an error message: `5 (number)`, `"x" (string)`, `null`. */
export function describeValue(value: unknown): string {
  if (value === redacted) return 'a value that is not shown'
  const type = typeof value
  if (value === null || value === undefined) return String(value)
  if (type === 'object') return Array.isArray(value) ? `an array of length ${value.length}` : 'an object'
  if (type === 'function' || type === 'symbol') return `a ${type}`
  // The conversion of a million digits would take seconds.
  if (typeof value === 'bigint' && BigInt.asIntN(256, value) !== value) return 'a large bigint'
  if (typeof value === 'string') return `${JSON.stringify(truncate(hidePassword(value)))} (string)`
  return `${truncate(value as number | bigint | boolean)} (${type})`
}

/** An invalid address may be a URL, with a password before its host or in its query. */
export function hidePassword(text: string): string {
  return text.replace(/^[^:]*:.*@/s, '***@').replace(/^([^:]*:[^?]*\?).*=.*/s, '$1***')
}

/**
 * Returns the message of any thrown value, such as an Error from another realm or a Proxy. It never throws.
 *
 * An error without a message is described by its `code` or name. Node.js throws such an error if all
 * addresses of a host refuse a connection.
 */
export function describeCause(cause: unknown): string {
  try {
    for (const key of ['message', 'code', 'name']) {
      const text = (cause as Readonly<Record<string, unknown>> | null | undefined)?.[key]
      if (typeof text === 'string' && text !== '') return text.slice(0, 10_000)
    }
    return describeValue(cause)
  } catch {
    return 'a value that throws when it is read'
  }
}

/** Returns whether `value` is one of this library's errors. */
export function isRaftError(value: unknown): value is RaftError {
  return value instanceof RaftError
}

function truncate(value: string | number | bigint | boolean): string {
  const text = String(value)
  return text.length > 60 ? `${text.slice(0, 60)}…` : text
}

/**
 * Throws an {@link InvariantError} unless `condition` holds. Use it for internal assertions, not for input
 * validation.
 */
export function invariant(condition: boolean, property: string): asserts condition {
  if (!condition) throw new InvariantError(property)
}

/** Asserts at compile time that a switch is exhaustive. */
export function unreachable(value: never): never {
  throw new InvariantError(`unreachable case: ${JSON.stringify(value)}`)
}
