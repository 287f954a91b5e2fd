/** How a member leaves its cluster, and how an evicted member returns (docs/internals/adr/0017-named-members.md). */

import type { NodeId } from '../../core/types.ts'
import { OutcomeUnknownError, RefusedError, withoutFix } from '../api/errors.ts'
import { isSameCluster } from '../cluster/cluster-record.ts'
import type { Parts as AllParts } from '../driver/parts.ts'
import type { Discovery } from '../formation/discovery.ts'
import type { NodeConfig } from '../runtime/config.ts'
import type { RequestContext } from '../runtime/waiters.ts'
import type { Admin } from './admin.ts'
import { canServe, findCandidates } from './autopilot.ts'

export type MemberParts = AllParts & { readonly config: NodeConfig; readonly admin: Admin }

/**
 * Takes this node out of the membership, after which the caller must stop it. A named node is evicted, so that it rejoins
 * at its next start. Fails like a membership change.
 */
export async function leaveCluster(parts: MemberParts, context: RequestContext): Promise<void> {
  const { config, lifecycle, tasks, core, applier, reads, admin, stopHooks } = parts
  const { id: self, name, clock, electionTimeoutMs } = config
  const withdraw = lifecycle.announceLeave()
  let doubt: OutcomeUnknownError | null = null
  try {
    await stopHooks.run(Math.min(electionTimeoutMs, context.timeoutMs / 4))
    for (;;) {
      // A leader that removes itself leaves the cluster without one for an election timeout (thesis §4.2.2).
      if (core.leader === self) {
        const timeoutMs = Math.min(3 * electionTimeoutMs, (context.deadline - clock.now()) / 2)
        await admin.transferAsLeader(null, tasks.context(timeoutMs, context.signal)).catch(() => {})
      }
      await reads.barrier('linearizable', context)
      const voters = votersAfterLeaving(parts)
      if (voters.length === 0)
        throw new RefusedError(
          'no-voters-left',
          `Node ${name ?? self} cannot leave, because it is the only voter and no learner can take over`,
        )
      const change = name === null ? { remove: self } : { evict: self, voters }
      try {
        return void (await admin.changeMembership(change, applier.membership.confIndex, context))
      } catch (error) {
        // The leader may itself have left before it responded. The barrier succeeds only if this node is still a member.
        if (error instanceof OutcomeUnknownError && clock.now() < context.deadline) doubt = error
        else if (!(error instanceof RefusedError && error.reason === 'membership-changed')) throw error
      }
    }
  } catch (error) {
    withdraw()
    stopHooks.reset()
    const isDecided =
      !(error instanceof RefusedError) ||
      ['no-voters-left', 'host-in-use', 'invalid-conf-change'].includes(error.reason)
    throw isDecided ? error : (doubt ?? error)
  }
}

function votersAfterLeaving(parts: MemberParts): readonly NodeId[] {
  const { config, core, applier } = parts
  const { confState, names } = applier.membership
  const others = confState.voters.filter((id) => id !== config.id)
  if (config.autopilot === null || others.length === confState.voters.length) return others
  const [candidate] = findCandidates(config, parts)
  if (candidate !== undefined) return [...others, candidate]
  if (others.length !== 4) return others
  // Three voters tolerate as many failures as four, and the learner can then replace a voter that fails.
  const followers = others.filter((id) => id !== core.leader && names.has(id))
  const demoted = followers.find((id) => !canServe(config, parts, id)) ?? followers.at(-1)
  return others.filter((id) => id !== demoted)
}

/**
 * Asks the leader to add this node again, if a member of its cluster no longer lists it. The node keeps its id, which is
 * safe because it still has its log and its vote (thesis §3.8). The leader refuses an id that was removed for good.
 */
export async function rejoinIfEvicted(parts: MemberParts, { responses }: Discovery): Promise<void> {
  const { config, lifecycle, identity, peers, rpc } = parts
  const { id: self, kind, name, transport, log, electionTimeoutMs } = config
  const { cluster } = identity
  const address = transport.advertisedAddress ?? null
  if (cluster === null || name === null || address === null) return
  if (peers.activeLeader !== null || lifecycle.departure === 'leaving') return
  const response = responses.find(
    ({ leader, members, cluster: theirs }) =>
      leader !== null && isSameCluster(cluster, theirs) && !members.some(({ id }) => id === self),
  )
  if (response === undefined) return
  const timeoutMs = 5 * electionTimeoutMs
  try {
    const request = { type: 'join', kind, name, address, timeoutMs } as const
    await rpc.request(response.leader as NodeId, request, timeoutMs + electionTimeoutMs)
    log('info', 'rejoined the cluster as a learner')
  } catch (error) {
    if (error instanceof RefusedError && error.reason === 'removed') lifecycle.markRemoved()
    else if (lifecycle.isServing) log('warn', `cannot rejoin the cluster yet; retrying: ${withoutFix(error)}`)
  }
}
