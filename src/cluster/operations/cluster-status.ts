/** Describes all members from the reports that they periodically send about themselves. */

import type { Health } from '../../common/api/health.ts'
import { majoritySize } from '../../core/quorum/majority.ts'
import type { ConfState, LogIndex, NodeId, Term } from '../../core/types.ts'
import type { Member } from '../api/members.ts'
import { membersOf } from '../state/membership.ts'
import type { NodeParts } from './node-parts.ts'
import { leaderNameOf } from './status.ts'

/**
 * One member in {@link ClusterStatus}. While the member is alive, the values that it has reported are up to
 * two election timeouts old.
 */
export interface MemberStatus extends Member {
  /** The member's `zone` option, or `null` if the option is not set or is unknown. */
  readonly zone: string | null
  /** Whether the member is alive, and has called `leave`. */
  readonly isLeaving: boolean
  /** Whether any member has heard from the described member within four election timeouts. */
  readonly isAlive: boolean
  /** The time since any member last heard from the described member, in milliseconds. */
  readonly silenceMs: number
  /** The health that the member has reported, or `null` if the member is not alive. */
  readonly health: Health | null
  /**
   * Whether the member is alive, and has refused a request with `overloaded` within ten election timeouts.
   */
  readonly isOverloaded: boolean
  /** The number of committed entries that the member has not applied, or `null` if unknown. */
  readonly lagEntries: number | null
  /**
   * The 99th percentile of the durations of the member's recent log writes in milliseconds, or `null` if the
   * member is not alive.
   */
  readonly diskLatencyMs: number | null
  /**
   * The latest version of the application that the member supported at its last report, or `null` if unknown.
   */
  readonly version: number | null
  /**
   * The highest format level that the member's version of quorate supported at the last report, or
   * `null` if unknown.
   */
  readonly formatLevel: number | null
  /** The member's version of quorate at its last report, such as `'1.0.0'`, or `null` if unknown. */
  readonly packageVersion: string | null
  /**
   * How far the member's wall clock is ahead of the clocks of a majority of the voters, in milliseconds, or
   * `null` if the member is not alive or no majority agrees.
   */
  readonly clockOffsetMs: number | null
}

/** The result of {@link RaftNode.clusterStatus}. */
export interface ClusterStatus {
  /** The unique id of the cluster, or `null` if this member has not bootstrapped or joined one. */
  readonly clusterId: string | null
  /**
   * When the cluster was bootstrapped, recovered or restored, in milliseconds since the epoch, or `null` if
   * `clusterId` is `null`. An unexpectedly recent time means that empty members have created a new cluster.
   */
  readonly createdAt: number | null
  /** The latest term that this member knows. */
  readonly term: Term
  /** The name of the leader, or `null` if this member is not in contact with a leader. */
  readonly leader: string | null
  /**
   * The number of voters that can fail now without the loss of the quorum. Negative if the quorum is lost.
   */
  readonly failureTolerance: number
  /**
   * The number of voters that the leader's `autopilot` keeps by promoting and demoting members, or `null` if
   * this member runs without it.
   */
  readonly voterCount: number | null
  /** Whether the quorum would now survive the loss of any one zone, or `null` if no member has a `zone`. */
  readonly toleratesZoneLoss: boolean | null
  /** The version of the application in effect. */
  readonly version: number
  /** The level of quorate's own formats in effect. Only {@link RaftNode.activateVersion} raises it. */
  readonly formatLevel: number
  /**
   * While a member supports a later version or format level, the names of the members that prevent the
   * activation because they are down, are rejoining or run an earlier version or level. A member that only
   * postpones it with `holdVersion` is not listed.
   */
  readonly blockedBy: readonly string[]
  /** The names that {@link RaftNode.revoke} has banned from the cluster. */
  readonly revoked: readonly string[]
  /** The members in order of id, including this one. */
  readonly members: readonly MemberStatus[]
}

/**
 * The health values with which a voter counts as working. With any other value, the voter cannot acknowledge
 * entries in time, or will soon be unable to.
 */
const workingHealth = /* @__PURE__ */ new Set<Health | null>([
  'ready',
  'starting',
  'electing',
  'split',
  'diverged',
])

export function clusterStatusOf(parts: NodeParts): ClusterStatus {
  const { config, core, applier, identity, liveness, activation } = parts
  const { membership } = applier
  const { commit, term } = core.status()
  const members = membersOf(membership).map((member) => memberStatusOf(parts, member, commit))

  // These values imply a leader. `split` (the cluster that this one replaces still has a leader) and
  // `diverged` (the checksum of the state differs from the majority's) are shown in place of `ready`.
  const anyMemberHasLeader = members.some(
    ({ health }) => health === 'ready' || health === 'split' || health === 'diverged',
  )
  const isLeaderless =
    liveness.activeLeader === null &&
    !anyMemberHasLeader &&
    members.some(({ health }) => health === 'no-quorum')
  const toleranceOf = (survivors: readonly MemberStatus[]): number =>
    failureTolerance(membership.confState, survivors, isLeaderless)

  const zones = [...new Set(members.map(({ zone }) => zone))]
  return {
    clusterId: identity.clusterId,
    createdAt: identity.createdAt,
    term,
    leader: leaderNameOf(parts),
    failureTolerance: toleranceOf(members),
    voterCount: config.autopilot === null ? null : membership.voterCount,
    toleratesZoneLoss: zones.every((zone) => zone === null)
      ? null
      : zones.every((lost) => toleranceOf(members.filter(({ zone }) => zone !== lost)) >= 0),
    version: applier.version,
    formatLevel: applier.formatLevel,
    blockedBy: activation.blockedBy(),
    revoked: [...membership.revoked],
    members,
  }
}

function memberStatusOf(parts: NodeParts, member: Member, commit: LogIndex): MemberStatus {
  const { reports, liveness, suspension } = parts
  const isAlive = liveness.isAlive(member.id)
  const report = reports.latest(member.id)
  // The values that change while a member runs are shown only while it is alive.
  const current = isAlive ? report : null

  let health = current?.health ?? null
  if (health === 'ready' && suspension.has('split')) health = 'split'
  else if (health === 'ready' && current?.hasDiverged === true) health = 'diverged'

  return {
    ...member,
    zone: report?.zone ?? null,
    isLeaving: current?.departure === 'leaving',
    isAlive,
    silenceMs: Math.round(reports.silenceMs(member.id)),
    health,
    isOverloaded: current?.isOverloaded === true,
    // A live member's lag is taken from its report. Comparing its reported applied index with this node's
    // more recent commit index would overstate the lag.
    lagEntries: report && (isAlive ? report.lag : Math.max(0, commit - report.applied)),
    diskLatencyMs: current?.diskLatencyMs ?? null,
    clockOffsetMs: current?.clockOffsetMs ?? null,
    version: report?.version ?? null,
    formatLevel: report?.formatLevel ?? null,
    packageVersion: report?.packageVersion ?? null,
  }
}

/**
 * Returns how many more of `members` can fail. A joint configuration needs both of its majorities.
 *
 * A member that nobody can connect to still sends reports, and so is alive, with the health `no-quorum`. If
 * the others have a leader, that member is cut off, and does not count as working. If the whole cluster is
 * leaderless, that member counts, but the result is at most -1: the live members have formed no quorum.
 */
function failureTolerance(
  confState: ConfState,
  members: readonly MemberStatus[],
  isLeaderless: boolean,
): number {
  const { voters, votersOutgoing } = confState
  const working = members.filter(
    ({ health }) => workingHealth.has(health) || (isLeaderless && health === 'no-quorum'),
  )
  const spareOf = (ids: readonly NodeId[]): number =>
    working.filter(({ id }) => ids.includes(id)).length - majoritySize(ids.length)
  const spare =
    votersOutgoing.length === 0 ? spareOf(voters) : Math.min(spareOf(voters), spareOf(votersOutgoing))
  return isLeaderless ? Math.min(spare, -1) : spare
}
