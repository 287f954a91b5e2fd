/**
 * From one configuration to the next: one voter at a time (thesis §4.1) or through a joint configuration (thesis §4.3).
 * Pure: what is handed in stays as it is, and an impossible change throws.
 */

import { ConfChangeError } from '../errors.ts'
import type { ConfChange, ConfChangeSingle, ConfState, NodeId } from '../types.ts'
import { canonicalConfState, emptyConfState, isJoint, isMember } from '../conf-state.ts'

/** The next configuration, and whose progress starts from nothing in it. */
export interface ConfigStep {
  readonly config: ConfState
  /** Nodes that came in anew, or that left and came back by one and the same change. */
  readonly fresh: ReadonlySet<NodeId>
}

/** Changes the configuration as the log entry says. Throws {@link ConfChangeError} where that is impossible. */
export function changeConfig(config: ConfState, change: ConfChange | null): ConfigStep {
  const changes = changesOf(change)
  if (needsJoint(change)) return enterJoint(config, changes, leavesByItself(change))
  return changes.length === 0 ? leaveJoint(config) : simple(config, changes)
}

/** The steps of either form of change; none means to leave the joint configuration. */
export function changesOf(change: ConfChange | null): readonly ConfChangeSingle[] {
  if (change === null) return []
  return change.version === 1 ? [{ type: change.type, nodeId: change.nodeId }] : change.changes
}

/** Applies changes that add or remove one voter at most, so that old and new majorities overlap (thesis §4.1). */
export function simple(config: ConfState, changes: readonly ConfChangeSingle[]): ConfigStep {
  if (isJoint(config)) throw new ConfChangeError('simple-in-joint', changes)
  const step = amend(config, changes, config.autoLeave)
  const before = config.voters
  const after = step.config.voters
  if (lacking(before, after) + lacking(after, before) > 1)
    throw new ConfChangeError('more-than-one-voter', changes)
  return step
}

/** Enters C(old,new): the voters of today become the outgoing half, the changes are made to the incoming one. */
export function enterJoint(
  config: ConfState,
  changes: readonly ConfChangeSingle[],
  autoLeave: boolean,
): ConfigStep {
  if (isJoint(config)) throw new ConfChangeError('already-joint', changes)
  // A group that never had a voter cannot agree on anything, hence neither on this.
  if (config.voters.length === 0) throw new ConfChangeError('no-voters-before', changes)
  return amend({ ...config, votersOutgoing: config.voters }, changes, autoLeave)
}

/** Leaves C(old,new) for C(new): outgoing voters go, or become the learners that they were to be. */
export function leaveJoint(config: ConfState): ConfigStep {
  if (!isJoint(config)) throw new ConfChangeError('not-joint', null)
  const learners = [...config.learners, ...config.learnersNext]
  const next = { ...emptyConfState, voters: config.voters, learners }
  return { config: canonicalConfState(next), fresh: new Set() }
}

function needsJoint(change: ConfChange | null): boolean {
  // Several changes at once may leave majorities without a common voter: only a joint configuration bridges that.
  return change?.version === 2 && (change.transition !== 'auto' || change.changes.length > 1)
}

function leavesByItself(change: ConfChange | null): boolean {
  return change?.version === 2 && change.transition !== 'explicit'
}

/** The configuration with the changes made to its voters and learners; the outgoing half stays as it is. */
function amend(config: ConfState, changes: readonly ConfChangeSingle[], autoLeave: boolean): ConfigStep {
  const { votersOutgoing } = config
  const voters = new Set(config.voters)
  const learners = new Set(config.learners)
  const learnersNext = new Set(config.learnersNext)
  const fresh = new Set<NodeId>()
  for (const { type, nodeId: id } of changes) {
    // 0 is a step that the application has vetoed.
    if (id === 0 || type === 'UpdateNode') continue
    const isLearner = learners.has(id)
    if (type !== 'RemoveNode' && !isLearner && !voters.has(id) && !votersOutgoing.includes(id)) fresh.add(id)
    for (const list of [voters, learners, learnersNext]) list.delete(id)
    if (type === 'AddNode') voters.add(id)
    // It still votes in the outgoing half, and nobody may be voter and learner at once: it waits for the joint to end.
    else if (type === 'AddLearnerNode') (votersOutgoing.includes(id) ? learnersNext : learners).add(id)
  }
  if (voters.size === 0) throw new ConfChangeError('no-voters-left', changes)
  const next = canonicalConfState({ voters, votersOutgoing, learners, learnersNext, autoLeave })
  for (const id of fresh) if (!isMember(next, id)) fresh.delete(id)
  return { config: next, fresh }
}

function lacking(list: readonly NodeId[], other: readonly NodeId[]): number {
  return list.filter((id) => !other.includes(id)).length
}
