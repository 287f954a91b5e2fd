import type { ConfChangeSingle, ConfChangeTransition, NodeId } from '../../../src/core/types.ts'
import type { Ppm } from '../../../src/sim/env/rng.ts'
import type { Micros } from '../../../src/sim/env/scheduler.ts'

/** A node id, or `leader` for the leader with the highest term at the time of the action. */
export type Target = NodeId | 'leader'

/** A fault that a `disk` action injects. */
type DiskFault =
  /** No sync completes for the action's `duration`. */
  | 'stall'
  /** The next sync fails, which crashes and restarts the process. */
  | 'fail'
  /** Syncs report success without persisting. Raft cannot tolerate this, so an invariant will fail. */
  | 'dropFsync'
  /** Ends `dropFsync`. */
  | 'restoreFsync'
  /** Corrupts a record. The node cannot start again after its next crash. */
  | 'bitRot'

/** An intervention in a running simulation. Actions are plain data and can be serialized. */
export type Action =
  /** Writes a register. */
  | { readonly kind: 'submit'; readonly node: Target; readonly key: number; readonly value: number }
  /** Reads a register linearizably. */
  | { readonly kind: 'read'; readonly node: Target; readonly key: number }
  | {
      readonly kind: 'crash' | 'restart' | 'pause' | 'resume'
      readonly node: Target
    }
  /** Starts an election immediately. */
  | { readonly kind: 'campaign'; readonly node: Target }
  | { readonly kind: 'transfer'; readonly to: NodeId }
  /** Proposes a membership change on the leader. The next unused id starts a new, empty node. */
  | {
      readonly kind: 'change'
      readonly changes: readonly ConfChangeSingle[]
      readonly transition: ConfChangeTransition
    }
  /** Cuts or reconnects one direction between two nodes. */
  | { readonly kind: 'cut' | 'reconnect'; readonly from: NodeId; readonly to: NodeId }
  /** Cuts all links between different groups. Unlisted nodes form one more group. */
  | { readonly kind: 'partition'; readonly groups: readonly (readonly NodeId[])[] }
  /** Restores all links. */
  | { readonly kind: 'heal' }
  /** Sets an additional loss rate and delay for one direction. */
  | {
      readonly kind: 'link'
      readonly from: NodeId
      readonly to: NodeId
      readonly loss: Ppm
      readonly delay: Micros
    }
  /** Drops, delays or duplicates a message in flight, identified by the `id` of its `sent` event. */
  | {
      readonly kind: 'message'
      readonly id: number
      readonly operation: 'drop' | 'delay' | 'repeat'
      readonly delay: Micros
    }
  | { readonly kind: 'disk'; readonly node: NodeId; readonly fault: DiskFault; readonly duration: Micros }

/** An action with its time. It runs after all other events scheduled for that time. */
export interface ScheduledAction {
  readonly at: Micros
  readonly action: Action
}
