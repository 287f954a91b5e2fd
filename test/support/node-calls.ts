/** Gives tests the internal interface through which machines and clients call a node. */

import { plainIntegration } from '../../src/cluster/api/integration.ts'
import type { NodeCalls } from '../../src/cluster/operations/node-calls.ts'
import type { NodeEnvironment } from '../../src/cluster/raft-node.ts'

const callsByNode = new WeakMap<object, NodeCalls>()

/** Makes {@link callsOf} work for the node that runs a hand-written state machine. */
export function exposeCalls<Machine extends object>(machine: Machine): Machine {
  if ('quorate:integration' in machine) return machine
  // It returns no machines, so the node's `propose` and `read` remain available.
  const attach = (node: object, { calls }: NodeEnvironment): null => {
    callsByNode.set(node, calls)
    return null
  }
  return Object.defineProperty(machine, 'quorate:integration', { value: { ...plainIntegration, attach } })
}

export function callsOf(node: object): NodeCalls {
  return callsByNode.get(node)!
}
