/** The replicated membership, and the planning of changes to it (§6, thesis §4.2, thesis §4.3). */

import { decodeText, encodeText } from '../../codec/bytes.ts'
import { RefusedError } from '../../common/errors.ts'
import { emptyConfState, isMember, memberIds } from '../../core/conf-state.ts'
import { changeConfig, changesOf } from '../../core/confchange/changer.ts'
import type {
  ConfChangeEntry,
  ConfChangeSingle,
  ConfChangeV2,
  ConfState,
  LogIndex,
  NodeId,
} from '../../core/types.ts'
import { isNodeId, isObject, validateConfState } from '../../core/validate.ts'
import {
  type Addresses,
  defaultVoterCount,
  type InitialMember,
  isAddresses,
  isMemberName,
  isVoterCount,
  type Member,
} from '../api/members.ts'

/** The argument of {@link RaftNode.changeMembership}. An existing member is given by its name or its id. */
export type MembershipChange<Reference = NodeId | string> =
  /**
   * Adds a node that was started with an `id`, by default as a voter. A voter joins as a learner and is
   * promoted once it has caught up (thesis §4.2.1). A node that was started with a `name` adds itself.
   */
  | {
      readonly add: NodeId
      readonly as?: 'voter' | 'learner' | undefined
      /** The member's transport address. */
      readonly address?: string | undefined
    }
  /**
   * Promotes a learner to a voter once it has caught up, unless it is leaving. The autopilot allows no more
   * voters than `voterCount`.
   */
  | { readonly promote: Reference }
  /**
   * Sets the number of voters that the autopilot keeps. The autopilot then promotes or demotes members in
   * the background.
   */
  | { readonly voterCount: number }
  /** Changes the address of a member, and nothing else. */
  | { readonly update: Reference; readonly address: string }
  /** Removes a member. Its id can never be added again. */
  | { readonly remove: Reference }
  /**
   * Replaces the configuration through joint consensus (thesis §4.3). A member that is in neither list is
   * removed for good.
   */
  | {
      readonly replace: {
        readonly voters: readonly NodeId[]
        readonly learners?: readonly NodeId[] | undefined
      }
      readonly addresses?: Readonly<Record<number, string>> | undefined
    }

/** A change that a member can request from the leader. `revoke` comes only from {@link RaftNode.revoke}. */
export type RequestedChange = MembershipChange<NodeId> | { readonly revoke: string }

/** A change that the leader can plan: members are given by id, and a joining node has a name. */
export type ResolvedChange =
  | RequestedChange
  /** Makes these members the voters, and all others learners. */
  | { readonly reassign: readonly NodeId[] }
  /** Takes learners out of the configuration. An evicted learner that has a name may rejoin under its id. */
  | { readonly evict: readonly NodeId[] }
  | (Addition & { readonly name: string })
  /** Removes a member to make room for a new member with the same name. */
  | { readonly remove: NodeId; readonly isReplaced: true }

type Addition = Extract<MembershipChange, { add: NodeId }>

/** The context of a configuration change, in JSON. */
interface ChangeContext {
  readonly addresses?: Addresses
  /** Maps node ids to names. The type is shared with `addresses` only because the shape is the same. */
  readonly names?: Addresses
  readonly evicted?: readonly NodeId[]
  /** The member that the change removes to make room for a new member with the same name. */
  readonly replaced?: NodeId
  readonly voterCount?: number
  readonly revoked?: readonly string[]
}

/** Beyond this number, the oldest evicted member is removed for good. Every node must use the same value. */
const maxEvicted = 1000
/** Beyond this number, the oldest incomplete rejoin is forgotten. Every node must use the same value. */
const maxRejoining = 1000

/** The membership as of an applied index. It is immutable. */
export interface Membership {
  readonly confState: ConfState
  /** The index of the last requested change. Leaving a joint configuration automatically does not count. */
  readonly confIndex: LogIndex
  /** The declared number of voters. */
  readonly voterCount: number
  /** The highest number of voters in any earlier configuration. */
  readonly mostVoters?: number
  /** The names of the voters that have lost their storage, until a member with that name votes again. */
  readonly vacancies: ReadonlySet<string>
  /**
   * The members that were removed to make room for a new member with the same name, until the new member is
   * added. Maps the old id to the name, oldest first.
   */
  readonly rejoining: ReadonlyMap<NodeId, string>
  /** The addresses of the members, including evicted members. */
  readonly addresses: ReadonlyMap<NodeId, string>
  readonly names: ReadonlyMap<NodeId, string>
  /**
   * The storage ids of the members that were admitted after the cluster was bootstrapped, in order of
   * admission. Evicted members are included.
   */
  readonly storageIds: ReadonlyMap<NodeId, number>
  /** The names of the former members that may rejoin under their id, oldest first. */
  readonly evicted: ReadonlyMap<NodeId, string>
  /**
   * The former members that are not in `evicted`. Absence from `confState` does not show that a node was
   * removed, since the node may have been added after this index.
   */
  readonly removed: ReadonlySet<NodeId>
  /** The names that may never connect or be added again. */
  readonly revoked: ReadonlySet<string>
}

export const emptyMembership: Membership = {
  confState: emptyConfState,
  confIndex: 0,
  voterCount: defaultVoterCount,
  vacancies: new Set(),
  rejoining: new Map(),
  addresses: new Map(),
  names: new Map(),
  storageIds: new Map(),
  evicted: new Map(),
  removed: new Set(),
  revoked: new Set(),
}

/** Returns the membership at index 1. */
export function initialMembership(
  voters: readonly InitialMember[],
  voterCount: number = defaultVoterCount,
): Membership {
  return {
    ...emptyMembership,
    voterCount,
    confState: { ...emptyConfState, voters: voters.map(({ id }) => id) },
    confIndex: 1,
    addresses: new Map(voters.flatMap(({ id, address }) => (address === null ? [] : [[id, address]]))),
    names: new Map(voters.flatMap(({ id, name }) => (name === undefined ? [] : [[id, name]]))),
  }
}

/** Returns the members in order of id. */
export function membersOf(membership: Membership): readonly Member[] {
  const { confState, addresses, names } = membership
  return memberIds(confState).map((id) => ({
    id,
    name: names.get(id) ?? String(id),
    address: addresses.get(id) ?? null,
    role: confState.learners.includes(id) ? 'learner' : 'voter',
  }))
}

export function findMember(membership: Membership, name: string): Member | undefined {
  return membersOf(membership).find((member) => member.name === name)
}

export function encodeMembership(membership: Membership): string {
  return JSON.stringify(membership, (_, value: unknown) =>
    value instanceof Map || value instanceof Set ? [...value] : value,
  )
}

export function decodeMembership(json: string): Membership {
  const parsed = JSON.parse(json) as Membership
  const { vacancies, rejoining, addresses, names, storageIds, evicted, removed, revoked } = parsed
  return {
    ...parsed,
    vacancies: new Set(vacancies),
    rejoining: new Map(rejoining),
    addresses: new Map(addresses),
    names: new Map(names),
    storageIds: new Map(storageIds),
    evicted: new Map(evicted),
    removed: new Set(removed),
    revoked: new Set(revoked),
  }
}

/**
 * Returns the membership after a committed configuration change.
 * @throws ConfChangeError if the change is invalid in the current configuration
 */
export function applyConfChange(before: Membership, { index, change }: ConfChangeEntry): Membership {
  const confState = changeConfig(before.confState, change).config
  const ofMember = ([id]: readonly [NodeId, unknown]): boolean => isMember(confState, id)
  const context = decodeContext(change?.context ?? null)
  const { addresses = {}, names = {}, revoked = [], voterCount = before.voterCount } = context
  const changes = changesOf(change)
  const evicted = evictedAfter(before, changes, context)
  const isKept = (id: NodeId): boolean => isMember(confState, id) || evicted.has(id)
  const former = [...before.removed, ...before.evicted.keys(), ...memberIds(before.confState)]
  return {
    confState,
    confIndex: change === null ? before.confIndex : index,
    voterCount,
    mostVoters: Math.max(before.mostVoters ?? 0, before.confState.voters.length),
    vacancies: vacanciesAfter(before, changes, context),
    rejoining: rejoiningAfter(before, changes, context),
    addresses: new Map([...before.addresses, ...addressEntries(addresses)].filter(([id]) => isKept(id))),
    names: new Map([...before.names, ...addressEntries(names)].filter(ofMember)),
    storageIds: new Map([...before.storageIds].filter(([id]) => isKept(id))),
    evicted,
    removed: new Set(former.filter((id) => !isKept(id))),
    revoked: new Set([...before.revoked, ...revoked]),
  }
}

/** Returns the names that a configuration change revokes. */
export function revokedBy({ change }: ConfChangeEntry): readonly string[] {
  return decodeContext(change?.context ?? null).revoked ?? []
}

/**
 * A vacancy ends when a member with that name is promoted, or is taken out for any reason other than another
 * replacement.
 */
function vacanciesAfter(
  { confState, names, vacancies: before }: Membership,
  changes: readonly ConfChangeSingle[],
  { replaced }: ChangeContext,
): Membership['vacancies'] {
  const vacancies = new Set(before)
  for (const { type, nodeId } of changes) {
    const name = names.get(nodeId)
    if (name === undefined || type === 'UpdateNode') continue
    if (nodeId !== replaced) vacancies.delete(name)
    else if (confState.voters.includes(nodeId)) vacancies.add(name)
  }
  return vacancies
}

/** A rejoin ends when the name is added or revoked, or when an operator removes the member. */
function rejoiningAfter(
  before: Membership,
  changes: readonly ConfChangeSingle[],
  context: ChangeContext,
): Membership['rejoining'] {
  const replaced = [...before.names].filter(([id]) => id === context.replaced)
  return new Map([...unaffected(before.rejoining, changes, context), ...replaced].slice(-maxRejoining))
}

/**
 * An eviction ends when the id is added or removed, or when another node takes the name, or the name is
 * revoked.
 */
function evictedAfter(
  before: Membership,
  changes: readonly ConfChangeSingle[],
  context: ChangeContext,
): Membership['evicted'] {
  const evicted = [...before.names].filter(([id]) => context.evicted?.includes(id) === true)
  return new Map([...unaffected(before.evicted, changes, context), ...evicted].slice(-maxEvicted))
}

/** Returns the entries of `former`, except the members whose id or name the change mentions. */
function unaffected(
  former: ReadonlyMap<NodeId, string>,
  changes: readonly ConfChangeSingle[],
  { names = {}, revoked = [] }: ChangeContext,
): readonly (readonly [NodeId, string])[] {
  const taken = new Set([...Object.values(names), ...revoked])
  return [...former].filter(
    ([other, name]) => !changes.some(({ nodeId }) => nodeId === other) && !taken.has(name),
  )
}

/** Returns the membership after a committed admission. Only the first admission of a member counts. */
export function applyAdmission(before: Membership, node: NodeId, storageId: number): Membership {
  if (!isMember(before.confState, node) || before.storageIds.has(node)) return before
  return { ...before, storageIds: new Map(before.storageIds).set(node, storageId) }
}

/**
 * Returns an empty context for bytes that are not a valid {@link ChangeContext}, because a change that was
 * proposed through a RawNode may use the context for something else.
 */
function decodeContext(context: Uint8Array | null): ChangeContext {
  if (context === null) return {}
  try {
    const fields = JSON.parse(decodeText(context)) as ChangeContext
    const { addresses = {}, names = {}, evicted = [], revoked = [], voterCount = 1 } = fields
    const isValid =
      isAddresses(addresses) && isAddresses(names) && evicted.every(isNodeId) && revoked.every(isMemberName)
    return isValid && isVoterCount(voterCount) ? fields : {}
  } catch {
    return {}
  }
}

const changeProperties = {
  add: ['add', 'as', 'address'],
  promote: ['promote'],
  update: ['update', 'address'],
  remove: ['remove'],
  replace: ['replace', 'addresses'],
  voterCount: ['voterCount'],
}

/** Returns the problem with a {@link MembershipChange}, or `null` if it is valid. */
export function validateChange(value: unknown): string | null {
  if (!isObject(value)) return 'it is not an object'
  const [kind, allowed] = Object.entries(changeProperties).find(([name]) => name in value) ?? []
  if (kind === undefined) return 'it has none of add, promote, update, remove, replace and voterCount'
  const unknown = Object.keys(value).find((name) => allowed?.includes(name) !== true)
  if (unknown !== undefined) return `\`${unknown}\` is not allowed with \`${kind}\``

  const {
    as = 'voter',
    address = kind === 'update' ? undefined : '',
    addresses = {},
    [kind]: target,
  } = value as Record<string, unknown>
  if (as !== 'voter' && as !== 'learner') return '`as` is neither "voter" nor "learner"'
  if (typeof address !== 'string') return '`address` is not a string'
  if (!isAddresses(addresses)) return '`addresses` does not map node ids to strings'

  if (kind === 'add') {
    return isNodeId(target)
      ? null
      : '`add` is not a node id (a named node adds itself when it starts with `join`)'
  }
  if (kind === 'voterCount') return isVoterCount(target) ? null : '`voterCount` is not a positive integer'
  if (kind !== 'replace')
    return isNodeId(target) || isMemberName(target) ? null : `\`${kind}\` is neither a name nor a node id`

  if (!isObject(target)) return '`replace` is not an object'
  const { voters, learners = [], ...others } = target as Record<string, unknown>
  const [other] = Object.keys(others)
  if (other !== undefined) return `\`replace.${other}\` is unknown`
  return validateConfState({ ...emptyConfState, voters, learners })
}

/** Returns whether a value from a peer is a valid {@link RequestedChange}. */
export function isRequestedChange(value: unknown): boolean {
  if (isObject(value) && 'revoke' in value)
    return Object.keys(value).length === 1 && isMemberName(value['revoke'])
  return validateChange(value) === null && !hasName(value as MembershipChange)
}

/**
 * Returns the id of a member that is given by name or id.
 * @throws RefusedError if no member has the name
 */
export function resolveMember(
  membership: Membership,
  reference: NodeId | string,
  reason: 'invalid-conf-change' | 'not-a-voter',
): NodeId {
  const id = typeof reference === 'string' ? findMember(membership, reference)?.id : reference
  if (id === undefined) throw new RefusedError(reason, `No member is named ${JSON.stringify(reference)}`)
  return id
}

/** Returns whether a change gives a member by name. */
export function hasName(change: MembershipChange): boolean {
  const { promote, update, remove } = change as Readonly<Record<string, unknown>>
  return typeof (promote ?? update ?? remove) === 'string'
}

/** Replaces the names in a change with ids. */
export function resolveChange(change: MembershipChange, membership: Membership): MembershipChange<NodeId> {
  const resolve = (reference: NodeId | string): NodeId =>
    resolveMember(membership, reference, 'invalid-conf-change')
  if ('promote' in change) return { promote: resolve(change.promote) }
  if ('update' in change) return { ...change, update: resolve(change.update) }
  if (!('remove' in change)) return change
  // Removing an evicted member keeps that member from rejoining. Removing a rejoining member ends the wait
  // for its new id.
  const former = [...membership.evicted, ...membership.rejoining].find(([, name]) => name === change.remove)
  return { remove: former?.[0] ?? resolve(change.remove) }
}

/** Returns the addresses that a change sets. */
export function addressesOf(change: ResolvedChange): readonly (readonly [NodeId, string])[] {
  if ('replace' in change) return addressEntries(change.addresses ?? {})
  if ('update' in change) return [[change.update, change.address]]
  return 'add' in change && change.address !== undefined ? [[change.add, change.address]] : []
}

function addressEntries(addresses: Addresses): readonly (readonly [NodeId, string])[] {
  return Object.entries(addresses).map(([id, address]) => [Number(id), address])
}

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
  const name = 'name' in change ? change.name : null
  for (const { type, nodeId } of steps.flatMap((planned) => planned.change.changes)) {
    // A removed id may never return. An evicted id may return only under the name that it had.
    const isBarred = membership.removed.has(nodeId) || (membership.evicted.get(nodeId) ?? name) !== name
    const memberName = name ?? membership.names.get(nodeId) ?? String(nodeId)
    if (membership.revoked.has(memberName))
      throw new RefusedError('invalid-conf-change', `The name ${memberName} has been revoked`)
    // The old node may still be running with its old log and votes.
    if (type !== 'RemoveNode' && isBarred)
      throw new RefusedError('invalid-conf-change', `Node ${nodeId} was removed, and its id cannot be reused`)
  }
  return steps
}

/** Adds the promotion of a learner that has already caught up to the steps of a removal or a revocation. */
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
  if ('replace' in change) return stepsToReplace(change, membership)
  if ('voterCount' in change)
    return change.voterCount === membership.voterCount ? [] : [step(noChange(membership), change)]
  if ('reassign' in change) {
    const learners = without(memberIds(confState), change.reassign)
    return stepsToReplace({ replace: { voters: change.reassign, learners } }, membership)
  }
  if ('evict' in change) {
    const evicted = change.evict.filter((id) => confState.learners.includes(id))
    return evicted.length === 0 ? [] : [step(singleChanges('RemoveNode', evicted), { evicted })]
  }
  const isKnown = isMember(confState, change.remove) || membership.evicted.has(change.remove)
  // A repeated request to join must not end the rejoin that the first request began.
  const endsRejoin = membership.rejoining.has(change.remove) && !('isReplaced' in change)
  if (!isKnown && !endsRejoin) return []
  const removal = singleChanges('RemoveNode', [change.remove])
  return ['isReplaced' in change ? step(removal, { replaced: change.remove }) : step(removal)]
}

function stepsToAdd(
  change: Addition & { readonly name?: string },
  membership: Membership,
): readonly PlanStep[] {
  const { add: id, as = 'voter', address, name } = change
  const { confState } = membership
  const refusal = (problem: string): RefusedError => new RefusedError('invalid-conf-change', problem)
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

  if (name !== undefined && namesake === undefined) throw refusal(`Another member has the id ${id}`)
  if (address !== undefined && address !== membership.addresses.get(id)) {
    throw refusal(
      `Node ${membership.names.get(id) ?? id} is already a member with another address; use { update, address } to change it`,
    )
  }

  if (!confState.voters.includes(id)) return as === 'voter' ? [promotion(id)] : []
  // A late retry of the request that added this node must not demote it.
  if (as === 'learner') {
    throw refusal(
      `Node ${membership.names.get(id) ?? id} is already a voter and cannot be added as a learner`,
    )
  }
  return []
}

function stepsToUpdate(
  id: NodeId,
  address: string,
  { confState, addresses }: Membership,
): readonly PlanStep[] {
  if (!isMember(confState, id)) throw new RefusedError('invalid-conf-change', `Node ${id} is not a member`)
  return addresses.get(id) === address
    ? []
    : [step(singleChanges('UpdateNode', [id]), { addresses: { [id]: address } })]
}

/** One entry both removes and revokes, so the node cannot rejoin in between. */
function stepsToRevoke(name: string, membership: Membership): readonly PlanStep[] {
  if (membership.revoked.has(name)) return []
  const member = findMember(membership, name)
  const changes = member === undefined ? noChange(membership) : singleChanges('RemoveNode', [member.id])
  return [step(changes, { revoked: [name] })]
}

function stepsToReplace(
  { replace: { voters, learners = [] }, addresses = {} }: Extract<MembershipChange, { replace: object }>,
  { confState, addresses: known }: Membership,
): readonly PlanStep[] {
  const members = memberIds(confState)
  const joining = without(voters, members)
  const promoted = without(voters, confState.voters)
  const leaving = without(members, [...voters, ...learners])
  const moved = without(members, leaving).filter((id) => (addresses[id] ?? known.get(id)) !== known.get(id))
  const changes = [
    ...singleChanges('AddNode', promoted),
    ...singleChanges('AddLearnerNode', without(learners, confState.learners)),
    ...singleChanges('RemoveNode', leaving),
    ...singleChanges('UpdateNode', moved),
  ]
  const context = Object.keys(addresses).length === 0 ? {} : { addresses }
  const steps = joining.length === 0 ? [] : [step(singleChanges('AddLearnerNode', joining), context)]
  return changes.length === 0 ? steps : [...steps, step(changes, context, promoted)]
}

/**
 * Returns a change that has no effect, for an entry that only carries a context. The change updates a voter,
 * because an entry without changes would mean leaving a joint configuration.
 */
function noChange({ confState }: Membership): readonly ConfChangeSingle[] {
  return singleChanges('UpdateNode', confState.voters.slice(0, 1))
}

function promotion(id: NodeId): PlanStep {
  return step(singleChanges('AddNode', [id]), {}, [id])
}

function step(
  changes: readonly ConfChangeSingle[],
  fields: ChangeContext = {},
  promoted: readonly NodeId[] = [],
): PlanStep {
  const context = Object.keys(fields).length === 0 ? null : encodeText(JSON.stringify(fields))
  return { change: { version: 2, transition: 'auto', changes, context }, promoted }
}

/** Returns one change of the given type for each id. */
function singleChanges(type: ConfChangeSingle['type'], ids: readonly NodeId[]): readonly ConfChangeSingle[] {
  return ids.map((nodeId) => ({ type, nodeId }))
}

function without(ids: readonly NodeId[], excluded: readonly NodeId[]): readonly NodeId[] {
  return ids.filter((id) => !excluded.includes(id))
}
