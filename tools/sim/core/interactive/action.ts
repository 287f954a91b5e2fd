import type { ConfChangeSingle, ConfChangeTransition, NodeId } from '../../../../src/core/types.ts'
import type { Micros } from '../../common/env/scheduler.ts'
import type { SwitchableRule } from '../env/rules.ts'

/** A node id, or `leader` for the leader with the highest term at the time of the action. */
export type Target = NodeId | 'leader'

/** An intervention in a running simulation. Actions are plain data and can be serialized. */
export type Action =
  /** Sends a request that writes a key. */
  | { readonly kind: 'submit'; readonly node: Target; readonly key: string; readonly value: string }
  /** Sends a request that reads a key linearizably. */
  | { readonly kind: 'read'; readonly node: Target; readonly key: string }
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
  /**
   * Cuts all links between these nodes and the others, and restores the rest. An empty list ends the
   * partition.
   */
  | { readonly kind: 'partition'; readonly nodes: readonly NodeId[] }
  /** Sets an additional delay for every message. */
  | { readonly kind: 'delay'; readonly delay: Micros }
  /** Switches a rule off or on for all nodes, from now on. */
  | { readonly kind: 'rule'; readonly rule: SwitchableRule; readonly isEnabled: boolean }

/** An action with its time. It runs after all other events scheduled for that time. */
export interface ScheduledAction {
  readonly at: Micros
  readonly action: Action
}
