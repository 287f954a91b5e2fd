/** The fixed limits of a host. The simulator lowers them, so that a short run reaches each one. */

import { defaultLimits, type Internals, type Limits } from '../node/api/internals.ts'
import type { RaftNodeOptions, SnapshotPolicy } from '../node/api/options.ts'

export interface HostLimits extends Limits {
  /** The bytes of entries and requests that are in flight to one other host. */
  readonly linkWindowBytes: number
  /** The bytes that wait for room in those windows. Each other host has an equal share. */
  readonly maxQueuedBytes: number
  readonly linkBatchBytes: number
  /** The number of ticking replicas above which only `minResumesPerTick` are resumed. */
  readonly maxTickingReplicas: number
  /** Guarantees progress on a host whose groups are all busy. */
  readonly minResumesPerTick: number
  readonly maxResumesPerTick: number
  readonly maxProbesPerTick: number
  /** The number of replicas that work at a time on the requests that have resumed them. */
  readonly maxWakingReplicas: number
  readonly maxConcurrentStarts: number
  readonly maxConcurrentMoveSteps: number
  readonly maxConcurrentTransfers: number
  /** The number of replicas that one host receives at a time through planned moves. */
  readonly maxJoiningReplicas: number
  readonly maxReplicasPerCommand: number
  /** Except for `maxRate`, the `snapshots` option applies only to groups. */
  readonly catalogSnapshots: SnapshotPolicy
}

export interface HostInternals extends Internals {
  readonly limits?: Partial<HostLimits>
  /** The `raft` option applies only to groups. */
  readonly catalogRaft?: RaftNodeOptions<never, never, never, never>['raft']
}

export const defaultHostLimits: HostLimits = {
  ...defaultLimits,
  // The transfers share a window with the entries of all groups.
  maxSnapshotChunkBytes: 256 * 1024,
  linkWindowBytes: 4 * 2 ** 20,
  maxQueuedBytes: 128 * 2 ** 20,
  linkBatchBytes: 256 * 1024,
  maxTickingReplicas: 500,
  minResumesPerTick: 2,
  maxResumesPerTick: 25,
  maxProbesPerTick: 5,
  maxWakingReplicas: 256,
  maxConcurrentStarts: 32,
  maxConcurrentMoveSteps: 16,
  maxConcurrentTransfers: 64,
  maxJoiningReplicas: 16,
  maxReplicasPerCommand: 500,
  catalogSnapshots: {},
}
