/**
 * The membership changes that a caller can request: their types, their validation, and the lookup of names.
 *
 * `MembershipChange` is public API, and a follower sends a `RequestedChange` to a leader that may run another
 * release, so both must stay compatible. Applying an entry does not use this code, so a change here cannot
 * make replicas diverge.
 */

import { isNodeId, isObject } from '../../base/validate.ts'
import { RefusedError } from '../../common/api/errors.ts'
import { emptyConfState } from '../../core/conf-state.ts'
import type { NodeId } from '../../core/types.ts'
import { validateConfState } from '../../core/validate.ts'
import { isAddresses, isMemberName, isVoterCount } from '../api/members.ts'
import { addressEntries, findMember, type Membership } from './membership.ts'

/**
 * The argument of {@link RaftNode.changeMembership}. An existing member is given by its name or its id. The
 * autopilot is the leader's policy that chooses the voters and evicts dead learners.
 */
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
   * removed for good. A demoted node may be promoted again unless it has `role: 'learner'`.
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

/** The properties that each kind of change allows. The property that names the kind holds its target. */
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

  const { as = 'voter', address, addresses = {}, [kind]: target } = value as Record<string, unknown>
  if (as !== 'voter' && as !== 'learner') return '`as` is neither "voter" nor "learner"'
  const needsAddress = kind === 'update' || address !== undefined
  if (needsAddress && typeof address !== 'string') return '`address` is not a string'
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

/** Returns whether a value from a peer is a valid {@link RequestedChange}, which gives members by id only. */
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
  // The name may belong to a former member. An evicted one, which was silent or has left, may return under
  // its id unless it is removed. Removing one that has lost its storage cancels its pending rejoin.
  const former = [...membership.evicted, ...membership.rejoining].find(([, name]) => name === change.remove)
  return { remove: former?.[0] ?? resolve(change.remove) }
}

/** Returns the addresses that a change sets. */
export function addressesOf(change: MembershipChange<NodeId>): readonly (readonly [NodeId, string])[] {
  if ('replace' in change) return addressEntries(change.addresses ?? {})
  if ('update' in change) return [[change.update, change.address]]
  return 'add' in change && change.address !== undefined ? [[change.add, change.address]] : []
}
