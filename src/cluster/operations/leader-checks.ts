/**
 * The refusals of a membership change, a request to join or a transfer, and the leader's checks that lead to
 * them. A refusal promises the caller that nothing has changed.
 */

import { type PeerRefusalReason, type RefusalReason, RefusedError } from '../../common/api/errors.ts'
import { refusalError, type RequestContext } from '../../common/time/waiters.ts'
import type { LogIndex, NodeId } from '../../core/types.ts'
import { growthGuide } from '../formation/sole-member.ts'
import { findMember } from '../state/membership.ts'
import { planChange, type PlanStep, type ResolvedChange, votersAfter } from './membership-plan.ts'
import type { NodeParts } from './node-parts.ts'
import { stateOf } from './status.ts'

export function leaderRefusal(
  { config, peers }: NodeParts,
  reason: RefusalReason | PeerRefusalReason,
  what: string,
): RefusedError {
  return new RefusedError(reason, what, { leader: peers.nameOf(config.id) })
}

/**
 * Waits for `check`, and reports a cancellation as a refusal. Use it only before anything is submitted.
 * @param check - is polled. It returns `true` to end the wait, or throws to fail the wait.
 */
export function waitOrRefuse(
  { tasks }: NodeParts,
  check: () => boolean,
  context: RequestContext,
  what: string,
): Promise<void> {
  return tasks.waitAsRequest(check, context, (cancellation) => refusalError(what, cancellation))
}

export function assertLeader(parts: NodeParts): void {
  const { id, role } = parts.core.status()
  if (role !== 'leader' || stateOf(parts) !== 'running')
    throw new RefusedError('not-leader', `Node ${parts.peers.nameOf(id)} is not the leader`)
}

export function assertNotRemoved({ applier, peers }: NodeParts, id: NodeId): void {
  if (applier.membership.removed.has(id))
    throw new RefusedError('removed', `Node ${peers.nameOf(id)} has been removed from the cluster`)
}

export function assertConfIndex(parts: NodeParts, expected: LogIndex): void {
  const { confIndex } = parts.applier.membership
  if (confIndex === expected) return
  const problem = `Expected configuration index ${expected}, but it is ${confIndex}`
  throw leaderRefusal(parts, 'membership-changed', problem)
}

/** Returns the steps of a change, or refuses it. All earlier changes must be applied. */
export function checkedPlan(
  parts: NodeParts,
  change: ResolvedChange,
  expectedConfIndex: LogIndex | null,
  requester: NodeId,
): readonly PlanStep[] {
  const { applier } = parts
  assertLeader(parts)
  // The requester's removal may be among the changes that were applied just now.
  assertNotRemoved(parts, requester)
  // The requester would be disconnected before it learned the outcome.
  if ('revoke' in change && findMember(applier.membership, change.revoke)?.id === requester) {
    const problem = `Node ${change.revoke} cannot revoke itself; call \`revoke\` on another member`
    throw leaderRefusal(parts, 'invalid-conf-change', problem)
  }
  assertConfIndex(parts, expectedConfIndex ?? applier.membership.confIndex)

  const steps = planChange(change, applier.membership)
  if (parts.config.isStandalone) assertNoNewMember(parts, change, steps)
  assertVoterCount(parts, change, steps)
  return steps
}

/** Refuses to add a member to a standalone node: one with a `name` whose options list no peers. */
function assertNoNewMember(parts: NodeParts, change: ResolvedChange, steps: readonly PlanStep[]): void {
  const { id } = parts.config
  const changes = steps.flatMap((step) => step.change.changes)
  if (!changes.some(({ type, nodeId }) => type.startsWith('Add') && nodeId !== id)) return
  const name = parts.peers.nameOf(id)
  throw leaderRefusal(
    parts,
    // Only a request to join has a name.
    'name' in change ? 'join-rejected' : 'invalid-conf-change',
    `Node ${name} lists no peers, so it would create a second cluster if it lost its data. First restart ${name} with the addresses of the new members in \`join\`, and keep that option. See ${growthGuide}`,
  )
}

/**
 * Refuses a request that the autopilot, the leader's policy that keeps `voterCount` voters, would undo at
 * once or never carry out.
 */
function assertVoterCount(parts: NodeParts, change: ResolvedChange, steps: readonly PlanStep[]): void {
  const { confState, voterCount } = parts.applier.membership
  const hasAutopilot = parts.config.autopilot !== null
  if (!hasAutopilot && 'voterCount' in change) {
    const problem = '`voterCount` needs the autopilot. Without it, promote or remove members'
    throw leaderRefusal(parts, 'invalid-conf-change', problem)
  }
  const { size } = votersAfter(confState, steps)
  // A reassignment is the autopilot's own change, and has an additional voter while leadership moves.
  if (hasAutopilot && !('reassign' in change) && size > Math.max(voterCount, confState.voters.length)) {
    const problem = `The change would give the cluster ${size} voters, but its \`voterCount\` is ${voterCount}`
    throw leaderRefusal(parts, 'too-many-voters', problem)
  }
}
