/** Response bodies of the HTTP API, shared by the server and its clients. */

import type { NodeStatus as RaftStatus } from 'quorate'
import type { TcpPeerStatus } from 'quorate/tcp'

/** Response to `GET /status`. */
export interface NodeStatus extends Pick<
  RaftStatus,
  | 'id'
  | 'clusterId'
  | 'state'
  | 'role'
  | 'leader'
  | 'term'
  | 'commit'
  | 'applied'
  | 'firstIndex'
  | 'lastIndex'
  | 'progress'
> {
  readonly pid: number
  /** Describes the conflict with a peer that keeps this node from finding a leader, or is `null`. */
  readonly mismatch: string | null
  readonly voters: readonly number[]
  readonly learners: readonly number[]
  readonly keys: number
  /** Total size of all keys and values. */
  readonly bytes: number
  readonly uptimeSeconds: number
  readonly memoryBytes: number
  readonly peers: readonly TcpPeerStatus[]
  readonly counters: Counters
  /** Hash of the store's contents. Present with `?digest=1`. */
  readonly digest?: string | undefined
}

/** Totals since the node started. */
export interface Counters {
  readonly elections: number
  /** Requests to `/kv/`. */
  readonly requests: number
  /** Cumulative histogram: element `i` counts the requests that took at most `latencyBounds[i]`. */
  readonly latencyBuckets: readonly number[]
}

/** Upper bounds of the latency buckets in seconds, from 0.1 ms to about 11 s in steps of 25%. */
export const latencyBounds = Array.from({ length: 53 }, (_, i) => Number((0.0001 * 1.25 ** i).toPrecision(3)))

/** Response to `GET /members` and to membership changes. */
export interface Membership {
  /** Log index of the current configuration, for use as `expectedConfIndex`. */
  readonly index: number
  readonly leader: number | null
  /** Whether the cluster is in a joint configuration. */
  readonly joint: boolean
  readonly members: readonly Member[]
  /** Set after a change request: false if the configuration already matched it. */
  readonly changed?: boolean
  /** Set if a learner was added but the leader cannot connect to it. */
  readonly warning?: string | undefined
}

interface Member {
  readonly id: number
  readonly role: 'voter' | 'learner'
  readonly leader: boolean
  /** Raft address, or `null` if unknown. */
  readonly address: string | null
  /** HTTP address, or `null` until the member has announced it. */
  readonly http: string | null
}
