/** The configuration of a running node: the application's options, and what the code that embeds the node provides. */

import { type ClusterVersion, firstClusterVersion } from '../api/cluster-version.ts'
import type { RefusedError } from '../api/errors.ts'
import type { Health } from '../api/health.ts'
import type { Logger } from '../api/logger.ts'
import type { Member } from '../api/members.ts'
import { createLatencies, type Latencies } from '../api/metrics.ts'
import type { ResolvedNodeOptions } from '../api/options.ts'
import { AnnouncementLimit } from './announcement-limit.ts'
import { Scheduler } from './scheduler.ts'
import { createSnapshotSlots, type SnapshotSlots } from './slots.ts'
import type { RequestContext } from './waiters.ts'

/** The resources that a node may share with others in its process, and the decisions that are left to their owner. */
interface Environment {
  /** The name of the class that runs the node. Nodes of different kinds refuse to form a cluster. */
  readonly kind: string
  readonly scheduler: Scheduler
  readonly latencies: Latencies
  readonly snapshotSlots: SnapshotSlots
  /** The size of the entries in memory, of all nodes that share `maxUnwrittenBytes` and `maxUnappliedBytes`. */
  readonly buffered: { unwrittenBytes: number; unappliedBytes: number }
  /** The time at which a node in this process last refused a request with `overloaded`. */
  readonly overload: { refusedAt: number }
  readonly announcements: AnnouncementLimit
  /** Limits the bytes of pending proposals, in addition to `maxPendingBytes`. `held` is this node's share. */
  readonly proposalQuota: {
    /** @throws RefusedError if the bytes are not available */
    reserve(held: number, size: number): void
    release(held: number, size: number): void
  }
  /** Returns this node's share of a window for all nodes in its process, or `null`. `wake` announces its turn. */
  readonly joinWindow: (wake: () => void) => WindowShare | null
  /** Returns the version and the format level that all present and future members are known to support. */
  readonly agreedVersion: () => ClusterVersion
  /**
   * Whether the first leader's initial state replaces that of the other initial members. Otherwise they must have equal states,
   * because a difference may be data that only one of them has.
   */
  readonly replicatesInitialState: boolean
  /** Counts the writes that a copy of the storage would lack, to all logs that share the fate of this node's storage. */
  readonly dataWrites: { count: number }
  /** Returns the 99th percentile of the recent writes to this node's disk. */
  readonly diskLatencyMs: () => number
  /** Returns the address under which the transport reaches a member. */
  readonly addressOf: (member: Omit<Member, 'role'>) => string | null
  /** Throws RefusedError to refuse a leadership transfer to this node. */
  readonly assertCanLead: () => void
  /** Returns whether the host of this replica is stopping or leaving, which it may be long before it stops the replica. */
  readonly isHostStopping: () => boolean
  /** Throws to refuse a call of `clusterStatus`. */
  readonly assertCanDescribeCluster: () => void
  /** Throws to refuse a membership change that the application has requested. */
  readonly assertCanChangeMembership: (change: unknown) => void
  /**
   * Throws RefusedError if the applied state depends on a member. The leader calls it just before it appends the removal,
   * with its whole log applied. It is not called for a member that a new one with the same name replaces.
   */
  readonly assertCanRemove: ((name: string, isRevoked: boolean) => void) | null
  /** Returns the health to report if the node itself has no problem. Its environment, such as a host, may have one. */
  readonly environmentHealth: () => Health
  /** Returns whether the leader may remove a learner that has been silent for `autopilot.removalTimeoutMs`. */
  readonly canEvict: (member: Member) => boolean
  readonly phrases: Phrases
  /** The agreed time of another node in this process, or `null` if the node compares clocks with its own peers. */
  readonly agreedTime: AgreedTime | null
}

/** One node's view of a limit on the work that several nodes have submitted and not yet applied. */
export interface WindowShare {
  /** Returns the work that the node may submit in this pass. */
  room(): number
  /** Asks for a turn, because there is not enough room. */
  wait(): void
  /** Records a submission, and returns the function that ends it. */
  submitted(work: number): (isApplied: boolean) => void
  /** Records that some of the node's proposals have been applied. */
  completed(work: number): void
  /** Called in each pass, after the node has submitted what it can, with the number of proposals left in its queue. */
  endTurn(queued: number): void
  /** Returns the rejection for a new request behind `queued` in the node's queue if it would miss its deadline, or else `null`. */
  refusal(context: RequestContext, queued: number): Promise<never> | null
  /** Returns an error if a request has too little time left to be submitted, or else `null`. */
  errorAtStart(context: RequestContext): RefusedError | null
}

/** The wall time on which a majority of the voters' clocks agree, in milliseconds since the epoch. */
export interface AgreedTime {
  /** Continues from the latest agreement by monotonic time. Returns `null` if there has been none since the start. */
  now(): number | null
  /** Returns whether there has been an agreement, or callers have waited long enough for one. Asks the voters if not. */
  isReady(): boolean
  /** Logs a step if the timestamp of the last command is far in the future: the clocks were corrected before this process started. */
  checkLastCommand(timestamp: number): void
}

/** The parts of log and error messages that depend on what the node is used for. */
interface Phrases {
  readonly bootstrapping: string
  readonly removed: readonly [level: keyof Logger, message: string]
  readonly failed: string
  /** Explains a timeout while the node has no cluster. */
  readonly waiting: string
  /** Explains a timeout while the node has no leader, unless that is obvious to the caller. */
  readonly leaderless: string | null
}

export type NodeConfig = ResolvedNodeOptions & Environment

/** The settings that one part of a node uses. */
export type Config<Name extends keyof NodeConfig> = Pick<NodeConfig, Name>

/** Returns the configuration of a node that shares nothing. */
export function standalone(options: ResolvedNodeOptions): NodeConfig {
  const latencies = createLatencies()
  return {
    ...options,
    kind: 'RaftNode',
    scheduler: new Scheduler(options.clock, options.tickMs),
    latencies,
    dataWrites: { count: 0 },
    diskLatencyMs: () => latencies.fsync.summary().p99Ms,
    buffered: { unwrittenBytes: 0, unappliedBytes: 0 },
    overload: { refusedAt: -Infinity },
    announcements: new AnnouncementLimit(options.clock, options.tickMs),
    snapshotSlots: createSnapshotSlots(options.clock, Infinity, Infinity),
    proposalQuota: { reserve() {}, release() {} },
    joinWindow: () => null,
    agreedVersion: () => firstClusterVersion,
    replicatesInitialState: false,
    agreedTime: null,
    addressOf: ({ address }) => address,
    assertCanLead() {},
    isHostStopping: () => false,
    assertCanDescribeCluster() {},
    assertCanChangeMembership() {},
    assertCanRemove: null,
    environmentHealth: () => 'ready',
    canEvict: () => true,
    phrases: {
      bootstrapping: 'bootstrapping a new cluster',
      removed: ['warn', 'this node has been removed from the cluster and refuses all requests'],
      failed: 'the node has stopped',
      waiting: 'this node has not bootstrapped or joined a cluster',
      leaderless: null,
    },
  }
}
