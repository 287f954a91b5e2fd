/** Transfers leadership, on the leader (thesis §3.10): on request, for the autopilot, or before a stop. */

import { OutcomeUnknownError } from '../../common/errors.ts'
import { refusalError, type RequestContext, unknownOutcomeError } from '../../common/waiters.ts'
import type { NodeId } from '../../core/types.ts'
import { assertLeader, leaderRefusal } from './leader-checks.ts'
import type { NodeParts } from './node-parts.ts'

/**
 * Transfers leadership to `target`, and returns the new leader. If `target` is a list, the leader chooses
 * whichever of those voters first confirms that it is ready. If `target` is `null`, every voter
 * is a candidate.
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
  if (typeof target === 'number' && !applier.membership.confState.voters.includes(target))
    throw leaderRefusal(parts, 'not-a-voter', `Node ${peers.nameOf(target)} is not a voter`)

  const transferee = await tasks.raceAsRequest(
    succession.findTransferee(typeof target === 'number' ? [target] : target),
    context,
    (cancellation) => refusalError('No voter has confirmed that it can take over', cancellation),
  )
  assertLeader(parts)
  if (transferee === null) {
    const who = typeof target === 'number' ? `Node ${peers.nameOf(target)}` : 'Every other voter'
    throw leaderRefusal(parts, 'transferee-not-ready', `${who} is unreachable, stopping or behind`)
  }

  const { refused } = core.request((raw) => raw.transferLeadership(transferee))
  if (refused !== undefined && refused !== 'in-progress') {
    const reason = refused === 'not-a-voter' ? refused : 'transferee-not-ready'
    throw leaderRefusal(parts, reason, `Node ${peers.nameOf(transferee)} cannot become leader: ${refused}`)
  }

  // The core abandons the transfer after an election timeout, but a delayed MsgTimeoutNow can still
  // complete the transfer.
  const started = `Leadership transfer to node ${peers.nameOf(transferee)} was started`
  const hasEnded = (): boolean => {
    const status = core.status()
    return status.leader !== null && status.leader === core.leader && status.transferee === null
  }
  await tasks.waitAsRequest(hasEnded, context, (cancellation) => unknownOutcomeError(started, cancellation))
  if (core.leader === transferee) return transferee
  throw new OutcomeUnknownError(`${started}, but did not complete in time`)
}
