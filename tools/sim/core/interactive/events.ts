import type { RaftErrorCode } from '../../../../src/base/errors.ts'
import type { Message, PeerMessage } from '../../../../src/core/messages.ts'
import type { Status } from '../../../../src/core/status.ts'
import type { TraceEvent } from '../../../../src/core/trace.ts'
import type { ConfState, Entry, LogIndex, NodeId } from '../../../../src/core/types.ts'
import type { Micros } from '../../common/env/scheduler.ts'
import type { DiskRecovery } from '../env/disk.ts'
import type { Action } from './action.ts'

/** The log on a node's disk. */
export interface StoredLog {
  readonly firstIndex: LogIndex
  readonly entries: readonly Entry[]
  /** The position of the latest snapshot, or null if there is none. */
  readonly snapshot: { readonly index: LogIndex; readonly term: number } | null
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
  | { readonly type: 'traced'; readonly node: NodeId; readonly event: TraceEvent }
  /** A message is in flight. Later events refer to it by `id`. */
  | {
      readonly type: 'sent'
      readonly id: number
      readonly node: NodeId
      readonly message: PeerMessage
      readonly arrival: Micros
    }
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
      readonly isPaused: boolean
    }
  | { readonly type: 'action'; readonly action: Action; readonly refused: string | null }
  /** The request of a `submit` or `read` action is on its way to a node. `value` is null for a read. */
  | {
      readonly type: 'requested'
      readonly id: number
      readonly node: NodeId
      readonly key: string
      readonly value: string | null
      readonly arrival: Micros
    }
  | {
      readonly type: 'responded'
      /** The `id` of the request. */
      readonly id: number
      readonly node: NodeId
      /** The `key` and `value` of the request. */
      readonly request: { readonly key: string; readonly value: string | null }
      /** `done`: took effect. `lost`: never will. `unknown`: has no response, so a write may take effect. */
      readonly status: 'done' | 'lost' | 'unknown'
      /** Why the status is not `done`, in words. */
      readonly reason?: string
      /** The value that a read has returned, if any. */
      readonly value: string | null
    }
  /** An invariant was violated, which ends the run. */
  | { readonly type: 'failed'; readonly invariant: string; readonly message: string }
)
