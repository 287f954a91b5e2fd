/**
 * How a member leaves its cluster, and returns after an eviction (ADR 0016).
 */

import { RefusedError, withoutFix } from '../../common/errors.ts'
import type { RequestContext } from '../../common/waiters.ts'
import type { NodeId } from '../../core/types.ts'
import type { Discovery } from '../formation/discovery.ts'
import { fingerprintOf, isSameCluster } from '../peers/identity/cluster-record.ts'
import { awaitClearance, type MemberParts } from './clearance.ts'

/** Jobs and the release of locks share one deadline. If the jobs reach it, the locks get up to this time. */
const cleanupMs = 1000

/**
 * Takes this node out of the membership, after which the caller must stop the node. A named node is evicted,
 * so that it rejoins at its next start.
 * @throws RefusedError if the cluster may still need this node. The node then remains a member
 */
export async function leaveCluster(parts: MemberParts, context: RequestContext): Promise<void> {
  const { config, tasks, stopHooks } = parts
  const { clock, log, electionTimeoutMs } = config
  await giveUpVote(parts, context)
  // Locks and jobs are given up only now, so that the node keeps them if the call is refused. The eviction
  // needs the rest of the time.
  const waitMs = Math.max(1, 0.75 * (context.deadline - clock.now()))
  const waitUntil = clock.now() + waitMs
  await stopHooks.run(() => Math.max(waitUntil - clock.now(), Math.min(waitMs, cleanupMs)))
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
async function giveUpVote(parts: MemberParts, context: RequestContext): Promise<void> {
  const withdraw = parts.lifecycle.announceLeave()
  parts.reports.refresh()
  try {
    await awaitClearance(parts, 'leave', context)
  } catch (error) {
    withdraw()
    throw error instanceof RefusedError && error.reason === 'timeout'
      ? stillNeeded(parts, context, error)
      : error
  }
}

/** Returns the error of a call to `leave` that has timed out. The message says what a stop would lose. */
function stillNeeded(
  { config, applier, peers }: MemberParts,
  { timeoutMs }: RequestContext,
  cause: RefusedError,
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

/**
 * Asks the leader to add this node again, if a member of its cluster no longer lists the node. The node keeps
 * its id, which is safe because it still has its log and its vote (thesis §3.8). The leader refuses an id
 * that was removed for good.
 */
export async function rejoinIfEvicted(parts: MemberParts, { responses }: Discovery): Promise<void> {
  const { config, lifecycle, identity, liveness, rpc } = parts
  const { id: self, name, transport, log, electionTimeoutMs } = config
  const { cluster } = identity
  const address = transport.advertisedAddress ?? null
  if (cluster === null || name === null || address === null) return
  if (liveness.activeLeader !== null || lifecycle.departure === 'leaving') return
  const response = responses.find(
    ({ leader, members, cluster: theirs }) =>
      leader !== null && isSameCluster(cluster, theirs) && !members.some(({ id }) => id === self),
  )
  if (response === undefined) return
  const timeoutMs = 5 * electionTimeoutMs
  try {
    const request = { type: 'join', cluster: fingerprintOf(cluster), name, address, timeoutMs } as const
    await rpc.request(response.leader as NodeId, request, timeoutMs + electionTimeoutMs)
    log('info', 'rejoined the cluster as a learner')
  } catch (error) {
    if (error instanceof RefusedError && error.reason === 'removed') lifecycle.markRemoved()
    else if (lifecycle.isServing) log('warn', `cannot rejoin the cluster yet; retrying: ${withoutFix(error)}`)
  }
}
