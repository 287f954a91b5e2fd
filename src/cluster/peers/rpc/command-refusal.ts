/**
 * The errors of the commands that a leader has not appended, in the form that the leader's response carries.
 */

import { argumentError, UsageError } from '../../../base/errors.ts'
import { isUint } from '../../../base/validate.ts'
import { HandlerError, type RefusalReason, RefusedError, withoutFix } from '../../../common/errors.ts'

type Issues = UsageError['issues']

/**
 * The operations of a submission that were refused with the same error. The error's `code` identifies the
 * error class, because a later release may have more reasons.
 */
export type CommandRefusal = readonly [
  reason: string,
  message: string,
  positions: number[],
  code: string,
  issues?: Issues,
  retryAfterMs?: number | undefined,
]

/** Keeps the response small if every command of a batch is refused. */
const maxRefusalLength = 300

/**
 * Adds the refusal of the command at `position`, and returns the approximate number of characters that the
 * refusal adds to the response.
 * @throws `error`, unless the error concerns only one command
 */
export function addRefusal(refusals: CommandRefusal[], position: number, error: unknown): number {
  if (error instanceof UsageError && error.issues !== undefined) {
    refusals.push(['invalid-argument', error.message, [position], error.code, error.issues])
    return JSON.stringify(refusals.at(-1)).length
  }
  if (!(error instanceof RefusedError || error instanceof HandlerError)) throw error
  const message = withoutFix(error).slice(0, maxRefusalLength)
  const [, , positions] = refusals.find(([, known]) => known === message) ?? []
  if (positions !== undefined) positions.push(position)
  else if (error instanceof RefusedError && error.retryAfterMs !== null)
    refusals.push([error.reason, message, [position], error.code, [], error.retryAfterMs])
  else refusals.push([error.reason, message, [position], error.code])
  return positions === undefined ? message.length : 0
}

export function errorOfRefusal(refusal: CommandRefusal, leader: string): Error {
  const [reason, message, , code, issues, retryAfterMs] = refusal
  if (reason === 'invalid-argument') return Object.assign(argumentError(message, '', undefined), { issues })
  if (code === 'ERR_HANDLER_FAILED') return new HandlerError(reason as HandlerError['reason'], message)
  return new RefusedError(reason as RefusalReason, message, { leader, retryAfterMs })
}

export function isRefusal(item: unknown): boolean {
  const [reason, message, positions, , issues = [], retryAfterMs = 0] = Array.isArray(item)
    ? (item as unknown[])
    : []
  const hasError = typeof reason === 'string' && typeof message === 'string' && Array.isArray(issues)
  return hasError && isUint(retryAfterMs) && Array.isArray(positions) && positions.every(isUint)
}
