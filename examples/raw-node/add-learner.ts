/** Adds a node as a learner, with its address in the `context` of the change. */

import type { ConfChangeResult, RawNode } from 'quorate-raft'
import type { TcpTransport } from 'quorate-raft/tcp'

/** If this throws, refuse the request. */
export function addLearner(
  raw: RawNode,
  transport: TcpTransport,
  nodeId: number,
  address: unknown,
): ConfChangeResult {
  // Only the leader can check the ID, because a follower's configuration may be outdated.
  const { role, confState } = raw.status()
  if (role !== 'leader') throw new Error(`Cannot add node ${nodeId}: node ${raw.id} is not the leader`)
  // The change would demote a voter.
  if (confState.voters.includes(nodeId)) throw new Error(`Cannot add node ${nodeId}: it is already a voter`)

  // Validate the text that is stored, because `setPeer` would throw on every node for an invalid address.
  const text = String(address)
  transport.validateAddress(nodeId, text)
  const context = new TextEncoder().encode(JSON.stringify({ [nodeId]: text }))
  return raw.proposeConfChange({ version: 2, changes: [{ type: 'AddLearnerNode', nodeId }], context })
}
