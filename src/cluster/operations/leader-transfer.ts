/** Transfers leadership, on the leader (thesis §3.10): on request, for the autopilot, or before a stop. */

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
  const isNamed = typeof target === 'number'
  const who = isNamed ? `Node ${peers.nameOf(target)}` : 'Every other voter'
  if (isNamed && !applier.membership.confState.voters.includes(target))
    throw leaderRefusal(parts, 'not-a-voter', `${who} is not a voter`)

  const transferee = await tasks.raceAsRequest(
    succession.findTransferee(isNamed ? [target] : target),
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
    // `core.leader` follows the status only with the next Ready, and the caller must see the new leader.
    const status = core.status()
    return status.leader !== null && status.leader === core.leader && status.transferee === null
  }
  await tasks.waitAsRequest(hasEnded, context, (cancellation) => unknownOutcomeError(started, cancellation))
  if (core.leader === transferee) return transferee
  // The core has abandoned the transfer, but a delayed MsgTimeoutNow can still complete it.
  throw new OutcomeUnknownError(`${started}, but did not complete in time`)
}
