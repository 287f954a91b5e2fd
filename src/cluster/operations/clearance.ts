/** How a member asks the leader whether it may become ready or leave. `autopilot.ts` answers. */

import { RefusedError } from '../../common/errors.ts'
import { refusalError, type RequestContext } from '../../common/waiters.ts'
import type { Parts } from '../driver/parts.ts'
import type { Clearance } from '../peers/rpc/rpc.ts'
import type { NodeConfig } from '../runtime/config.ts'
import type { Admin } from './admin.ts'
import type { Autopilot } from './autopilot.ts'

export interface MemberParts extends Parts {
  readonly config: NodeConfig
  readonly admin: Admin
  readonly autopilot: Autopilot
}

/**
 * Asks each leader in turn until a leader grants the clearance. The request is idempotent.
 * @throws RefusedError if the request is cancelled, or this node has been removed
 */
export async function awaitClearance(
  { config, lifecycle, tasks, core, rpc, autopilot }: MemberParts,
  clearance: Clearance,
  context: RequestContext,
  onDenied: () => void = () => {},
): Promise<void> {
  const { id: self, clock, heartbeatIntervalMs, electionTimeoutMs } = config
  let isCleared = false
  let refusal: RefusedError | null = null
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

  const isDone = (): boolean => {
    if (isCleared) return true
    if (refusal !== null) throw refusal
    lifecycle.assertServing()
    const { leader } = core
    if (leader !== null && (leader !== asked.leader || clock.now() >= asked.retryAt)) void ask(leader)
    return false
  }

  await tasks.waitAsRequest(isDone, context, (cancellation) =>
    refusalError('The leader has not granted the request', cancellation),
  )
}
