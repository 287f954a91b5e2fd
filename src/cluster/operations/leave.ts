/**
 * Implements `RaftNode.leave` (ADR 0016). The member gives up its vote, then its work in the built-in job
 * queues and locks, and then asks the leader to evict it: to remove it but let it rejoin. A clearance is the
 * leader's confirmation of the first or the last step.
 */

import { refusalReason, RefusedError, withoutFix } from '../../common/api/errors.ts'
import type { RequestContext } from '../../common/time/waiters.ts'
import { awaitClearance, type ClearanceParts } from './clearance.ts'

/**
 * Running jobs finish first, and then the stop hooks release the locks. Both share one deadline, but the
 * hooks get this much time even if the jobs have run until that deadline.
 */
const minHookMs = 1000

/**
 * Takes this node out of the membership, after which the caller must stop the node. An evicted node that has
 * the `name` option rejoins at its next start.
 * @throws RefusedError if the cluster may still need this node. The node then remains a member
 */
export async function leaveCluster(parts: ClearanceParts, context: RequestContext): Promise<void> {
  const { config, tasks, stopHooks } = parts
  const { clock, log, electionTimeoutMs } = config
  await giveUpVote(parts, context)
  // Locks and jobs are given up only now, so that the node keeps them if the call is refused. This step gets
  // three quarters of the remaining time, because the eviction needs the rest.
  const hooksMs = Math.max(1, 0.75 * (context.deadline - clock.now()))
  const hooksDeadline = clock.now() + hooksMs
  await stopHooks.run(() => Math.max(hooksDeadline - clock.now(), Math.min(hooksMs, minHookMs)))
  try {
    const timeoutMs = Math.max(1, Math.min(5 * electionTimeoutMs, context.deadline - clock.now()))
    await awaitClearance(parts, 'eviction', tasks.context(timeoutMs, context.signal))
  } catch (error) {
    // The cluster does not depend on a learner, and the leader evicts a learner that has stopped while
    // it was leaving.
    log('info', `stopping as a learner, before the eviction is confirmed: ${withoutFix(error)}`)
  }
}

/**
 * Announces that this node is leaving, and waits until it no longer votes. A failure withdraws the
 * announcement.
 * @throws RefusedError if the cluster may still need this node
 */
async function giveUpVote(parts: ClearanceParts, context: RequestContext): Promise<void> {
  const withdraw = parts.lifecycle.announceLeave()
  parts.reports.refresh()
  try {
    await awaitClearance(parts, 'leave', context)
  } catch (error) {
    withdraw()
    throw refusalReason(error) === 'timeout' ? stillNeeded(parts, context, error) : error
  }
}

/** Returns the error of a call to `leave` that has timed out. The message says what a stop would lose. */
function stillNeeded(
  { config, applier, peers }: ClearanceParts,
  { timeoutMs }: RequestContext,
  cause: unknown,
): RefusedError {
  const { voters, votersOutgoing, learners } = applier.membership.confState
  const what = `Node ${peers.nameOf(config.id)} cannot leave`
  const others = [...new Set([...voters, ...votersOutgoing])].filter((id) => id !== config.id)
  if (others.length === 0) {
    const loss = learners.length === 0 ? 'all data is lost' : 'the latest writes may be lost'
    return new RefusedError(
      'no-voters-left',
      `${what}: it is the only voter, and no other member has taken over within ${timeoutMs} ms. If it stops, the cluster stops. If its disk is then discarded, ${loss}`,
    )
  }
  const loss = learners.includes(config.id)
    ? 'It is a learner in its latest configuration, so a stop probably loses nothing'
    : `It still votes with ${others.map((id) => peers.nameOf(id)).join(', ')}. If it stops for good, they may never have a quorum again`
  return new RefusedError('timeout', `${what}. ${withoutFix(cause)}. ${loss}`, { cause })
}
