/**
 * The waits with which `leader-admin.ts` keeps the cluster available during a membership change. Before each
 * step, which is one configuration change, the leader waits for the learners that it promotes, and for an
 * active quorum. After a step, it waits for the end of the joint configuration. After a removal, it waits for
 * the remaining voters.
 */

import { OutcomeUnknownError, refusalReason, RefusedError } from '../../common/api/errors.ts'
import { type Cancellation, refusalError, type RequestContext } from '../../common/time/waiters.ts'
import { isJoint, isMember } from '../../core/conf-state.ts'
import { majoritySize } from '../../core/quorum/majority.ts'
import type { ConfState, LogIndex, NodeId } from '../../core/types.ts'
import { assertLeader, leaderRefusal, waitOrRefuse } from './leader-checks.ts'
import { type PlanStep, votersAfter } from './membership-plan.ts'
import type { NodeParts } from './node-parts.ts'

/** The state of the leader's request that a learner confirm its applied index. */
type ConfirmationRequest =
  | { readonly state: 'idle'; readonly notBefore: number }
  | { readonly state: 'in-flight' }
  | { readonly state: 'refused'; readonly error: RefusedError }

/**
 * Waits for a learner in rounds, each of which replicates the entries that existed at its start. The
 * learner has caught up after a round that was shorter than an election timeout (thesis §4.2.1).
 *
 * A round ends only when the learner confirms that it has also applied the entries. A learner acknowledges
 * a snapshot as soon as the snapshot is stored, and the restore may then take minutes or fail. If the
 * learner had replaced a voter by then, the cluster would have one copy of the state fewer than it appears
 * to have.
 */
export async function awaitLearner(
  parts: NodeParts,
  learner: NodeId,
  context: RequestContext,
): Promise<void> {
  const { core, tasks, applier, peers, rpc } = parts
  const { clock, electionTimeoutMs } = parts.config
  // In a round, the learner must replicate up to `lastIndex`, and apply up to `appliedIndex`.
  const newRound = () => ({
    lastIndex: core.status().lastIndex,
    appliedIndex: applier.index,
    startedAt: clock.now(),
  })
  let round = newRound()
  let confirmedIndex: LogIndex = 0
  let request: ConfirmationRequest = { state: 'idle', notBefore: clock.now() }

  const requestConfirmation = async (index: LogIndex): Promise<void> => {
    request = { state: 'in-flight' }
    try {
      await rpc.request(learner, { type: 'applied', index, isPromotion: true }, 3 * electionTimeoutMs)
      confirmedIndex = index
      request = { state: 'idle', notBefore: clock.now() }
    } catch (error) {
      // A learner that is leaving refuses its promotion, so asking again is useless.
      if (error instanceof RefusedError && error.reason === 'invalid-conf-change')
        request = { state: 'refused', error }
      else request = { state: 'idle', notBefore: clock.now() + electionTimeoutMs / 4 }
    }
    tasks.wake()
  }

  // Polled during the wait. Requests the confirmation once the learner has the entries of the round, and
  // starts the next round once the learner has confirmed. Returns true if a round has ended in time.
  const advanceRounds = (): boolean => {
    assertLeader(parts)
    if (request.state === 'refused') throw request.error
    if (matchIndexOf(parts, learner) < round.lastIndex) return false

    if (confirmedIndex < round.appliedIndex) {
      if (request.state === 'idle' && clock.now() >= request.notBefore)
        void requestConfirmation(round.appliedIndex)
      return false
    }

    const durationMs = clock.now() - round.startedAt
    round = newRound()
    return durationMs < electionTimeoutMs
  }

  await tasks.waitAsRequest(advanceRounds, context, (cancellation) => {
    const who = `Node ${peers.nameOf(learner)}`
    if (cancellation.reason === 'stopped') return refusalError(`${who} is catching up`, cancellation)
    return leaderRefusal(parts, 'learner-behind', `${who} has not caught up: ${cancellation.message}`)
  })
}

/**
 * Returns the last index that a member is known to have replicated.
 * @throws RefusedError if the node is not a member
 */
function matchIndexOf(parts: NodeParts, member: NodeId): LogIndex {
  const match = parts.core.status().progress.find(({ id }) => id === member)?.match
  if (match === undefined)
    throw leaderRefusal(parts, 'invalid-conf-change', `Node ${parts.peers.nameOf(member)} is not a member`)
  return match
}

/**
 * Refuses a configuration without an active quorum, which could not even commit the change that reverts it.
 */
export function awaitActiveQuorum(parts: NodeParts, step: PlanStep, context: RequestContext): Promise<void> {
  const { applier, peers, liveness } = parts
  const { clock, electionTimeoutMs } = parts.config
  const voters = votersAfter(applier.membership.confState, [step])
  if (voters.size === 0) throw leaderRefusal(parts, 'no-voters-left', 'The change removes every voter')
  // The refusal is delayed, because the leader may not have heard from every voter since its last quorum
  // check.
  const deadline = clock.now() + 2 * electionTimeoutMs
  // Returns whether the wait is over. Throws a refusal at the deadline, or if leadership is lost.
  const checkActiveQuorum = (): boolean => {
    assertLeader(parts)
    const inactive = [...voters].filter((voter) => !liveness.countsTowardQuorum(voter))
    if (voters.size - inactive.length >= majoritySize(voters.size)) return true
    if (clock.now() < deadline) return false
    const problem = `The new configuration would have no quorum, because these voters are inactive: ${inactive.map((id) => peers.nameOf(id)).join(', ')}`
    throw leaderRefusal(parts, 'quorum-at-risk', problem)
  }
  return waitOrRefuse(parts, checkActiveQuorum, context, 'The new configuration has no active quorum')
}

/** Waits until the leader has left a joint configuration, which completes a change (thesis §4.3). */
export function awaitEndOfJointConfig(parts: NodeParts, context: RequestContext): Promise<void> {
  const checkJointConfigEnded = (): boolean => {
    if (!isJoint(parts.applier.membership.confState)) return true
    assertLeader(parts)
    return false
  }
  return waitOrRefuse(parts, checkJointConfigEnded, context, 'The joint configuration has not ended')
}

/**
 * Waits until a quorum of the new voters has applied a change, which a voter does only after it has synced
 * the commit index (ADR 0004). The wait continues even if this node is no longer the leader.
 *
 * Suppose that the leader of {1,2} removes itself, and is switched off as soon as the change is committed.
 * Node 2 has the entry but does not know that it is committed, so it waits for the vote of node 1 forever.
 */
export async function awaitVoters(
  { config, lifecycle, tasks, peers, rpc }: NodeParts,
  { confState, index }: { readonly confState: ConfState; readonly index: LogIndex },
  context: RequestContext,
): Promise<void> {
  const { id: self, electionTimeoutMs } = config
  const { voters } = confState
  // The voters that have yet to confirm. Clearing the set after the wait ends each loop of `ask`.
  const pending = new Set(voters.filter((id) => id !== self))
  const ask = async (voter: NodeId): Promise<void> => {
    while (pending.has(voter) && !lifecycle.hasStopped()) {
      const hasApplied = await rpc.request(voter, { type: 'applied', index }, 3 * electionTimeoutMs).then(
        () => true,
        // If the change removes this node, a voter that has applied the change refuses the request.
        (error: unknown) => !isMember(confState, self) && refusalReason(error) === 'removed',
      )
      if (hasApplied) pending.delete(voter)
      else if (pending.has(voter)) await tasks.sleep(electionTimeoutMs / 4)
    }
    tasks.wake()
  }

  const hasQuorum = (): boolean => voters.length - pending.size >= majoritySize(voters.length)
  if (hasQuorum()) return
  for (const voter of pending) void ask(voter)
  const toError = ({ message, cause }: Cancellation): Error =>
    new OutcomeUnknownError(
      `The change is committed, but voters ${[...pending].map((id) => peers.nameOf(id)).join(', ')} have not confirmed it: ${message}`,
      cause,
      null,
      'Keep the removed nodes running until the other members no longer list them',
    )
  await tasks.waitAsRequest(hasQuorum, context, toError).finally(() => pending.clear())
}
