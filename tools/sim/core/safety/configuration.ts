/**
 * Configurations and quorums. The checker computes both itself, so that it cannot share a bug with the core.
 */

import type { ConfChange, ConfState, NodeId } from '../../../../src/core/types.ts'

export const noMembers: ConfState = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}

export function isVoter({ voters, votersOutgoing }: ConfState, id: NodeId): boolean {
  return voters.includes(id) || votersOutgoing.includes(id)
}

export function isMember(configuration: ConfState, id: NodeId): boolean {
  return isVoter(configuration, id) || configuration.learners.includes(id)
}

/**
 * Returns whether the servers that agree are a quorum: more than half of the voters (§5.2), and in a joint
 * configuration also more than half of the outgoing voters (§6). Any two quorums then share a server.
 */
export function hasQuorum({ voters, votersOutgoing }: ConfState, agrees: (id: NodeId) => boolean): boolean {
  const hasMajority = (ids: readonly NodeId[]) => 2 * ids.filter((id) => agrees(id)).length > ids.length
  return hasMajority(voters) && (votersOutgoing.length === 0 || hasMajority(votersOutgoing))
}

/**
 * Returns the configuration that a change produces. A change of several servers enters a joint configuration,
 * and an empty change leaves the joint configuration (thesis §4.3).
 */
export function configurationAfter(before: ConfState, change: ConfChange | null): ConfState {
  const steps = change?.version === 1 ? [change] : (change?.changes ?? [])
  const voters = new Set(before.voters)
  const learners = new Set([...before.learners, ...before.learnersNext])
  for (const { type, nodeId } of steps) {
    if (type === 'UpdateNode') continue
    voters.delete(nodeId)
    learners.delete(nodeId)
    if (type === 'AddNode') voters.add(nodeId)
    if (type === 'AddLearnerNode') learners.add(nodeId)
  }

  // An outgoing voter becomes a learner only when the joint configuration ends.
  const isJoint = change?.version === 2 && (steps.length > 1 || change.transition !== 'auto')
  const votersOutgoing = isJoint ? before.voters : []
  return {
    voters: [...voters],
    votersOutgoing,
    learners: [...learners].filter((id) => !votersOutgoing.includes(id)),
    learnersNext: [...learners].filter((id) => votersOutgoing.includes(id)),
    autoLeave: isJoint && change.transition !== 'explicit',
  }
}

/** Returns whether a change keeps a voter, and leaves the configuration exactly if that is joint. */
export function isValidChange(before: ConfState, change: ConfChange | null): boolean {
  const isLeaving =
    change === null || (change.version === 2 && change.transition === 'auto' && change.changes.length === 0)
  const isJoint = before.votersOutgoing.length > 0
  return isLeaving === isJoint && configurationAfter(before, change).voters.length > 0
}

/** The checker compares configurations after every call, so each configuration is formatted only once. */
const descriptions = new WeakMap<ConfState, string>()

/** Returns a text that is equal for equal configurations. */
export function formatConfiguration(configuration: ConfState): string {
  let description = descriptions.get(configuration)
  if (description === undefined) {
    const { learners, learnersNext, autoLeave } = configuration
    description =
      `voters ${formatVoters(configuration)}, learners ${formatIds(learners)}, ` +
      `learnersNext ${formatIds(learnersNext)}, autoLeave ${autoLeave}`
    descriptions.set(configuration, description)
  }
  return description
}

export function formatVoters({ voters, votersOutgoing }: ConfState): string {
  return votersOutgoing.length === 0
    ? formatIds(voters)
    : `${formatIds(voters)} and ${formatIds(votersOutgoing)}`
}

function formatIds(ids: readonly NodeId[]): string {
  return `{${[...ids].sort((a, b) => a - b).join()}}`
}
