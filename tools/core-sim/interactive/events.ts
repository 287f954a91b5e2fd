import type { RaftErrorCode } from '../../../src/core/errors.ts'
import type { Message, PeerMessage } from '../../../src/core/messages.ts'
import type { Status } from '../../../src/core/status.ts'
import type { TraceEvent } from '../../../src/core/trace.ts'
import type { ConfState, Entry, LogIndex, NodeId } from '../../../src/core/types.ts'
import type { DiskRecovery } from '../env/disk.ts'
import type { PendingIo } from '../env/ready-loop.ts'
import type { Micros } from '../../../src/sim/env/scheduler.ts'
import type { Action } from './action.ts'

/** The log on a node's disk. */
export interface StoredLog {
  readonly firstIndex: LogIndex
  readonly entries: readonly Entry[]
  /** The position of the latest snapshot, or null if there is none. */
  readonly snapshot: { readonly index: LogIndex; readonly term: number } | null
}

/** The injected faults currently affecting a node. */
export interface NodeCondition {
  readonly paused: boolean
  /** Whether the disk is stalled. */
  readonly stalled: boolean
}

/** The response to a `submit` or `read` action. */
export interface ClientResponse {
  /** `done`: took effect. `lost`: will never take effect. `unknown`: may take effect. */
  readonly status: 'done' | 'lost' | 'unknown'
  /** The value read, or 1 for a write. Null unless `status` is `done`. */
  readonly value: number | readonly number[] | null
  readonly index: LogIndex | null
}

/** An event of an interactive simulation. The events suffice to draw the cluster at any time. */
export type SimEvent = { readonly at: Micros } & (
  | {
      readonly type: 'started'
      readonly node: NodeId
      readonly applied: LogIndex
      readonly recovery: DiskRecovery
      readonly log: StoredLog
    }
  | { readonly type: 'stopped'; readonly node: NodeId }
  /** The node's log is corrupt, so it cannot start. */
  | { readonly type: 'unreadable'; readonly node: NodeId }
  | { readonly type: 'traced'; readonly node: NodeId; readonly event: TraceEvent }
  /** A message is in flight. Later events refer to it by `id`. */
  | {
      readonly type: 'sent'
      readonly id: number
      readonly node: NodeId
      readonly message: PeerMessage
      readonly arrival: Micros
    }
  /** A message's arrival was postponed. */
  | { readonly type: 'delayed'; readonly id: number; readonly arrival: Micros }
  /** A message reached its destination but has not been handled yet. */
  | { readonly type: 'arrived'; readonly id: number; readonly node: NodeId }
  /** A message was lost. `id` is null if it was dropped before departure. */
  | {
      readonly type: 'lost'
      readonly id: number | null
      readonly node: NodeId
      readonly message: PeerMessage
    }
  /** A node is handling a message. `id` is null for responses from its own storage. */
  | {
      readonly type: 'received'
      readonly node: NodeId
      readonly id: number | null
      readonly message: Message
    }
  | {
      readonly type: 'refused'
      readonly node: NodeId
      readonly message: Message
      readonly code: RaftErrorCode
    }
  | { readonly type: 'synced'; readonly node: NodeId; readonly lastIndex: LogIndex }
  | {
      readonly type: 'applied'
      readonly node: NodeId
      readonly index: LogIndex
      readonly digest: number
      /** True if the entry's command changed no key, because it is a duplicate or its `cas` failed. */
      readonly skipped?: boolean
    }
  | {
      readonly type: 'configured'
      readonly node: NodeId
      readonly index: LogIndex
      readonly confState: ConfState
    }
  | { readonly type: 'snapshotted'; readonly node: NodeId; readonly index: LogIndex }
  | {
      readonly type: 'restored'
      readonly node: NodeId
      readonly index: LogIndex
      readonly confState: ConfState
    }
  /** A node's status changed. Timers are reported when they reset, not on every tick. */
  | {
      readonly type: 'status'
      readonly node: NodeId
      readonly status: Status
      readonly pendingIo: PendingIo
      readonly condition: NodeCondition
    }
  | { readonly type: 'action'; readonly action: Action; readonly refused: string | null }
  | {
      readonly type: 'responded'
      readonly node: NodeId
      readonly request: 'submit' | 'read'
      readonly key: number
      readonly response: ClientResponse
    }
  /** An invariant was violated, which ends the run. */
  | { readonly type: 'failed'; readonly invariant: string; readonly message: string }
)
