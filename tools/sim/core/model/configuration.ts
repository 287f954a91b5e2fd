/** Quorums and membership changes, implemented independently of the core (thesis §4.1, thesis §4.3). */

import type { ConfChange, ConfState, NodeId } from '../../../../src/core/types.ts'

/** Returns whether `has` holds for a majority of each voter set. An empty configuration has no quorum. */
export function isQuorum({ voters, votersOutgoing }: ConfState, has: (id: NodeId) => boolean): boolean {
  if (voters.length === 0) return false
  return hasMajority(voters, has) && (votersOutgoing.length === 0 || hasMajority(votersOutgoing, has))
}

/** Returns whether the rejections make a majority impossible in either voter set. */
export function isElectionLost(
  { voters, votersOutgoing }: ConfState,
  rejected: ReadonlySet<NodeId>,
): boolean {
  const mayGrant = (id: NodeId): boolean => !rejected.has(id)
  return (
    !hasMajority(voters, mayGrant) || (votersOutgoing.length > 0 && !hasMajority(votersOutgoing, mayGrant))
  )
}

function hasMajority(voterSet: readonly NodeId[], has: (id: NodeId) => boolean): boolean {
  let count = 0
  for (const id of voterSet) if (has(id)) count++
  return 2 * count > voterSet.length
}

export function isVoter({ voters, votersOutgoing }: ConfState, id: NodeId): boolean {
  return voters.includes(id) || votersOutgoing.includes(id)
}

export function isMember(config: ConfState, id: NodeId): boolean {
  return isVoter(config, id) || config.learners.includes(id)
}

export function isJoint({ votersOutgoing }: ConfState): boolean {
  return votersOutgoing.length > 0
}

/** Returns whether a change leaves the joint configuration. */
export function isLeaveJoint(change: ConfChange | null): boolean {
  return (
    change === null || (change.version === 2 && change.transition === 'auto' && change.changes.length === 0)
  )
}

/** Returns the configuration after a change, or null if the change is invalid. */
export function applyChange(config: ConfState, change: ConfChange | null): ConfState | null {
  if (isLeaveJoint(change)) return isJoint(config) ? leaveJoint(config) : null
  if (change === null || isJoint(config)) return null
  const steps = change.version === 1 ? [change] : change.changes
  const joint = change.version === 2 && (change.transition !== 'auto' || steps.length > 1)
  if (joint && config.voters.length === 0) return null
  const voters = new Set(config.voters)
  const learners = new Set(config.learners)
  const learnersNext = new Set<NodeId>()
  for (const { type, nodeId } of steps) {
    if (nodeId === 0 || type === 'UpdateNode') continue
    if (type === 'AddLearnerNode') {
      if (learners.has(nodeId)) continue
      voters.delete(nodeId)
      // A node cannot be both voter and learner, so an outgoing voter is demoted on leaving the joint state.
      if (joint && config.voters.includes(nodeId)) learnersNext.add(nodeId)
      else learners.add(nodeId)
      continue
    }
    learners.delete(nodeId)
    learnersNext.delete(nodeId)
    if (type === 'AddNode') voters.add(nodeId)
    else voters.delete(nodeId)
  }
  if (voters.size === 0) return null
  const changed = [...voters, ...config.voters].filter(
    (id) => !voters.has(id) || !config.voters.includes(id),
  ).length
  // Majorities overlap only if at most one voter is added or removed (thesis §4.1).
  if (!joint && changed > 1) return null
  return {
    voters: sorted(voters),
    votersOutgoing: joint ? config.voters : [],
    learners: sorted(learners),
    learnersNext: sorted(learnersNext),
    autoLeave: joint && change.transition !== 'explicit',
  }
}

/** Returns C(new) for C(old,new) (thesis §4.3). */
function leaveJoint({ voters, learners, learnersNext }: ConfState): ConfState {
  return {
    voters,
    votersOutgoing: [],
    learners: sorted(new Set([...learners, ...learnersNext])),
    learnersNext: [],
    autoLeave: false,
  }
}

export function isSameConfig(a: ConfState, b: ConfState): boolean {
  return (
    a === b ||
    (isSameList(a.voters, b.voters) &&
      isSameList(a.votersOutgoing, b.votersOutgoing) &&
      isSameList(a.learners, b.learners) &&
      isSameList(a.learnersNext, b.learnersNext) &&
      a.autoLeave === b.autoLeave)
  )
}

/** Formats a configuration as `[voters][outgoing voters] + [learners][next learners]`. */
export function formatConfig({ voters, votersOutgoing, learners, learnersNext }: ConfState): string {
  return `[${voters.join(' ')}][${votersOutgoing.join(' ')}] + [${learners.join(' ')}][${learnersNext.join(' ')}]`
}

function isSameList(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((id, i) => id === b[i])
}

function sorted(ids: ReadonlySet<NodeId>): readonly NodeId[] {
  return [...ids].sort((a, b) => a - b)
}
