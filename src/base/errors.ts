/** The error codes of the whole package, the base error class, errors of usage, and assertions. */

/** Stable error codes. Messages may change between versions; codes do not. */
export type RaftErrorCode =
  // Requests.
  /**
   * `RefusedError`: the request had no effect, so a retry is safe. Its `reason` says whether a retry can
   * help. See `quorate-raft/docs/reference/errors.md#refusal-reasons`.
   */
  | 'ERR_REFUSED'
  /**
   * `OutcomeUnknownError`: the request may have taken effect, or may do so later. A retry is safe only with
   * the same idempotency key, and does not help if the `reason` is `session-expired`.
   */
  | 'ERR_OUTCOME_UNKNOWN'
  /**
   * The member's `permissions` do not allow the client's call, which had no effect. Grant the access that the
   * message names. If the message concerns the idempotency key, run `quorate-raft activate`, and never change
   * the key of a retry. The error has `applied: 'no'`, unless its message says that an earlier call with that
   * key may have been applied. If an earlier attempt of this call is in doubt, the caller receives an
   * `OutcomeUnknownError` instead, whose message names the denial.
   */
  | 'ERR_PERMISSION_DENIED'
  /** `CommandRejectedError`: the state machine rejected the command, with its own `reason` and `details`. */
  | 'ERR_COMMAND_REJECTED'
  /**
   * `HandlerError`: a command, a query or a schema of a machine has failed, and the call has changed nothing.
   * The `reason` is `exception`, `too-slow` or `too-large`. A retry usually needs corrected code. If a
   * failover has left an earlier attempt in doubt, the caller receives an `OutcomeUnknownError` instead.
   */
  | 'ERR_HANDLER_FAILED'
  /**
   * `ResultCodecError`: the command was applied, but its result cannot be serialized. Do not retry, but
   * change the result or the codec.
   */
  | 'ERR_RESULT_CODEC'
  /**
   * `ResultOutdatedError`: an earlier call with the same idempotency key was applied, but its result is no
   * longer stored, or is from another version. Read the current state with a query.
   */
  | 'ERR_RESULT_OUTDATED'
  /**
   * `PositionError`: a watcher cannot continue from its position, which is `expired` or `unknown`. Read the
   * state, and watch from its position.
   */
  | 'ERR_WATCH_POSITION'
  /**
   * `LockLostError`: a lock is no longer held. You may request it again, but another holder may have run
   * since.
   */
  | 'ERR_LOCK_LOST'
  /**
   * `IncompleteChangeError`: a membership change stopped between two steps, for its `reason`. Repeating the
   * change resumes it.
   */
  | 'ERR_CHANGE_INCOMPLETE'
  /**
   * `UsageError`: the call is invalid and had no effect. Examples are an empty batch, and a command that
   * cannot be encoded or exceeds `maxCommandBytes`.
   */
  | 'ERR_INVALID_ARGUMENT'
  /**
   * `OptionsError`: the option named by `option` is unknown, invalid or conflicts with another. The call had
   * no effect.
   */
  | 'ERR_INVALID_OPTION'
  // Starting, running and stopping.
  /**
   * `JoinError`: a new node could not join. After `unreachable` or `timeout`, start it again once the cluster
   * has a quorum and can reach it. After `rejected`, `name-in-use` or `other-cluster`, follow the message.
   */
  | 'ERR_JOIN'
  /**
   * `StateMachineError`: the state machine threw `cause`. Fatal, except in `snapshot` and `checksum`. A
   * restart helps if the cause is local and has ended. See
   * `quorate-raft/docs/guide/raft-node.md#when-apply-throws`.
   */
  | 'ERR_STATE_MACHINE'
  /**
   * `DatabaseMismatchError`, fatal: the database of an on-disk state machine does not match the log. See
   * `quorate-raft/docs/guide/on-disk-state.md#when-the-database-and-the-log-disagree`.
   */
  | 'ERR_DATABASE_MISMATCH'
  /**
   * Fatal: an initial member was interrupted while it bootstrapped, and has restarted with an initial state
   * other than the agreed one. Start it with its earlier state, or delete its data.
   */
  | 'ERR_INITIAL_STATE'
  /**
   * `VersionError`, fatal: the cluster or the backup needs the version `required` of the application, which
   * this code does not support or skips. No data is lost. Run a release that has that version.
   */
  | 'ERR_APP_VERSION'
  /**
   * This version of quorate cannot read the format of a write-ahead log, a backup, a snapshot or a log entry,
   * or the cluster has a later format level. That is fatal for a node, but no data is lost. Upgrade
   * `quorate-raft`. Data of an earlier format needs the version that wrote it.
   */
  | 'ERR_UNSUPPORTED_FORMAT'
  /** The runtime is too old, so upgrade it. Nothing was written. */
  | 'ERR_UNSUPPORTED_RUNTIME'
  /**
   * `ShutOutError`: the node's data was cloned or rolled back. It keeps running, and refuses requests with
   * the reason `shut-out`. Follow the advice of `quorate-raft status`.
   */
  | 'ERR_SHUT_OUT'
  /**
   * `LogLostError`, fatal: a `RawNode`, or a node with an `id`, has lost some or all of the data that it had
   * stored durably. Add it under a new id.
   */
  | 'ERR_LOG_LOST'
  /**
   * `StorageError`, fatal: a read of the storage threw `cause`, or the storage violated its contract. Start
   * the node again once the storage works. If a write of your own storage fails, the node stops with another
   * error.
   */
  | 'ERR_STORAGE'
  /**
   * `InvariantError`, fatal: an internal invariant is violated, by a library bug, mutated data, or a `trace`
   * or `random` function that threw. A restart helps unless the cause recurs. Report it if your code is not
   * the cause.
   */
  | 'ERR_INVARIANT'
  /**
   * `ShutdownTimeoutError`: the node has stopped, but a write or a call to the state machine is still in
   * flight. Exit the process.
   */
  | 'ERR_SHUTDOWN_TIMEOUT'
  /** `BackupError`: a backup is truncated or corrupt. Nothing was restored. Use another backup. */
  | 'ERR_BACKUP'
  // The write-ahead log.
  /**
   * `WalError`: the directory is open in this process or another. Retry once that node has stopped, and after
   * a worker thread has failed, wait for its `exit` event. A copy of a running member's directory includes
   * its lock, so use an empty one instead. If the other node cannot be checked, see
   * `quorate-raft/docs/reference/formats.md#locking`.
   */
  | 'ERR_WAL_LOCKED'
  /**
   * `WalError`: the directory belongs to another member or cluster. Check `directory`, `name` and `cluster`.
   */
  | 'ERR_WAL_ID_MISMATCH'
  /**
   * `WalError`: durable data is damaged, missing or unreadable. It is kept. `openNode` repairs it, and
   * rejects only if it cannot. The `cause` is then the `JoinError` or the I/O error, so retry once that has
   * ended. With the option `storage`, replace the member's data if the other members have a quorum.
   */
  | 'ERR_WAL_CORRUPT'
  /** `WalError`: the disk is full, and the call had no effect. Retry once there is free space. */
  | 'ERR_WAL_FULL'
  /**
   * `WalError`: an I/O error occurred. Check the disk, the permissions and the limit on open files. After a
   * failed write, open the log again before you retry.
   */
  | 'ERR_WAL_FAILED'
  /** `WalError`: the log has been closed. Open it again. */
  | 'ERR_WAL_CLOSED'
  // The TCP transport.
  /**
   * `TransportError`: the node cannot start, because it cannot listen. Usually the port is in use, or the
   * address is not local. Workers of `node:cluster` cannot share a port.
   */
  | 'ERR_TRANSPORT_LISTEN'
  /**
   * `TransportError`: the node cannot start, because an address is not loopback, and the connection would not
   * be encrypted. Pass `secret` or `tls`.
   */
  | 'ERR_TRANSPORT_INSECURE'
  /**
   * `TransportError`: the peer has another cluster name, identity, secret, CA or protocol, or a member's
   * `permissions` do not list the client. Compare the options of both sides.
   */
  | 'ERR_TRANSPORT_HANDSHAKE'
  /**
   * `TransportError`: a connection could not be opened or accepted, timed out, or delivered an invalid frame.
   * A retry can help.
   */
  | 'ERR_TRANSPORT_CONNECTION'
  /**
   * `TransportError`: one message or snapshot could not be sent or received. A retry can help, unless it is
   * too large or malformed.
   */
  | 'ERR_TRANSPORT_MESSAGE'
  /** `TransportError`: this node's `TransportHandler` threw. Correct the handler. */
  | 'ERR_TRANSPORT_HANDLER'
  /** `TransportError`: a request got no response. A retry is safe if `mayHaveArrived` is `false`. */
  | 'ERR_TRANSPORT_REQUEST_FAILED'
  /** `TransportError`: the transport was used before `start` or after `stop`. */
  | 'ERR_TRANSPORT_STOPPED'
  // These reach only code that uses RawNode, a storage or the codec directly.
  /**
   * `MessageError`: a message is malformed or misrouted, or contradicts the protocol. It had no effect.
   * Discard it, and check the peer and the transport.
   */
  | 'ERR_INVALID_MESSAGE'
  /**
   * `MessageError`: `step` received a local message, such as `MsgHup`, or a storage response that is not its
   * own. It had no effect. Call the corresponding method instead.
   */
  | 'ERR_LOCAL_MESSAGE'
  /**
   * `ReadyMisuseError`: the caller violated the contract of `Ready`. The call had no effect. Correct the
   * loop.
   */
  | 'ERR_READY_MISUSE'
  /**
   * `UsageError`: `RawNode` was called from `trace`, `random` or a storage method. The call had no effect.
   * Repeat it once the current call has returned.
   */
  | 'ERR_REENTRANT'
  /** `ConfChangeError`: a change violates its `rule` in the current configuration, and had no effect. */
  | 'ERR_CONF_CHANGE'
  /**
   * A storage call named an index after the allowed range, and had no effect. Retry once the log has reached
   * that index.
   */
  | 'ERR_UNAVAILABLE'
  /** The storage already has a snapshot at least as recent, or the index is 0. The call had no effect. */
  | 'ERR_SNAPSHOT_OUT_OF_DATE'
  /**
   * A message or an entry cannot be encoded or decoded. The call had no effect, and a retry does not help.
   */
  | 'ERR_CODEC'
  // Test tools.
  /**
   * A test tool found that your storage, transport, Ready loop or state machine violates its contract, or
   * that replicas differ.
   */
  | 'ERR_CONFORMANCE'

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
