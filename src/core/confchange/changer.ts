/**
 * Pure functions that compute the next configuration, either one voter at a time (thesis §4.1) or through
 * joint consensus (thesis §4.3).
 */

import { canonicalConfState, emptyConfState, isJoint, isMember } from '../conf-state.ts'
import { ConfChangeError } from '../errors.ts'
import type { ConfChange, ConfChangeSingle, ConfState, NodeId } from '../types.ts'

/** The result of a configuration change. */
export interface ConfigStep {
  readonly config: ConfState
  /** Nodes that need a new Progress: those added, or removed and re-added, by this change. */
  readonly fresh: ReadonlySet<NodeId>
}

/** Returns the configuration after `change`. Throws {@link ConfChangeError} if the change is invalid. */
export function changeConfig(config: ConfState, change: ConfChange | null): ConfigStep {
  const changes = changesOf(change)
  if (needsJoint(change)) return enterJoint(config, changes, isAutoLeave(change))
  return changes.length === 0 ? leaveJoint(config) : simple(config, changes)
}

/** Returns the single changes in a V1 or V2 change. A change that leaves a joint configuration has none. */
export function changesOf(change: ConfChange | null): readonly ConfChangeSingle[] {
  if (change === null) return []
  return change.version === 1 ? [{ type: change.type, nodeId: change.nodeId }] : change.changes
}

/**
 * Applies changes that add or remove one voter at most, so that old and new majorities overlap (thesis §4.1).
 */
export function simple(config: ConfState, changes: readonly ConfChangeSingle[]): ConfigStep {
  if (isJoint(config)) throw new ConfChangeError('already-joint', changes)
  const step = applyChanges(config, changes, config.autoLeave)
  const before = config.voters
  const after = step.config.voters
  if (countMissing(before, after) + countMissing(after, before) > 1)
    throw new ConfChangeError('more-than-one-voter', changes)
  return step
}

/**
 * Enters C(old,new). The current voters become the outgoing set, and the changes apply to the incoming set.
 */
export function enterJoint(
  config: ConfState,
  changes: readonly ConfChangeSingle[],
  autoLeave: boolean,
): ConfigStep {
  if (isJoint(config)) throw new ConfChangeError('already-joint', changes)
  // An empty outgoing set would be indistinguishable from a non-joint configuration.
  if (config.voters.length === 0) throw new ConfChangeError('no-voters-before', changes)
  return applyChanges({ ...config, votersOutgoing: config.voters }, changes, autoLeave)
}

/** Leaves C(old,new) for C(new), dropping the outgoing set and turning `learnersNext` into learners. */
export function leaveJoint(config: ConfState): ConfigStep {
  if (!isJoint(config)) throw new ConfChangeError('not-joint', null)
  const learners = [...config.learners, ...config.learnersNext]
  const next = { ...emptyConfState, voters: config.voters, learners }
  return { config: canonicalConfState(next), fresh: new Set() }
}

function needsJoint(change: ConfChange | null): boolean {
  // With several changes at once, the old and new majorities might not overlap.
  return change?.version === 2 && (change.transition !== 'auto' || change.changes.length > 1)
}

function isAutoLeave(change: ConfChange | null): boolean {
  return change?.version === 2 && change.transition !== 'explicit'
}

/** Applies `changes` to the incoming voters and the learners. The outgoing set is unchanged. */
function applyChanges(
  config: ConfState,
  changes: readonly ConfChangeSingle[],
  autoLeave: boolean,
): ConfigStep {
  const { votersOutgoing } = config
  const voters = new Set(config.voters)
  const learners = new Set(config.learners)
  const learnersNext = new Set(config.learnersNext)
  const fresh = new Set<NodeId>()
  for (const { type, nodeId: id } of changes) {
    // The application vetoes a step by setting its ID to 0.
    if (id === 0 || type === 'UpdateNode') continue
    const isLearner = learners.has(id)
    if (type !== 'RemoveNode' && !isLearner && !voters.has(id) && !votersOutgoing.includes(id)) fresh.add(id)
    for (const list of [voters, learners, learnersNext]) list.delete(id)
    if (type === 'AddNode') voters.add(id)
    // A node cannot be both voter and learner, so an outgoing voter is demoted when the joint configuration
    // ends.
    else if (type === 'AddLearnerNode') (votersOutgoing.includes(id) ? learnersNext : learners).add(id)
  }
  if (voters.size === 0) throw new ConfChangeError('no-voters-left', changes)
  const next = canonicalConfState({ voters, votersOutgoing, learners, learnersNext, autoLeave })
  for (const id of fresh) if (!isMember(next, id)) fresh.delete(id)
  return { config: next, fresh }
}

function countMissing(list: readonly NodeId[], other: readonly NodeId[]): number {
  return list.filter((id) => !other.includes(id)).length
}
