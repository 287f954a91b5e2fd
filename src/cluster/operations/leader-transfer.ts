/** Transfers leadership (thesis §3.10): on request, or before the leader stops or loses its vote. */

import { OutcomeUnknownError } from '../../common/api/errors.ts'
import { refusalError, type RequestContext, unknownOutcomeError } from '../../common/time/waiters.ts'
import type { NodeId } from '../../core/types.ts'
import { assertLeader, leaderRefusal } from './leader-checks.ts'
import type { NodeParts } from './node-parts.ts'

/**
 * Transfers leadership, and returns the new leader. The transferee is the first candidate that confirms that
 * it is ready.
 * @param target - the candidates: one voter that the caller has named, a list of voters, or `null` for all
 * @throws RefusedError if the transfer was not started
 */
export async function transferAsLeader(
  parts: NodeParts,
  target: NodeId | readonly NodeId[] | null,
  context: RequestContext,
): Promise<NodeId> {
  const { config, applier, tasks, succession, core, peers } = parts
  assertLeader(parts)
  if (target === config.id) return config.id
  const isSingleTarget = typeof target === 'number'
  const who = isSingleTarget ? `Node ${peers.nameOf(target)}` : 'Every other voter'
  if (isSingleTarget && !applier.membership.confState.voters.includes(target))
    throw leaderRefusal(parts, 'not-a-voter', `${who} is not a voter`)

  const transferee = await tasks.raceAsRequest(
    succession.findTransferee(isSingleTarget ? [target] : target),
    context,
    (cancellation) => refusalError('No voter has confirmed that it can take over', cancellation),
  )
  assertLeader(parts)
  if (transferee === null)
    throw leaderRefusal(parts, 'transferee-not-ready', `${who} is unreachable, stopping or behind`)

  const { refused } = core.request((raw) => raw.transferLeadership(transferee))
  if (refused !== undefined && refused !== 'in-progress') {
    const reason = refused === 'not-a-voter' ? refused : 'transferee-not-ready'
    throw leaderRefusal(parts, reason, `Node ${peers.nameOf(transferee)} cannot become leader: ${refused}`)
  }

  const started = `Leadership transfer to node ${peers.nameOf(transferee)} was started`
  const hasEnded = (): boolean => {
    // The caller must see the new leader in `core.leader`, which lags behind `status.leader` until the next
    // Ready.
    const status = core.status()
    return status.leader !== null && status.leader === core.leader && status.transferee === null
  }
  await tasks.waitAsRequest(hasEnded, context, (cancellation) => unknownOutcomeError(started, cancellation))
  if (core.leader === transferee) return transferee
  // The core has abandoned the transfer, but a delayed MsgTimeoutNow can still complete it.
  throw new OutcomeUnknownError(`${started}, but did not complete in time`)
}
