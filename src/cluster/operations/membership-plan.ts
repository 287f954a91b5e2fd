/**
 * The leader's plan for a membership change: the configuration changes that carry it out (thesis §4.2, thesis
 * §4.3).
 *
 * Only the leader plans, and the other members see only the resulting entries. A release may therefore plan
 * differently, as long as `state/membership.ts` applies those entries in the same way on every member.
 *
 * `Membership` records the ways in which a member can be taken out of the configuration:
 *
 * - Removed: its id may never be used again.
 * - Evicted: it may return with its storage, under the same id and name.
 * - Replaced: it was removed because a node with its name and an empty storage has asked to join. Until that
 *   node is added, the old id is listed as rejoining, which delays the activation of a new version,
 *   because the node may not support it (`versions/rejoins.ts`).
 * - Revoked: it was removed, and its name may never be used again either.
 */

import { encodeText } from '../../codec/bytes.ts'
import { RefusedError } from '../../common/api/errors.ts'
import { isMember, memberIds } from '../../core/conf-state.ts'
import type { ConfChangeSingle, ConfChangeV2, ConfState, NodeId } from '../../core/types.ts'
import type { MembershipChange, RequestedChange } from '../state/membership-change.ts'
import { type ChangeContext, findMember, type Membership } from '../state/membership.ts'

/**
 * A change that the leader can plan: an application's request, with members given by id, or an internal one.
 */
export type ResolvedChange =
  | RequestedChange
  /** Makes these members the voters, and all others learners. */
  | { readonly reassign: readonly NodeId[] }
  /** Takes learners out of the configuration. An evicted learner that has a name may rejoin under its id. */
  | { readonly evict: readonly NodeId[] }
  /** Adds a node that has asked to join. */
  | (Addition & { readonly name: string })
  /** Removes a member to make room for a new member with the same name. */
  | { readonly remove: NodeId; readonly isReplaced: true }

type Addition = Extract<MembershipChange, { add: NodeId }>
type Removal = Extract<ResolvedChange, { remove: NodeId }>

/** One configuration change of a plan. */
export interface PlanStep {
  readonly change: ConfChangeV2
  /** The learners that this step promotes. They must catch up before the step is proposed. */
  readonly promoted: readonly NodeId[]
}

/**
 * Returns the steps that carry out a change, or no steps if the change is already in effect.
 * @throws RefusedError if the change is not valid for the membership
 */
export function planChange(change: ResolvedChange, membership: Membership): readonly PlanStep[] {
  const steps = stepsFor(change, membership)
  const joiningName = 'name' in change ? change.name : null
  const { names, removed, evicted, revoked } = membership
  for (const { type, nodeId } of steps.flatMap((planned) => planned.change.changes)) {
    const name = joiningName ?? names.get(nodeId) ?? String(nodeId)
    if (revoked.has(name)) throw invalid(`The name ${name} has been revoked`)
    // An id must not pass to another node, because the old node may still be running with its log and votes.
    const isEvictedUnderOtherName = evicted.has(nodeId) && evicted.get(nodeId) !== joiningName
    if (type !== 'RemoveNode' && (removed.has(nodeId) || isEvictedUnderOtherName))
      throw invalid(`Node ${nodeId} was removed, and its id cannot be reused`)
  }
  return steps
}

/** Returns the voters once all `steps` have taken effect. */
export function votersAfter({ voters: before }: ConfState, steps: readonly PlanStep[]): ReadonlySet<NodeId> {
  const voters = new Set(before)
  for (const { type, nodeId } of steps.flatMap(({ change }) => change.changes)) {
    if (type === 'AddNode') voters.add(nodeId)
    else if (type !== 'UpdateNode') voters.delete(nodeId)
  }
  return voters
}

/** Extends the steps of a removal or a revocation by the promotion of `id`, a learner that has caught up. */
export function withPromotion(
  removal: ResolvedChange,
  steps: readonly PlanStep[],
  id: NodeId,
): readonly PlanStep[] {
  const added = singleChanges('AddNode', [id])
  // A revocation gets the promotion as a separate step. A single entry with both changes would enter a joint
  // configuration, and leaving that configuration may need the vote of the revoked voter, which is
  // disconnected at once.
  if ('revoke' in removal) return [step(added), ...steps]
  return steps.map((planned) => ({
    ...planned,
    change: { ...planned.change, changes: [...added, ...planned.change.changes] },
  }))
}

function stepsFor(change: ResolvedChange, membership: Membership): readonly PlanStep[] {
  const { confState } = membership
  if ('add' in change) return stepsToAdd(change, membership)
  if ('promote' in change) return confState.voters.includes(change.promote) ? [] : [promotion(change.promote)]
  if ('update' in change) return stepsToUpdate(change.update, change.address, membership)
  if ('revoke' in change) return stepsToRevoke(change.revoke, membership)
  if ('replace' in change) return stepsToSetMembers(change, membership)
  if ('voterCount' in change)
    return change.voterCount === membership.voterCount ? [] : [step(noChange(membership), change)]
  if ('reassign' in change) {
    const learners = without(memberIds(confState), change.reassign)
    return stepsToSetMembers({ replace: { voters: change.reassign, learners } }, membership)
  }
  if ('evict' in change) {
    const evicted = change.evict.filter((id) => confState.learners.includes(id))
    return evicted.length === 0 ? [] : [step(singleChanges('RemoveNode', evicted), { evicted })]
  }
  return stepsToRemove(change, membership)
}

function stepsToAdd(
  change: Addition & { readonly name?: string },
  membership: Membership,
): readonly PlanStep[] {
  const { add: id, as = 'voter', address, name } = change
  const { confState } = membership
  const namesake = findMember(membership, name ?? String(id))
  if (namesake !== undefined && namesake.id !== id)
    throw new RefusedError('membership-changed', `Node ${namesake.id} already has the name ${namesake.name}`)

  if (!isMember(confState, id)) {
    const context = {
      ...(address !== undefined && { addresses: { [id]: address } }),
      ...(name !== undefined && { names: { [id]: name } }),
    }
    return [step(singleChanges('AddLearnerNode', [id]), context), ...(as === 'voter' ? [promotion(id)] : [])]
  }

  if (name !== undefined && namesake === undefined) throw invalid(`Another member has the id ${id}`)
  const who = `Node ${membership.names.get(id) ?? id}`
  if (address !== undefined && address !== membership.addresses.get(id))
    throw invalid(`${who} is already a member with another address; use { update, address } to change it`)

  if (!confState.voters.includes(id)) return as === 'voter' ? [promotion(id)] : []
  // A late retry of the request that added this node must not demote it.
  if (as === 'learner') throw invalid(`${who} is already a voter and cannot be added as a learner`)
  return []
}

function stepsToUpdate(
  id: NodeId,
  address: string,
  { confState, addresses }: Membership,
): readonly PlanStep[] {
  if (!isMember(confState, id)) throw invalid(`Node ${id} is not a member`)
  return addresses.get(id) === address
    ? []
    : [step(singleChanges('UpdateNode', [id]), { addresses: { [id]: address } })]
}

function stepsToRemove(change: Removal, { confState, evicted, rejoining }: Membership): readonly PlanStep[] {
  const id = change.remove
  const removal = singleChanges('RemoveNode', [id])
  const isRemovable = isMember(confState, id) || evicted.has(id)
  if ('isReplaced' in change) return isRemovable ? [step(removal, { replaced: id })] : []
  // A rejoining id has been removed already. An operator removes it again to end the wait for the new node.
  return isRemovable || rejoining.has(id) ? [step(removal)] : []
}

/** One entry both removes and revokes, so the node cannot rejoin in between. */
function stepsToRevoke(name: string, membership: Membership): readonly PlanStep[] {
  if (membership.revoked.has(name)) return []
  const member = findMember(membership, name)
  const changes = member === undefined ? noChange(membership) : singleChanges('RemoveNode', [member.id])
  return [step(changes, { revoked: [name] })]
}

/** Plans `{ replace }`, which lists all voters and learners. New voters are added as learners first. */
function stepsToSetMembers(
  { replace: { voters, learners = [] }, addresses = {} }: Extract<MembershipChange, { replace: object }>,
  { confState, addresses: known }: Membership,
): readonly PlanStep[] {
  const members = memberIds(confState)
  const newVoters = without(voters, members)
  const promoted = without(voters, confState.voters)
  const leaving = without(members, [...voters, ...learners])
  const readdressed = without(members, leaving).filter(
    (id) => (addresses[id] ?? known.get(id)) !== known.get(id),
  )
  const changes = [
    ...singleChanges('AddNode', promoted),
    ...singleChanges('AddLearnerNode', without(learners, confState.learners)),
    ...singleChanges('RemoveNode', leaving),
    ...singleChanges('UpdateNode', readdressed),
  ]
  const context = Object.keys(addresses).length === 0 ? {} : { addresses }
  const steps = newVoters.length === 0 ? [] : [step(singleChanges('AddLearnerNode', newVoters), context)]
  return changes.length === 0 ? steps : [...steps, { ...step(changes, context), promoted }]
}

/**
 * Returns a change that has no effect, for an entry that only carries a {@link ChangeContext}. The change
 * updates a voter, because an entry without changes would mean leaving a joint configuration.
 */
function noChange({ confState }: Membership): readonly ConfChangeSingle[] {
  return singleChanges('UpdateNode', confState.voters.slice(0, 1))
}

function promotion(id: NodeId): PlanStep {
  return { ...step(singleChanges('AddNode', [id])), promoted: [id] }
}

/** Returns a step. `fields` holds what Raft's configuration lacks, such as addresses and names. */
function step(changes: readonly ConfChangeSingle[], fields: ChangeContext = {}): PlanStep {
  const context = Object.keys(fields).length === 0 ? null : encodeText(JSON.stringify(fields))
  return { change: { version: 2, transition: 'auto', changes, context }, promoted: [] }
}

function singleChanges(type: ConfChangeSingle['type'], ids: readonly NodeId[]): readonly ConfChangeSingle[] {
  return ids.map((nodeId) => ({ type, nodeId }))
}

function invalid(problem: string): RefusedError {
  return new RefusedError('invalid-conf-change', problem)
}

function without(ids: readonly NodeId[], excluded: readonly NodeId[]): readonly NodeId[] {
  return ids.filter((id) => !excluded.includes(id))
}
