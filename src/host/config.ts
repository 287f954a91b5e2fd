/** The environments in which a host runs the node of its catalog and its replicas. */

import { argumentError } from '../core/errors.ts'
import { RefusedError } from '../node/api/errors.ts'
import type { LogFormat } from '../node/api/logger.ts'
import { createLatencies } from '../node/api/metrics.ts'
import type { ResolvedNodeOptions } from '../node/api/options.ts'
import { type Config, createSnapshotSlots, type NodeConfig, Refusals, standalone } from '../node/embedding.ts'
import { Budget } from './budget.ts'
import type { HostLimits } from './limits.ts'
import { Pacer } from './pacer.ts'
import { SharedWindow } from './shared-window.ts'
import { WakeQueue } from './wake-queue.ts'

/** The configuration that all replicas of a host share. */
export interface HostConfig extends NodeConfig {
  readonly quiesceAfterMs: number
  readonly stalledMoveTimeoutMs: number
  readonly limits: HostLimits
  readonly pacer: Pacer
  /** Paces the heartbeats to followers that are behind. A slow host or link may have thousands of them for a long time. */
  readonly probePacer: Pacer
  readonly wakeQueue: WakeQueue
  /** The bytes of the proposals of all groups that are not applied yet. */
  readonly pendingBytes: Budget
}

export const hostLogFormat: LogFormat = {
  prefix: ({ group }) => (typeof group === 'string' ? `group ${group}: ` : ''),
  repetitionKey(level, message, { group }) {
    // A warning usually has the same cause in all groups, such as a lost host, and is logged for the first.
    if (typeof group !== 'string' || level === 'warn') return message
    // The progress of thousands of groups would displace all other messages from the record of repetitions.
    return level === 'info' ? null : `${group} ${message}`
  },
}

export function hostConfig(
  options: ResolvedNodeOptions & { readonly limits: HostLimits },
  limits: {
    readonly quiesceAfterMs: number
    readonly stalledMoveTimeoutMs: number
    readonly maxSnapshots: number
    readonly maxPendingBytes: number
  },
): HostConfig {
  const config = standalone(options)
  const pacer = new Pacer(config.scheduler, options.limits)
  const pendingBytes = new Budget(() => limits.maxPendingBytes)
  // All groups share the delay of a refusal, so that none of them has to keep its timer running for it.
  const refusals = new Refusals(config, {
    when: (condition) =>
      new Promise((resolve) =>
        config.scheduler.add(function poll() {
          if (condition()) resolve(config.scheduler.remove(poll))
        }),
      ),
  })
  const wakeQueue = new WakeQueue(config, pacer, refusals, options.limits.maxWakingReplicas)
  const window = new SharedWindow(config, refusals)
  return {
    ...config,
    kind: 'RaftHost',
    quiesceAfterMs: limits.quiesceAfterMs,
    stalledMoveTimeoutMs: limits.stalledMoveTimeoutMs,
    limits: options.limits,
    pacer,
    probePacer: new Pacer(config.scheduler, {
      ...options.limits,
      maxResumesPerTick: options.limits.maxProbesPerTick,
    }),
    wakeQueue,
    pendingBytes,
    seeds: [],
    expectedSize: null,
    choosesId: false,
    // A group never chooses its version. It follows the catalog, whose members are all hosts.
    holdVersion: 1,
    // Groups are created at any time, also while the hosts run different code.
    replicatesInitialState: true,
    snapshotSlots: createSnapshotSlots(options.clock, limits.maxSnapshots, options.limits.snapshotStallMs),
    proposalQuota: {
      reserve(held, size) {
        if (!pendingBytes.reserve(held, size))
          throw new RefusedError(
            'overloaded',
            `Cannot accept the proposal: the host has ${pendingBytes.total} bytes of pending proposals, ${held} of them in this group`,
          )
      },
      release: (held, size) => pendingBytes.release(held, size),
    },
    joinWindow: (wake) => window.join(wake),
    assertCanDescribeCluster() {
      throw argumentError(
        'Cannot describe the members, because a replica leaves it to its host to watch them',
        'Call `clusterStatus` or `degradedGroups` on the host',
        undefined,
      )
    },
    // A replica is reached through its host, whose name it has.
    addressOf: ({ name }) => name,
  }
}

/** Returns the configuration of the catalog's node. It shares the host's timer and log, but not the limits of the groups. */
export function catalogConfig(options: ResolvedNodeOptions, host: HostConfig): NodeConfig {
  const config = standalone(options)
  return {
    ...config,
    kind: host.kind,
    version: host.version,
    scheduler: host.scheduler,
    // The catalog's node reports the overload of all groups.
    overload: host.overload,
    // The catalog's identity stands for all replicas on the host.
    dataWrites: host.dataWrites,
    diskLatencyMs: () => Math.max(config.diskLatencyMs(), host.diskLatencyMs()),
    limits: host.limits,
    log: (level, message, fields) => host.log(level, `catalog: ${message}`, fields),
    phrases: {
      ...config.phrases,
      leaderless: 'the catalog has no leader; it needs a majority of the voting hosts',
    },
  }
}

/** Returns the settings that differ between the replicas of a host. */
export function groupConfig(
  group: string,
  host: HostConfig,
): Config<'log' | 'latencies' | 'phrases' | 'assertCanChangeMembership'> {
  return {
    log: (level, message, fields) => host.log(level, message, { group, ...fields }),
    latencies: createLatencies(host.latencies),
    phrases: {
      bootstrapping: 'bootstrapping a new group',
      removed: ['info', 'this replica has been removed from its group'],
      failed: 'the replica has stopped, until `startGroup` is called',
      waiting: `group ${group} is waiting for a majority of its hosts`,
      leaderless: null,
    },
    assertCanChangeMembership(change) {
      throw argumentError(
        `Cannot change the membership of group ${group} directly, because its hosts manage it`,
        'Call `moveReplica` or `setReplicas` on a host',
        change,
      )
    },
  }
}
