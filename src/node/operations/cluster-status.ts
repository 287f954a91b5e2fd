/** Describes all members from the reports that this node has of them. It keeps no state. */

import type { NodeId } from '../../core/types.ts'
import type { Health } from '../api/health.ts'
import type { Member } from '../api/members.ts'
import type { Parts } from '../driver/parts.ts'
import type { Config } from '../runtime/config.ts'
import { membersOf } from '../state/membership.ts'

/** One member in {@link ClusterStatus}. What it has reported is up to two election timeouts old while it is alive. */
export interface MemberStatus extends Member {
  /** Whether any member has heard from it within four election timeouts. */
  readonly isAlive: boolean
  /** The time since a member last heard from it, in milliseconds. */
  readonly silenceMs: number
  /** The health that it has reported, or `null` if it is not alive. */
  readonly health: Health | null
  /** The number of committed entries that it has not applied, or `null` if that is unknown. */
  readonly lagEntries: number | null
}

/** The result of {@link RaftNode.clusterStatus}. */
export interface ClusterStatus {
  /** The name of the leader, or `null` if this member is not in contact with one. */
  readonly leader: string | null
  /** The number of voters that can fail now without the loss of the quorum. Negative if the quorum is lost. */
  readonly failureTolerance: number
  /** The members in order of id, including this one. */
  readonly members: readonly MemberStatus[]
}

/** A report may be relayed once, and one exchange may be lost. */
const aliveTimeouts = 4

/** A voter with any other health cannot acknowledge entries in time, or soon will not. */
const workingHealth: readonly (Health | null)[] = ['ready', 'starting', 'electing', 'no-quorum']

export function clusterStatusOf(
  { electionTimeoutMs }: Config<'electionTimeoutMs'>,
  { core, applier, peers, reports }: Parts,
): ClusterStatus {
  const { membership } = applier
  const { commit } = core.status()
  const members = membersOf(membership).map((member): MemberStatus => {
    const report = reports.latest(member.id)
    const silenceMs = Math.round(reports.silenceMs(member.id))
    const isAlive = report !== null && silenceMs < aliveTimeouts * electionTimeoutMs
    // A live member's own figure is used, because its applied index is older than this node's commit index.
    const lagEntries = report && (isAlive ? report.lag : Math.max(0, commit - report.applied))
    return { ...member, isAlive, silenceMs, health: isAlive ? report.health : null, lagEntries }
  })
  const tolerance = (voters: readonly NodeId[]): number =>
    members.filter(({ id, health }) => voters.includes(id) && workingHealth.includes(health)).length -
    (Math.floor(voters.length / 2) + 1)
  const { voters, votersOutgoing } = membership.confState
  const leader = peers.activeLeader
  return {
    leader: leader === null ? null : peers.nameOf(leader),
    failureTolerance: Math.min(
      tolerance(voters),
      tolerance(votersOutgoing.length > 0 ? votersOutgoing : voters),
    ),
    members,
  }
}
