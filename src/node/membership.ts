/** The replicated membership, and the planning of changes to it (§6, thesis §4.2, thesis §4.3). */

import { decodeText, encodeText } from '../codec/bytes.ts'
import { emptyConfState, isMember, memberIds } from '../core/conf-state.ts'
import { changeConfig } from '../core/confchange/changer.ts'
import type {
  ConfChangeEntry,
  ConfChangeSingle,
  ConfChangeV2,
  ConfState,
  LogIndex,
  NodeId,
} from '../core/types.ts'
import { isNodeId, isObject, validateConfState } from '../core/validate.ts'
import { RefusedError } from './errors.ts'

/** The argument of {@link RaftNode.changeMembership}. */
export type MembershipChange =
  /** Adds a member, by default as a voter. A voter joins as a learner and is promoted once it has caught up (thesis §4.2.1). */
  | {
      readonly add: NodeId
      readonly as?: 'voter' | 'learner' | undefined
      /** The member's transport address. For an existing member, this updates the address. */
      readonly address?: string | undefined
    }
  /** Promotes a learner to a voter once it has caught up. */
  | { readonly promote: NodeId }
  /** Removes a member. Its id can never be added again. */
  | { readonly remove: NodeId }
  /** Replaces the configuration through joint consensus (thesis §4.3). */
  | {
      readonly replace: {
        readonly voters: readonly NodeId[]
        readonly learners?: readonly NodeId[] | undefined
      }
      readonly addresses?: Readonly<Record<number, string>> | undefined
    }

type Addresses = Readonly<Record<number, string>>

/** The membership as of an applied index. It is immutable. */
export interface Membership {
  readonly confState: ConfState
  /** The index of the last requested change. Leaving a joint configuration automatically does not count. */
  readonly confIndex: LogIndex
  readonly addresses: ReadonlyMap<NodeId, string>
  /** The storage ids of the members that were admitted after the cluster was founded. */
  readonly storageIds: ReadonlyMap<NodeId, number>
  /** All former members. Absence from `confState` is not enough, since a node may have been added after this index. */
  readonly removed: ReadonlySet<NodeId>
}

export const emptyMembership: Membership = {
  confState: emptyConfState,
  confIndex: 0,
  addresses: new Map(),
  storageIds: new Map(),
  removed: new Set(),
}

/** A founder, as configured by the `bootstrap` option. */
export interface InitialVoter {
  readonly id: NodeId
  readonly address: string | null
}

/** Returns the membership at index 1. */
export function initialMembership(voters: readonly InitialVoter[]): Membership {
  return {
    ...emptyMembership,
    confState: { ...emptyConfState, voters: voters.map(({ id }) => id) },
    confIndex: 1,
    addresses: new Map(voters.flatMap(({ id, address }) => (address === null ? [] : [[id, address]]))),
  }
}

/**
 * Returns the membership after a committed configuration change.
 * @throws ConfChangeError if the change is invalid in the current configuration
 */
export function applyConfChange(before: Membership, { index, change }: ConfChangeEntry): Membership {
  const confState = changeConfig(before.confState, change).config
  const ofMember = ([id]: readonly [NodeId, unknown]): boolean => isMember(confState, id)
  const former = [...before.removed, ...memberIds(before.confState)]
  return {
    confState,
    confIndex: change === null ? before.confIndex : index,
    addresses: new Map([...before.addresses, ...decodeAddresses(change?.context ?? null)].filter(ofMember)),
    storageIds: new Map([...before.storageIds].filter(ofMember)),
    removed: new Set(former.filter((id) => !isMember(confState, id))),
  }
}

/** Returns the membership after a committed admission. Only the first admission of a member counts. */
export function applyAdmission(before: Membership, node: NodeId, storageId: number): Membership {
  if (!isMember(before.confState, node) || before.storageIds.has(node)) return before
  return { ...before, storageIds: new Map(before.storageIds).set(node, storageId) }
}

/** Returns the addresses in the context of a change. Another implementation may use the context for something else. */
function decodeAddresses(context: Uint8Array | null): readonly (readonly [NodeId, string])[] {
  if (context === null) return []
  try {
    const addresses: unknown = JSON.parse(decodeText(context))
    return isAddresses(addresses) ? addressEntries(addresses) : []
  } catch {
    return []
  }
}

/** Returns whether `value` is a plain object that maps node ids to strings. */
export function isAddresses(value: unknown): value is Addresses {
  return (
    isObject(value) &&
    !(Symbol.iterator in value) &&
    Object.entries(value).every(([id, address]) => isNodeId(Number(id)) && typeof address === 'string')
  )
}

const changeProperties = {
  add: ['add', 'as', 'address'],
  promote: ['promote'],
  remove: ['remove'],
  replace: ['replace', 'addresses'],
}

/** Returns the problem with a {@link MembershipChange}, or `null` if it is valid. */
export function validateChange(value: unknown): string | null {
  if (!isObject(value)) return 'it is not an object'
  const [kind, allowed] = Object.entries(changeProperties).find(([name]) => name in value) ?? []
  if (kind === undefined) return 'it has none of add, promote, remove and replace'
  const unknown = Object.keys(value).find((name) => allowed?.includes(name) !== true)
  if (unknown !== undefined) return `\`${unknown}\` is not allowed with \`${kind}\``
  const { as = 'voter', address = '', addresses = {}, [kind]: target } = value as Record<string, unknown>
  if (as !== 'voter' && as !== 'learner') return '`as` is neither "voter" nor "learner"'
  if (typeof address !== 'string') return '`address` is not a string'
  if (!isAddresses(addresses)) return '`addresses` does not map node ids to strings'
  if (kind !== 'replace') return isNodeId(target) ? null : `\`${kind}\` is not a node id`
  if (!isObject(target)) return '`replace` is not an object'
  const { voters, learners = [], ...others } = target as Record<string, unknown>
  const [other] = Object.keys(others)
  if (other !== undefined) return `\`replace.${other}\` is unknown`
  return validateConfState({ ...emptyConfState, voters, learners })
}

/** Returns the addresses that a change sets. */
export function addressesOf(change: MembershipChange): readonly (readonly [NodeId, string])[] {
  if ('replace' in change) return addressEntries(change.addresses ?? {})
  return 'add' in change && change.address !== undefined ? [[change.add, change.address]] : []
}

function addressEntries(addresses: Addresses): readonly (readonly [NodeId, string])[] {
  return Object.entries(addresses).map(([id, address]) => [Number(id), address])
}

/** One configuration change of a plan. */
export interface Step {
  readonly change: ConfChangeV2
  /** The learners that it promotes, which must catch up first. */
  readonly promoted: readonly NodeId[]
}

/**
 * Returns the steps that carry out a change, or none if it is already in effect.
 * @throws RefusedError if the change is not valid for the membership
 */
export function planChange(change: MembershipChange, membership: Membership): readonly Step[] {
  const steps = stepsFor(change, membership)
  for (const { type, nodeId } of steps.flatMap((planned) => planned.change.changes))
    // The old node may still be running with its old log and votes.
    if (type !== 'RemoveNode' && membership.removed.has(nodeId))
      throw new RefusedError('invalid-conf-change', `Node ${nodeId} was removed, and its id cannot be reused`)
  return steps
}

function stepsFor(change: MembershipChange, membership: Membership): readonly Step[] {
  const { confState } = membership
  if ('add' in change) return stepsToAdd(change, membership)
  if ('promote' in change) return confState.voters.includes(change.promote) ? [] : [promotion(change.promote)]
  if ('replace' in change) return stepsToReplace(change, membership)
  return isMember(confState, change.remove) ? [step(changesOf('RemoveNode', [change.remove]))] : []
}

function stepsToAdd(
  { add: id, as = 'voter', address }: Extract<MembershipChange, { add: NodeId }>,
  { confState, addresses: known }: Membership,
): readonly Step[] {
  const addresses = address === undefined ? {} : { [id]: address }
  const keepsAddress = address === undefined || known.get(id) === address
  if (confState.voters.includes(id)) {
    // A late retry of the request that added this node must not demote it.
    if (as === 'learner')
      throw new RefusedError(
        'invalid-conf-change',
        `Node ${id} is already a voter and cannot be added as a learner`,
      )
    return keepsAddress ? [] : [step(changesOf('UpdateNode', [id]), addresses)]
  }
  const isLearner = confState.learners.includes(id)
  const steps = isLearner && keepsAddress ? [] : [step(changesOf('AddLearnerNode', [id]), addresses)]
  return as === 'voter' ? [...steps, promotion(id)] : steps
}

function stepsToReplace(
  { replace: { voters, learners = [] }, addresses = {} }: Extract<MembershipChange, { replace: object }>,
  { confState, addresses: known }: Membership,
): readonly Step[] {
  const members = memberIds(confState)
  const joining = without(voters, members)
  const promoted = without(voters, confState.voters)
  const leaving = without(members, [...voters, ...learners])
  const moved = without(members, leaving).filter((id) => (addresses[id] ?? known.get(id)) !== known.get(id))
  const changes = [
    ...changesOf('AddNode', promoted),
    ...changesOf('AddLearnerNode', without(learners, confState.learners)),
    ...changesOf('RemoveNode', leaving),
    ...changesOf('UpdateNode', moved),
  ]
  const steps = joining.length === 0 ? [] : [step(changesOf('AddLearnerNode', joining), addresses)]
  return changes.length === 0 ? steps : [...steps, step(changes, addresses, promoted)]
}

function promotion(id: NodeId): Step {
  return step(changesOf('AddNode', [id]), {}, [id])
}

function step(
  changes: readonly ConfChangeSingle[],
  addresses: Addresses = {},
  promoted: readonly NodeId[] = [],
): Step {
  const context = Object.keys(addresses).length === 0 ? null : encodeText(JSON.stringify(addresses))
  return { change: { version: 2, transition: 'auto', changes, context }, promoted }
}

function changesOf(type: ConfChangeSingle['type'], ids: readonly NodeId[]): readonly ConfChangeSingle[] {
  return ids.map((nodeId) => ({ type, nodeId }))
}

function without(ids: readonly NodeId[], excluded: readonly NodeId[]): readonly NodeId[] {
  return ids.filter((id) => !excluded.includes(id))
}
