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
 * The result of {@link fireTimers} if due timers are left only because each needs a revision of its own. Any
 * other result is a number.
 */
export const needsRevisions = true

/**
 * Returns the command that stores the initial values that a machine lacks, or else runs the next step of the
 * machine's migration.
 */
export function upgradeStep(machine: string): MachineCall {
  return [machine]
}

/** Checks the shape of a command, because another member may send any value. */
export function isCall(value: unknown): value is MachineCall {
  if (!Array.isArray(value)) return false
  return (
    (value.length < 1 || typeof value[0] === 'string') && (value.length < 2 || typeof value[1] === 'string')
  )
}

/** The methods of the node that machines use. */
export type MachineHandle = NodeCalls<MachineCall, MachineCall> & AttachedNode
