/**
 * Turns the members' reports and their liveness into what the leader needs to manage the membership: the
 * facts for `voter-plan.ts`, and the learners to evict. A report is what a member periodically tells the
 * others about itself. The *autopilot* is the option with which the leader chooses the voters and removes
 * dead learners by itself. A member is *leaving* once it has called `leave()`.
 */

import type { NodeId } from '../../core/types.ts'
import type { MemberReport } from '../peers/rpc/member-report.ts'
import { membersOf } from '../state/membership.ts'
import type { NodeParts } from './node-parts.ts'
import { type ClusterFacts, type MemberFacts, precedenceOf, substitutesFor } from './voter-plan.ts'

/**
 * Returns the input of `planVoters`.
 * @param reportOf - returns a report that is recent enough to show that a member is running, or `null`
 */
export function clusterFacts(parts: NodeParts, reportOf: (id: NodeId) => MemberReport | null): ClusterFacts {
  const { id: self, autopilot } = parts.config
  const { applier, identity, reports, liveness } = parts
  const { membership } = applier
  const initialNames = new Set(identity.cluster?.initialMembers.map(({ name }) => name))

  const members = membersOf(membership).map(({ id, name, role }): MemberFacts => {
    const recentReport = id === self ? null : reportOf(id)
    const report = recentReport ?? reports.latest(id)
    const state = liveness.stateOf(id, role === 'voter', recentReport)
    // Without the autopilot, the operator chooses the voters, so a member is promoted only to fill a vacancy:
    // a voter with its name has lost its disk. With the autopilot, any member with a name may be promoted.
    const isEligible = autopilot === null ? membership.vacancies.has(name) : membership.names.has(id)
    return {
      id,
      precedence: precedenceOf(name, initialNames.has(name)),
      zone: report?.zone ?? null,
      state,
      departure: report?.departure ?? null,
      isVoter: role === 'voter',
      // The role in a report is the member's `role` option.
      mayVote: isEligible && report?.role !== 'learner',
      isStable: liveness.isStable(id),
      isAwaitingVote: state === 'serving' && report?.isAwaitingVote === true,
    }
  })

  // Without the autopilot, no number of voters is declared, so the plan keeps every vote that exists.
  const currentAndEligibleVoters = members.filter(
    ({ isVoter, mayVote, state }) => isVoter || (mayVote && state === 'serving'),
  )
  return {
    voterCount: autopilot === null ? currentAndEligibleVoters.length : membership.voterCount,
    // A failing voter is only a suspect until this timeout declares it dead.
    suspectsExpire: Number.isFinite(autopilot?.voterTimeoutMs),
    leader: self,
    members,
  }
}

/**
 * Returns the silent learners to evict, each with the cause. The number of silent learners is limited even
 * without the autopilot, because the leader keeps connecting to each, and a release that crashes at startup
 * can leave hundreds of them behind.
 */
export function deadLearners({ config, applier, reports, liveness }: NodeParts): ReadonlyMap<NodeId, string> {
  const { limits, autopilot } = config
  const wasLeaving = (id: NodeId): boolean => reports.latest(id)?.departure === 'leaving'
  // A learner without a name is managed by the application, so it is evicted only if it was leaving. The
  // longest silence comes last, so those learners are the ones that exceed the limit.
  const silent = membersOf(applier.membership)
    .filter(({ id, role }) => role === 'learner' && (applier.membership.names.has(id) || wasLeaving(id)))
    .filter(({ id }) => liveness.isSilent(id, 0))
    .sort((a, b) => reports.silenceMs(a.id) - reports.silenceMs(b.id))
  const timeoutMs = autopilot?.removalTimeoutMs ?? Infinity
  const dead = new Map<NodeId, string>()
  for (const [i, { id }] of silent.entries()) {
    if (wasLeaving(id)) dead.set(id, 'which stopped while it was leaving')
    else if (liveness.isSilent(id, timeoutMs)) dead.set(id, `which has been silent for ${timeoutMs} ms`)
    else if (i >= limits.maxDeadLearners)
      dead.set(id, `because more than ${limits.maxDeadLearners} learners are silent`)
  }
  return dead
}

/** Asks the live learners for a report, and returns those that may take the vote of `voter`, best first. */
export async function pollSubstitutes(
  parts: NodeParts,
  voter: NodeId,
  timeoutMs: number,
): Promise<readonly NodeId[]> {
  const { applier, reports, liveness } = parts
  const { learners } = applier.membership.confState
  const alive = learners.filter((id) => liveness.isAlive(id))
  const responses = await reports.poll(alive, timeoutMs)
  const reportOf = (id: NodeId) =>
    learners.includes(id) ? (responses.get(id) ?? null) : liveness.recentReport(id)
  return substitutesFor(voter, clusterFacts(parts, reportOf))
}
