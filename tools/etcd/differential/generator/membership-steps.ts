/** Generates configuration changes: simple and joint, valid and invalid. */

import { command, type Step } from '../script.ts'
import { recordProposals, pickLikelyLeader, type ClusterModel } from './model.ts'
import type { Rng } from './rng.ts'
import { addNode, nonMembers } from './setup-steps.ts'

/** The script syntax for a change: add voter, add learner, remove or update. */
type Letter = 'v' | 'l' | 'r' | 'u'
type Change = readonly [Letter, number]

/** Proposes one configuration change, adding a node for it if needed. */
export function changeMembership(rng: Rng, model: ClusterModel): readonly Step[] {
  if (model.joint && rng.chance(60)) return leaveJoint(rng, model)
  const steps: Step[] = []
  // A new member may be started before the change, after it, or never.
  const addsMember = rng.chance(35)
  if (addsMember && nonMembers(model).length === 0) steps.push(...addNode(rng, model))
  const changes = rng.chance(94) ? plausibleChanges(rng, model, addsMember) : arbitraryChanges(rng)
  steps.push(propose(rng, model, changes))
  if (rng.chance(4)) steps.push(...addNode(rng, model))
  return steps
}

/** Leaves a joint configuration. */
function leaveJoint(rng: Rng, model: ClusterModel): readonly Step[] {
  model.joint = false
  const proposer = pickLikelyLeader(rng, model)
  recordProposals(model, proposer, 1)
  return [command(`propose-conf-change ${proposer}`)]
}

function propose(rng: Rng, model: ClusterModel, changes: readonly Change[]): Step {
  const proposer = pickLikelyLeader(rng, model)
  recordProposals(model, proposer, 1)
  const words = ['propose-conf-change', String(proposer)]
  const single = changes.length === 1
  // ConfChange v1 allows a single change and no transition.
  const isV1 = single ? rng.chance(35) : changes.length > 1 && rng.chance(1)
  if (isV1) words.push('v1=true')
  else if (rng.chance(5)) words.push('v1=false')
  const transition = rng.weighted<string>([
    [50, ''],
    [8, 'auto'],
    [20, 'implicit'],
    [22, 'explicit'],
    [0.3, 'sideways'],
  ])
  const hasTransition = transition !== '' && (!isV1 || rng.chance(2))
  if (hasTransition) words.push(`transition=${transition}`)
  model.joint = hasTransition && transition === 'explicit'
  for (const change of changes) recordChange(model, change)
  return command(words.join(' '), changes.map(([letter, id]) => `${letter}${id}`).join(' '))
}

/**
 * Picks changes that fit the modeled configuration. Rarely removes the last voter, which makes etcd/raft
 * panic.
 */
function plausibleChanges(rng: Rng, model: ClusterModel, addsMember: boolean): readonly Change[] {
  const count = rng.weighted<number>([
    [65, 1],
    [22, 2],
    [10, 3],
    [3, 4],
  ])
  const changes: Change[] = []
  let voters = model.voters.length
  for (let i = 0; i < count; i++) {
    const change = plausibleChange(rng, model, addsMember && i === 0)
    const removesVoter = change[0] !== 'v' && model.voters.includes(change[1])
    if (removesVoter && voters <= 1 && rng.chance(98)) continue
    if (removesVoter) voters--
    changes.push(change)
  }
  return changes.length > 0 ? changes : [['u', rng.int(1, model.nodes)]]
}

function plausibleChange(rng: Rng, model: ClusterModel, addsMember: boolean): Change {
  const candidates = nonMembers(model)
  const { voters, learners } = model
  const pickNonMember = (): number => rng.pickOr(candidates, rng.int(1, model.nodes + 1))
  if (addsMember) return [rng.chance(65) ? 'v' : 'l', pickNonMember()]
  return rng.weighted<() => Change>([
    [14, () => ['v', pickNonMember()]],
    [12, () => ['l', pickNonMember()]],
    [20, () => ['r', rng.pickOr(voters, 1)]],
    [8, () => ['r', rng.pickOr(learners, 2)]],
    [14, () => ['l', rng.pickOr(voters, 1)]],
    [18, () => ['v', rng.pickOr(learners, pickNonMember())]],
    [4, () => ['u', rng.pickOr(voters, 1)]],
    [6, () => ['r', model.leader ?? 1]],
    [4, () => ['v', rng.pickOr(voters, 1)]],
  ])()
}

/** Picks arbitrary changes, including node id 0, nonexistent nodes and duplicates. */
export function arbitraryChanges(rng: Rng): readonly Change[] {
  const letters = ['v', 'l', 'r', 'u'] as const
  return Array.from({ length: rng.int(0, 4) }, () => [
    rng.pick(letters),
    rng.chance(5) ? 0 : rng.chance(5) ? rng.int(8, 40) : rng.int(1, 7),
  ])
}

function recordChange(model: ClusterModel, [letter, id]: Change): void {
  if (letter === 'u' || id === 0) return
  model.voters = model.voters.filter((voter) => voter !== id)
  model.learners = model.learners.filter((learner) => learner !== id)
  if (letter === 'v') model.voters.push(id)
  if (letter === 'l') model.learners.push(id)
}
