/** Derives the status and the metrics of a node from its parts. This module keeps no state. */

import type { Status } from '../../core/status.ts'
import type { NodeId } from '../../core/types.ts'
import type { Metrics } from '../api/metrics.ts'
import type { NodeParts } from './node-parts.ts'

/**
 * The result of {@link RaftNode.status}. Of the fields of the core's {@link Status}, only `id`, `role`,
 * `term`, `commit`, `applied` and `confIndex` are stable. The others are diagnostics, which give members by
 * id and may change in any release.
 */
export interface NodeStatus extends Omit<Status, 'leader'> {
  /** The same as {@link RaftNode.leader}. */
  readonly leader: string | null
  /**
   * Diagnostic: the id of the leader that the core follows, even if that leader is silent.
   * @experimental
   */
  readonly leaderId: NodeId | null
  /**
   * - `starting`: the storage is new, and the node is waiting to bootstrap or join a cluster.
   * - `running`: the node takes part in its cluster.
   * - `removed`: the node was removed, and refuses requests.
   * - `shut-out`: the node's data was cloned or rolled back. The node refuses requests, and takes no part in
   *   the cluster.
   * - `stopped`: the node was stopped or has failed. It reports itself as a follower without a leader.
   */
  readonly state: 'starting' | 'running' | 'removed' | 'shut-out' | 'stopped'
  /**
   * The unique id that the cluster got when it was created, or `null` while starting. A recovery replaces it.
   * Nodes with different ids ignore each other and emit `clusterMismatch`, even if their options are the
   * same.
   */
  readonly clusterId: string | null
  /** The version of the application in effect, as of the last applied entry. */
  readonly version: number
  /** The level of quorate's own formats in effect, as of the last applied entry. */
  readonly formatLevel: number
}

export function stateOf({ lifecycle }: NodeParts): NodeStatus['state'] {
  if (lifecycle.hasStopped()) return 'stopped'
  if (lifecycle.shutOut !== null) return 'shut-out'
  if (lifecycle.isRemoved) return 'removed'
  return lifecycle.hasCore ? 'running' : 'starting'
}

/** Returns the leader as the application sees it. */
export function leaderNameOf({ liveness, peers }: NodeParts): string | null {
  const leader = liveness.activeLeader
  return leader === null ? null : peers.nameOf(leader)
}

export function statusOf(parts: NodeParts): NodeStatus {
  const { config, identity, core, applier } = parts
  const status = core.status()
  return {
    state: stateOf(parts),
    clusterId: identity.clusterId,
    version: applier.version,
    formatLevel: applier.formatLevel,
    ...status,
    leader: leaderNameOf(parts),
    leaderId: status.leader,
    id: config.id,
    confIndex: applier.membership.confIndex,
  }
}

export function metricsOf({ integration, maxDataBytes }: NodeParts['config'], parts: NodeParts): Metrics {
  const { core, peers, liveness, applier, monitor, snapshots, checksums, proposals, reads, writes } = parts
  const { id: self, role, term, commit, lastIndex, progress } = core.status()
  return {
    isReady: parts.health.value === 'ready',
    isLeader: role === 'leader',
    hasLeader: liveness.activeLeader !== null,
    term,
    commitIndex: commit,
    appliedIndex: applier.index,
    leaderChanges: monitor.leaderChanges,
    snapshotsInstalled: snapshots.installed,
    stateMismatches: checksums.mismatches,
    skippedEffects: applier.skippedEffects,
    snapshotFailures: snapshots.failures,
    fsync: writes.latency.summary(),
    commit: parts.appender.commitLatency.summary(),
    apply: parts.backlog.applyLatency.summary(),
    overloadedProposals: proposals.admission.overloaded,
    pendingProposals: proposals.size,
    pendingReads: reads.size,
    clients: monitor.clients.size,
    pendingWrites: writes.inFlight,
    applyBacklog: Math.max(0, commit - applier.index),
    followers: progress
      .filter(({ id }) => id !== self)
      .map(({ id, match }) => ({
        id,
        name: peers.nameOf(id),
        lagEntries: lastIndex - match,
        isActive: liveness.isActive(id),
      })),
    ...integration.metrics(() => parts.timekeeper.now().timestamp),
    maxDataBytes,
  }
}
