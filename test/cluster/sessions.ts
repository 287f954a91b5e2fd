import type { CallDetails } from '../../src/cluster/operations/node-calls.ts'
import type { TestNode } from '../support/node-cluster.ts'

/** Returns the details with which a member proposes a command of a client. */
export function sessionCommand(session: number, sequence = 1, acknowledged = 0): CallDetails {
  return { requestId: { session, sequence, acknowledged } }
}

/** Opens a session, and returns the details of its first command. */
export async function inNewSession(node: Pick<TestNode, 'sessions'>): Promise<CallDetails> {
  return sessionCommand(await node.sessions.open())
}
