/** The commands and queries that a node with machines handles. */

import type { NodeCalls } from '../../cluster/operations/node-calls.ts'
import type { AttachedNode } from '../../cluster/raft-node.ts'

/**
 * A command or a query as the node sees it: the name of the machine, the name of the method, and the
 * arguments. The two shorter forms are the library's own commands, {@link upgradeStep} and
 * {@link fireTimers}.
 */
export type MachineCall =
  | readonly [machine: string, method: string, ...args: unknown[]]
  | readonly [machine: string]
  | readonly []

/** The command that fires the due timers of all machines. */
export const fireTimers: MachineCall = []

/**
 * A timer handler that reads `revision`, its command's unique number, may use it as an id, so the machine's
 * other timers need another command. {@link fireTimers} returns this value if due timers are left only for
 * that reason, and the leader then sends more commands at once. Otherwise it returns its number of changes.
 */
export const needsRevisions = true

/**
 * Returns the command that stores the initial values that a machine lacks, or else runs the next step of the
 * machine's migration.
 */
export function upgradeStep(machine: string): MachineCall {
  return [machine]
}

/** The three forms of a {@link MachineCall} that is a command. */
type Command =
  | { readonly type: 'fire-timers' }
  | { readonly type: 'upgrade-step'; readonly name: string }
  | { readonly type: 'method'; readonly name: string; readonly method: string; readonly args: unknown[] }

/** Returns `null` if the value has none of the forms. Another member may send any value. */
export function toCommand(call: unknown): Command | null {
  if (!Array.isArray(call)) return null
  if (call.length === 0) return { type: 'fire-timers' }
  const [name, method] = call as unknown[]
  if (typeof name !== 'string') return null
  if (call.length === 1) return { type: 'upgrade-step', name }
  return typeof method === 'string' ? { type: 'method', name, method, args: call.slice(2) } : null
}

/** The methods of the node that machines use. */
export type MachineHandle = NodeCalls<MachineCall, MachineCall> & AttachedNode
