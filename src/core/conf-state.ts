/** Queries on a cluster configuration (thesis §4.2, thesis §4.3). */

import { type ConfState, emptyArray, type NodeId } from './types.ts'

/** The configuration of a node that has not yet joined a cluster. */
export const emptyConfState: ConfState = Object.freeze({
  voters: emptyArray,
  votersOutgoing: emptyArray,
  learners: emptyArray,
  learnersNext: emptyArray,
  autoLeave: false,
})

/** Returns whether the configuration is joint (thesis §4.3). */
export function isJoint(config: ConfState): boolean {
  return config.votersOutgoing.length > 0
}

/** Returns whether `id` is an incoming or outgoing voter. */
export function isVoter(config: ConfState, id: NodeId): boolean {
  return config.voters.includes(id) || config.votersOutgoing.includes(id)
}

/** Returns whether `id` is the only voter, and therefore a quorum by itself. */
export function isSoleVoter(config: ConfState, id: NodeId): boolean {
  return !isJoint(config) && config.voters.length === 1 && config.voters[0] === id
}

/** Returns whether `id` is a voter or a learner. */
export function isMember(config: ConfState, id: NodeId): boolean {
  return isVoter(config, id) || config.learners.includes(id)
}

/** Returns the incoming and outgoing voters in ascending order. */
export function voterIds(config: ConfState): readonly NodeId[] {
  return isJoint(config) ? sortedIds([...config.voters, ...config.votersOutgoing]) : config.voters
}

/** Returns all voters and learners in ascending order. */
export function memberIds(config: ConfState): readonly NodeId[] {
  if (config.learners.length === 0) return voterIds(config)
  return sortedIds([...config.voters, ...config.votersOutgoing, ...config.learners])
}

function sortedIds(ids: Iterable<NodeId>): readonly NodeId[] {
  return Object.freeze([...new Set(ids)].sort((a, b) => a - b))
}

/** Returns a frozen copy of a valid configuration, with sorted lists. */
export function canonicalConfState(
  config: Record<Exclude<keyof ConfState, 'autoLeave'>, Iterable<NodeId>> & Pick<ConfState, 'autoLeave'>,
): ConfState {
  return Object.freeze({
    voters: sortedIds(config.voters),
    votersOutgoing: sortedIds(config.votersOutgoing),
    learners: sortedIds(config.learners),
    learnersNext: sortedIds(config.learnersNext),
    autoLeave: config.autoLeave,
  })
}
