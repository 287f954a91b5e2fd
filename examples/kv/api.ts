/** Response bodies of the HTTP API, shared by the server and its clients. */

import type { Health, Member, NodeStatus as RaftStatus } from 'quorate'

/** Response to `GET /status`. Other members are given by name. */
export interface NodeStatus extends Pick<
  RaftStatus,
  'id' | 'clusterId' | 'role' | 'term' | 'commit' | 'applied' | 'firstIndex' | 'lastIndex'
> {
  readonly name: string
  readonly pid: number
  readonly health: Health
  readonly leader: string | null
  readonly voters: readonly string[]
  readonly learners: readonly string[]
  readonly keys: number
  /** Total size of all keys and values. */
  readonly bytes: number
  readonly uptimeSeconds: number
  readonly memoryBytes: number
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
  /** Raft messages by peer ID. */
  readonly sent: Readonly<Record<number, number>>
  readonly received: Readonly<Record<number, number>>
}

/** Upper bounds of the latency buckets in seconds, from 0.1 ms to about 11 s in steps of 25%. */
export const latencyBounds = Array.from({ length: 53 }, (_, i) => Number((0.0001 * 1.25 ** i).toPrecision(3)))

/** Response to `GET /members` and to membership changes. */
export interface Membership {
  /** Log index of the current configuration, for use as `expectedConfIndex`. */
  readonly index: number
  readonly members: readonly (Member & {
    readonly leader: boolean
    /** HTTP address, or `null` until the member has announced it. */
    readonly http: string | null
  })[]
}
