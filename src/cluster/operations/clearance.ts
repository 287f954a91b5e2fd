/**
 * Asks the leader for a clearance: its confirmation that a change in this member's state does not endanger
 * the quorum. `autopilot.ts` answers. There are three kinds:
 *
 * - `start`: the leader is not about to promote this member, so it may report that it is ready. Otherwise a
 *   rolling update would stop the next voter before the promotion.
 * - `leave`: this member no longer votes.
 * - `eviction`: the leader has taken this member out of the configuration.
 */

import { RefusedError } from '../../common/api/errors.ts'
import { refusalError, type RequestContext } from '../../common/time/waiters.ts'
import type { NodeId } from '../../core/types.ts'
import type { Clearance } from '../peers/rpc/rpc.ts'
import type { Autopilot } from './autopilot.ts'
import type { NodeParts } from './node-parts.ts'

export interface ClearanceParts extends NodeParts {
  readonly autopilot: Autopilot
}

/**
 * Asks each leader in turn until a leader grants the clearance. The request is idempotent, so a new
 * leader is asked at once, and a late response from an earlier leader counts too.
 * @param onDenied - called whenever a leader denies the clearance, before the next request
 * @throws RefusedError if the request is cancelled, or this node has been removed
 */
export async function awaitClearance(
  { config, lifecycle, tasks, core, rpc, autopilot }: ClearanceParts,
  clearance: Clearance,
  context: RequestContext,
  onDenied: () => void = () => {},
): Promise<void> {
  const { id: self, clock, heartbeatIntervalMs, electionTimeoutMs } = config
  let isCleared = false
  let removedError: RefusedError | null = null
  // The latest request. A late response to an earlier request updates only that request's object, so it
  // cannot change the time of the next retry.
  let latest = { leader: core.leader, retryAt: -Infinity }

  const ask = async (leader: NodeId): Promise<void> => {
    // No retry is due until the request has ended.
    const request = { leader, retryAt: Infinity }
    latest = request
    try {
      const isGranted = await (leader === self
        ? autopilot.requestClearance(self, clearance)
        : rpc.request(leader, { type: 'clearance', clearance }, 2 * electionTimeoutMs))
      isCleared ||= isGranted
      if (!isCleared) onDenied()
      request.retryAt = clock.now() + electionTimeoutMs / 2
    } catch (error) {
      if (error instanceof RefusedError && error.reason === 'removed') removedError = error
      request.retryAt = clock.now() + heartbeatIntervalMs
    }
    tasks.wake()
  }

  // Polled during the wait.
  const askUntilCleared = (): boolean => {
    if (isCleared) return true
    if (removedError !== null) throw removedError
    lifecycle.assertServing()
    const { leader } = core
    if (leader !== null && (leader !== latest.leader || clock.now() >= latest.retryAt)) void ask(leader)
    return false
  }

  await tasks.waitAsRequest(askUntilCleared, context, (cancellation) =>
    refusalError('The leader has not granted the request', cancellation),
  )
}
