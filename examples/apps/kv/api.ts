/** Response bodies of the HTTP API, shared by the server and its clients. */

import type { Health, Member, NodeStatus as RaftStatus } from 'quorate-raft/cluster'

/** Response to `GET /status`. Other members are given by name. */
export interface NodeStatus extends Pick<
  RaftStatus,
  'id' | 'clusterId' | 'role' | 'term' | 'commit' | 'applied' | 'firstIndex' | 'lastIndex'
> {
  readonly name: string
  readonly pid: number
  /** Start of the process, in milliseconds since the epoch. A change means that the counters were reset. */
  readonly startedAt: number
  readonly health: Health
  readonly leader: string | null
  /** The candidate that received this node's vote in the current term. */
  readonly vote: string | null
  /** On the leader, `matchIndex` and `nextIndex` of each member (§5.3). */
  readonly progress: readonly {
    readonly name: string | null
    readonly match: number
    readonly next: number
  }[]
  readonly voters: readonly string[]
  readonly learners: readonly string[]
  readonly keys: number
  /** Total size of all keys and values. */
  readonly bytes: number
  readonly memoryBytes: number
  readonly counters: Counters
  /** Hash of the store's contents. Present with `?digest=1`. */
  readonly digest?: string | undefined
}

/** Totals since the node started. */
export interface Counters {
  readonly elections: number
  /** Requests to `/kv`, and the sum of their latencies. */
  readonly requests: number
  readonly latencySeconds: number
  /** Cumulative histogram: element `i` counts the requests that took at most `latencyBounds[i]`. */
  readonly latencyBuckets: readonly number[]
  /** Raft messages by peer ID. */
  readonly sent: Readonly<Record<number, number>>
  readonly received: Readonly<Record<number, number>>
}

/** Upper bounds of the latency buckets in seconds, from 0.1 ms to about 11 s in steps of 25%. */
export const latencyBounds = Array.from({ length: 53 }, (_, i) => Number((0.0001 * 1.25 ** i).toPrecision(3)))

export const maxKeyBytes = 1024
export const maxPageKeys = 1000

/** Response to `GET /kv?prefix=`. */
export interface KeyPage {
  /** In key order. `base64` is the value, which is absent with `?keysOnly=1`. */
  readonly items: readonly { readonly key: string; readonly version: number; readonly base64?: string }[]
  /** Whether more keys follow. To get them, pass the last key as `?after=`. */
  readonly more: boolean
}

/** Response to `GET /members`. */
export interface Membership {
  readonly members: readonly (Member & {
    readonly leader: boolean
    /** HTTP address, or `null` until the member has announced it. */
    readonly http: string | null
  })[]
}

/** Response to `GET /overview`, which describes the state of one node. */
export interface Overview extends Membership {
  /** The state includes at least the entries up to this index. */
  readonly applied: number
  /** The number of keys in the whole store. */
  readonly keys: number
  /** In key order. `base64` is the start of the value, and `length` is its full size in bytes. */
  readonly items: readonly (Required<KeyPage['items'][number]> & { readonly length: number })[]
  readonly more: boolean
}

/** Response to `GET /faults` and `PATCH /faults`, which exist only with `--faults`. */
export interface Faults {
  /** The node's clock is stopped, and its messages are dropped. */
  readonly failed: boolean
  /** The node's clock is stopped, and its incoming messages wait. */
  readonly paused: boolean
  /** Added to the latency of every message that the node receives. */
  readonly delayMs: number
}

export const maxDelayMs = 10_000
