/**
 * Configurations and quorums. The checker computes both itself, so that it cannot share a bug with the core.
 */

import type { ConfChange, ConfState, NodeId } from 'quorate-raft'

/** The servers that vote. `votersOutgoing` is empty unless the configuration is joint. */
export type Configuration = Pick<ConfState, 'voters' | 'votersOutgoing'>

export const noVoters: Configuration = { voters: [], votersOutgoing: [] }

/**
 * Returns whether the servers that agree are a quorum: more than half of the voters (§5.2), and in a joint
 * configuration also more than half of the outgoing voters (§6). Any two quorums then share a server.
 */
export function hasQuorum(
  { voters, votersOutgoing }: Configuration,
  agrees: (id: NodeId) => boolean,
): boolean {
  const hasMajority = (ids: readonly NodeId[]) => 2 * ids.filter((id) => agrees(id)).length > ids.length
  return hasMajority(voters) && (votersOutgoing.length === 0 || hasMajority(votersOutgoing))
}

/**
 * Returns the configuration that a change produces. A change of several servers enters a joint configuration,
 * and an empty change leaves the joint configuration (thesis §4.3).
 */
export function configurationAfter(before: Configuration, change: ConfChange | null): Configuration {
  const steps = change?.version === 1 ? [change] : (change?.changes ?? [])
  const voters = new Set(before.voters)
  for (const { type, nodeId } of steps) {
    if (type === 'AddNode') voters.add(nodeId)
    else if (type !== 'UpdateNode') voters.delete(nodeId)
  }

  const isJoint = change?.version === 2 && (steps.length > 1 || change.transition !== 'auto')
  return { voters: [...voters], votersOutgoing: isJoint ? before.voters : [] }
}

export function haveSameVoters(a: Configuration, b: Configuration): boolean {
  return isSameSet(a.voters, b.voters) && isSameSet(a.votersOutgoing, b.votersOutgoing)
}

export function formatVoters({ voters, votersOutgoing }: Configuration): string {
  return votersOutgoing.length === 0
    ? `{${voters.join()}}`
    : `{${voters.join()}} and {${votersOutgoing.join()}}`
}

function isSameSet(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((id) => b.includes(id))
}
