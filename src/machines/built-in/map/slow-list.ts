/**
 * Turns the error of a `list` that has exceeded the time limit of a query into a refusal that can be retried.
 *
 * A page has a bounded size, but may skip any number of keys that have expired and are not yet deleted. The
 * leader is deleting those, so a later attempt succeeds. The number of skipped keys has no limit of its own,
 * because that would also refuse lists that finish in time.
 */

import { HandlerError, RefusedError } from '../../../common/api/errors.ts'

/** Each attempt blocks the member for about half an election timeout, so retries must be rare. */
export const slowListRetryMs = 5000

/** Rethrows the error of a list, as a refusal if the list was too slow. */
export function refuseIfTooSlow(cause: unknown): never {
  if (!isTooSlow(cause)) throw cause
  const problem = 'The list took too long, probably because many expired keys have yet to be deleted'
  const fix = 'Retry after `retryAfterMs`. If this persists, pass a smaller `limit`'
  throw new RefusedError('overloaded', problem, { cause, retryAfterMs: slowListRetryMs, fix })
}

export function isSlowListRefusal(error: unknown): boolean {
  return error instanceof RefusedError && isTooSlow(error.cause)
}

function isTooSlow(error: unknown): boolean {
  return error instanceof HandlerError && error.reason === 'too-slow'
}
