/**
 * Asks the leader for a clearance: its confirmation that a change in this member's state does not endanger
 * the quorum. `autopilot.ts` answers. There are three kinds:
 *
 * - `start`: no vote is about to move to this member, so it may become ready.
 * - `leave`: this member no longer votes.
 * - `eviction`: the leader has taken this member out of the configuration.
 */

import { RefusedError } from '../../common/errors.ts'
import { refusalError, type RequestContext } from '../../common/waiters.ts'
import type { Clearance } from '../peers/rpc/rpc.ts'
import type { Autopilot } from './autopilot.ts'
import type { NodeParts } from './node-parts.ts'

export interface ClearanceParts extends NodeParts {
  readonly autopilot: Autopilot
}

/**
 * Asks each leader in turn until a leader grants the clearance. The request is idempotent.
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
  let refusal: RefusedError | null = null
  // The latest request. Its `retryAt` is `Infinity` while it is in flight.
  let asked = { leader: core.leader, retryAt: -Infinity }

  const ask = async (leader: number): Promise<void> => {
    const attempt = { leader, retryAt: Infinity }
    asked = attempt
    try {
      const isGranted = await (leader === self
        ? autopilot.clear(self, clearance)
        : rpc.request(leader, { type: 'clearance', clearance }, 2 * electionTimeoutMs))
      isCleared ||= isGranted
      if (!isCleared) onDenied()
      attempt.retryAt = clock.now() + electionTimeoutMs / 2
    } catch (error) {
      if (error instanceof RefusedError && error.reason === 'removed') refusal = error
      attempt.retryAt = clock.now() + heartbeatIntervalMs
    }
    tasks.wake()
  }

  // Runs after each pass. Asks again if the leader has changed or a retry is due.
  const askUntilCleared = (): boolean => {
    if (isCleared) return true
    if (refusal !== null) throw refusal
    lifecycle.assertServing()
    const { leader } = core
    if (leader !== null && (leader !== asked.leader || clock.now() >= asked.retryAt)) void ask(leader)
    return false
  }

  await tasks.waitAsRequest(askUntilCleared, context, (cancellation) =>
    refusalError('The leader has not granted the request', cancellation),
  )
}
