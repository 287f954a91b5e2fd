/** The metrics of a host. */

import type { JobMetrics, Latency } from '../node/api/metrics.ts'
import type { HostPeerMetrics } from './link.ts'
import type { HostParts } from './parts.ts'

/** The result of {@link RaftHost.metrics}. Its size does not depend on the number of groups. */
export interface HostMetrics {
  /** Whether {@link RaftHost.drain} is in effect. */
  readonly isDraining: boolean
  /** The groups in the cluster. */
  readonly groups: number
  /** The groups in the cluster whose replicas are being added or removed. */
  readonly moving: number
  /** The groups in the cluster that have fewer working replicas than they should. See {@link RaftHost.degradedGroups}. */
  readonly underReplicated: number
  /** The replicas on this host that may be out of date. See {@link RaftHost.degradedGroups}. */
  readonly stale: number
  /** The replicas on this host, in any state. */
  readonly replicas: number
  /** The replicas that lead their group. */
  readonly leaders: number
  /** The replicas that have stopped their timers and heartbeats. */
  readonly quiesced: number
  /** The replicas whose group has had no leader since a restart, because nothing needs one. They are also `quiesced`. */
  readonly dormant: number
  /** The running replicas that are neither in contact with a leader nor `dormant`. */
  readonly leaderless: number
  /** The replicas that have stopped because of an error. Any value above 0 needs attention. */
  readonly failed: number
  /** `Metrics.stateMismatches` over the running replicas. */
  readonly stateMismatches: number
  /** `Metrics.overloadedProposals` over the running replicas. */
  readonly overloadedProposals: number
  /** `Metrics.snapshotFailures` over the running replicas and the catalog. */
  readonly snapshotFailures: number
  /** `Metrics.jobs` over the running replicas. */
  readonly jobs: readonly (JobMetrics & { readonly group: string })[]
  /** The size of the proposals that are not applied yet, which `maxHostPendingBytes` limits. */
  readonly pendingBytes: number
  /** The snapshots in progress, each of which `maxConcurrentSnapshots` limits. */
  readonly snapshots: { readonly taking: number; readonly sending: number; readonly receiving: number }
  /** Counter: the messages that were dropped because their replica is deleted, stopped or not yet created on this host. */
  readonly undeliverableMessages: number
  /** `Metrics.fsync` over all replicas. */
  readonly fsync: Latency
  /** `Metrics.commit` over all replicas. */
  readonly commit: Latency
  /** `Metrics.apply` over all replicas. */
  readonly apply: Latency
  /** The hosts that this one has exchanged messages with, in order of name. */
  readonly peers: readonly HostPeerMetrics[]
}

export function metricsOf({
  config,
  member,
  catalog,
  replicas,
  multiplexer,
  health,
}: HostParts): HostMetrics {
  const counts = {
    leaders: 0,
    quiesced: 0,
    dormant: 0,
    leaderless: 0,
    failed: 0,
    stateMismatches: 0,
    overloadedProposals: 0,
  }
  let { snapshotFailures } = member.view.counters
  const jobs: HostMetrics['jobs'][number][] = []
  for (const [group, { id, state, running }] of replicas.all) {
    if (state === 'failed') counts.failed++
    if (running === null) continue
    const { activeLeader, needsNoLeader, counters } = running.view
    if (activeLeader === id) counts.leaders++
    if (needsNoLeader) counts.dormant++
    else if (activeLeader === null) counts.leaderless++
    if (running.ticker.isQuiesced) counts.quiesced++
    counts.stateMismatches += counters.stateMismatches
    counts.overloadedProposals += counters.overloadedProposals
    snapshotFailures += counters.snapshotFailures
    for (const job of running.view.jobs) jobs.push({ group, ...job })
  }
  const { snapshotSlots, pendingBytes, latencies } = config
  const { taking, sending, receiving } = snapshotSlots
  const degraded = health.degradedGroups()
  return {
    groups: catalog.groups.size,
    moving: catalog.moving.size,
    underReplicated: degraded.filter(({ underReplicated }) => underReplicated !== null).length,
    stale: degraded.filter(({ stale }) => stale !== null).length,
    replicas: replicas.all.size,
    ...counts,
    snapshotFailures,
    jobs,
    pendingBytes: pendingBytes.total,
    snapshots: { taking: taking.used, sending: sending.used, receiving: receiving.used },
    undeliverableMessages: multiplexer.undeliverable,
    isDraining: replicas.isDraining,
    fsync: latencies.fsync.summary(),
    commit: latencies.commit.summary(),
    apply: latencies.apply.summary(),
    peers: multiplexer.metrics(),
  }
}
