/**
 * The replicated membership, and how committed entries change it (Raft paper §6).
 *
 * Every member must compute the same membership from the same entries, and snapshots store it. A change to
 * these rules or to the encoding therefore needs a new format level, the cluster-wide version of quorate's
 * replicated formats. `membership-change.ts` validates what a caller requests, and
 * `operations/membership-plan.ts` turns a request into entries.
 *
 * A member can leave the configuration in three ways:
 *
 * - It is removed. Its id can never be added again.
 * - It is evicted, after a long silence or `leave()`. It may return under its id.
 * - It is replaced, because it has lost its storage. Its id is removed, and `rejoining` lists its name until
 *   it is added with a new id. If it was a voter, `vacancies` lists its name until it is a voter again.
 */

import { isNodeId } from '../../base/validate.ts'
import { decodeText } from '../../codec/bytes.ts'
import { emptyConfState, isMember, memberIds } from '../../core/conf-state.ts'
import { changeConfig, changesOf } from '../../core/confchange/changer.ts'
import type { ConfChangeEntry, ConfChangeSingle, ConfState, LogIndex, NodeId } from '../../core/types.ts'
import {
  type Addresses,
  defaultVoterCount,
  type InitialMember,
  isAddresses,
  isMemberName,
  isVoterCount,
  type Member,
} from '../api/members.ts'

/**
 * What a configuration change does besides changing the `ConfState`. It is stored as JSON in the `context`
 * bytes of the change, such as `{"addresses":{"4":"10.0.0.4:7000"},"names":{"4":"app-3"}}`.
 */
export interface ChangeContext {
  readonly addresses?: Addresses
  /** Maps node ids to names. The type is shared with `addresses` only because the shape is the same. */
  readonly names?: Addresses
  /** The members that the change evicts rather than removes. */
  readonly evicted?: readonly NodeId[]
  /** The member that the change removes to make room for a new member with the same name. */
  readonly replaced?: NodeId
  /** The new number of voters. */
  readonly voterCount?: number
  /** The names that the change revokes. */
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
  /** The number of voters that the cluster should have. */
  readonly voterCount: number
  /** The highest number of voters in any earlier configuration. It shows whether voters have been lost. */
  readonly mostVoters?: number
  /** The names of the voters that lost their storage, so that the leader promotes their replacements. */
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
   * The storage id of each member that was admitted after the bootstrap, even if evicted, in order of
   * admission. An admission is an entry that binds a member to its storage, so that a wiped disk is detected.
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
  // Despite the cast, the maps and sets are still arrays, which the constructors below accept.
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
  const context = decodeContext(change?.context ?? null)
  const { addresses = {}, names = {}, revoked = [], voterCount = before.voterCount } = context
  const changes = changesOf(change)

  const newlyEvicted = [...before.names].filter(([id]) => context.evicted?.includes(id) === true)
  const evicted = new Map(
    [...stillAway(before.evicted, changes, context), ...newlyEvicted].slice(-maxEvicted),
  )
  const replaced = [...before.names].filter(([id]) => id === context.replaced)
  const rejoining = [...stillAway(before.rejoining, changes, context), ...replaced]

  // An evicted member keeps its address and its storage id for its return.
  const isKept = (id: NodeId): boolean => isMember(confState, id) || evicted.has(id)
  const former = [...before.removed, ...before.evicted.keys(), ...memberIds(before.confState)]
  return {
    confState,
    // A `null` change leaves a joint configuration automatically.
    confIndex: change === null ? before.confIndex : index,
    voterCount,
    mostVoters: Math.max(before.mostVoters ?? 0, before.confState.voters.length),
    vacancies: vacanciesAfter(before, changes, context),
    rejoining: new Map(rejoining.slice(-maxRejoining)),
    addresses: new Map([...before.addresses, ...addressEntries(addresses)].filter(([id]) => isKept(id))),
    names: new Map([...before.names, ...addressEntries(names)].filter(([id]) => isMember(confState, id))),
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
 * A vacancy begins when a voter is replaced. It ends when a member with that name is promoted, or is taken
 * out for any reason other than another replacement.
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

/**
 * Returns the evicted or rejoining members in `former` that a change leaves as they are. An eviction or a
 * rejoin ends when the id is added or removed, when a node takes the name, or when the name is revoked.
 */
function stillAway(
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
    // The defaults only let an absent field pass the checks.
    const { addresses = {}, names = {}, evicted = [], revoked = [], voterCount = 1 } = fields
    const isValid =
      isAddresses(addresses) && isAddresses(names) && evicted.every(isNodeId) && revoked.every(isMemberName)
    return isValid && isVoterCount(voterCount) ? fields : {}
  } catch {
    return {}
  }
}

export function addressEntries(addresses: Addresses): readonly (readonly [NodeId, string])[] {
  return Object.entries(addresses).map(([id, address]) => [Number(id), address])
}
