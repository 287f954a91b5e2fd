import { inSession } from '../../src/node/operations/sessions.ts'
import type { ProposeOptions } from '../../src/node/raft-node.ts'
import type { TestNode } from '../support/driver-cluster.ts'

/** Returns the options with which a member proposes a command of a client. */
export function sessionCommand(session: number, sequence = 1, acknowledged = 0): ProposeOptions {
  return { [inSession]: { session, sequence, acknowledged } }
}

/** Opens a session, and returns the options of its first command. */
export async function inNewSession(node: Pick<TestNode, 'sessions'>): Promise<ProposeOptions> {
  return sessionCommand(await node.sessions.open())
}
