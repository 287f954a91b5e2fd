/**
 * Encodes and decodes the errors of the commands that a leader has refused to append. A proposer submits a
 * batch of operations, and the leader's response identifies the refused ones by their positions in that
 * batch.
 */

import { argumentError, UsageError } from '../../../base/errors.ts'
import { isUint } from '../../../base/validate.ts'
import { HandlerError, type RefusalReason, RefusedError, withoutFix } from '../../../common/api/errors.ts'

/** The problems that a schema has found in a command's argument. */
type Issues = UsageError['issues']

/**
 * The operations of a batch that were refused with the same error. The receiver recognizes a `HandlerError`
 * by `code`, because a later release may send a `reason` that the receiver does not know.
 */
export interface CommandRefusal {
  readonly reason: string
  readonly message: string
  readonly positions: readonly number[]
  readonly code: string
  readonly issues: Issues
  readonly retryAfterMs: number | undefined
}

/** A {@link CommandRefusal} on the wire. Only this module reads or writes its elements. */
export type EncodedRefusal = readonly [
  reason: string,
  message: string,
  positions: number[],
  code: string,
  issues?: Issues,
  retryAfterMs?: number | undefined,
]

/** Keeps the response small if a whole batch is refused. The message of a `UsageError` is not truncated. */
const maxRefusalLength = 300

type CommandError = RefusedError | HandlerError | UsageError

/** Returns whether an error concerns only one command, so that the rest of its batch may be appended. */
export function isCommandError(error: unknown): error is CommandError {
  if (error instanceof UsageError) return error.issues !== undefined
  return error instanceof RefusedError || error instanceof HandlerError
}

/** Collects the refusals for one response. */
export class Refusals {
  readonly encoded: EncodedRefusal[] = []
  /** The approximate number of characters that the refusals add to the response. */
  characters = 0

  add(position: number, error: CommandError): void {
    if (error instanceof UsageError) {
      this.encoded.push(['invalid-argument', error.message, [position], error.code, error.issues])
      this.characters += JSON.stringify(this.encoded.at(-1)).length
      return
    }
    const message = withoutFix(error).slice(0, maxRefusalLength)
    // Commands with the same message share one refusal.
    const [, , positions] = this.encoded.find(([, known]) => known === message) ?? []
    if (positions !== undefined) return void positions.push(position)
    this.characters += message.length
    // The empty array is the tuple's `issues`.
    if (error instanceof RefusedError && error.retryAfterMs !== null)
      this.encoded.push([error.reason, message, [position], error.code, [], error.retryAfterMs])
    else this.encoded.push([error.reason, message, [position], error.code])
  }
}

export function decodeRefusal(encoded: EncodedRefusal): CommandRefusal {
  const [reason, message, positions, code, issues, retryAfterMs] = encoded
  return { reason, message, positions, code, issues, retryAfterMs }
}

export function errorOfRefusal(refusal: CommandRefusal, leader: string): Error {
  const { reason, message, code, issues, retryAfterMs } = refusal
  // The message already includes the advice, and the rejected value is not sent.
  if (reason === 'invalid-argument') return Object.assign(argumentError(message, '', undefined), { issues })
  if (code === 'ERR_HANDLER_FAILED') return new HandlerError(reason as HandlerError['reason'], message)
  return new RefusedError(reason as RefusalReason, message, { leader, retryAfterMs })
}

/** Validates an {@link EncodedRefusal} from the network. */
export function isRefusal(item: unknown): boolean {
  if (!Array.isArray(item)) return false
  const [reason, message, positions, , issues = [], retryAfterMs = 0] = item as unknown[]
  const hasError = typeof reason === 'string' && typeof message === 'string' && Array.isArray(issues)
  return hasError && isUint(retryAfterMs) && Array.isArray(positions) && positions.every(isUint)
}
