/**
 * The record that identifies a cluster, and the comparison of two such records. Every member stores the
 * record in its metadata. It keeps separate histories from merging (ADR 0015).
 *
 * Each storage gets a random id when it is first used. A cluster is identified by the storage ids of its
 * initial members, and starts once all of them are known. Two clusters with the same initial members but
 * separate histories thus disagree about a storage id. Members that are added later record their storage ids
 * in the log.
 *
 * Raft cannot detect this by itself. Two such clusters both write entries at the same indexes and terms, so
 * their logs would appear to match (§5.3), and nodes with different states would replicate to each other
 * without any error.
 *
 * These are the rules:
 *
 * 1. Initial members exchange their storage ids and their `bootstrap` option in handshake messages, called
 *    hellos. An initial member starts when it has this information from all of them, and all agree. The
 *    cluster id is derived from the storage ids.
 * 2. Every message and request carries a fingerprint of the identity. A different fingerprint causes an
 *    exchange of hellos instead of delivery.
 * 3. A member that is added later is admitted by a log entry with its storage id, and then adopts the
 *    identity. It is a learner at that point, so the entry can commit without it.
 * 4. A node with an empty storage does not take part under a node id for which a peer knows another storage
 *    id. If the node is configured by `name`, it takes a new node id. If it is configured by `id`, it stops.
 * 5. Recovery from a lost quorum starts a separate history, so it writes a new identity.
 */

import { isNodeId, isUint } from '../../../base/validate.ts'
import { idRange } from '../../../common/time/clock.ts'
import type { NodeId } from '../../../core/types.ts'
import type { ClusterVersion } from '../../api/cluster-version.ts'
import { type InitialMember, isMemberName, isVoterCount } from '../../api/members.ts'

export interface InitialMemberRecord extends InitialMember {
  readonly storageId: number
}

export interface Cluster {
  readonly id: number
  /**
   * The wall time of the bootstrap, recovery or restore. The time is not part of the identity: each initial
   * member sets the time when storing the record, and the members then adopt the earliest time.
   */
  readonly createdAt?: number | undefined
  /**
   * After a restore or a recovery, the id of the cluster in which the data began. It lets a member recognize
   * the replaced cluster, and is not part of the identity.
   */
  readonly origin?: string | undefined
  /** Sorted by id. */
  readonly initialMembers: readonly InitialMemberRecord[]
  /** The checksum of the initial members' initial state, or `null` if there is only one initial member. */
  readonly initialState: string | null
  /**
   * The earliest version of the application that can run on the data. The default is 1.
   */
  readonly version?: number | undefined
  /**
   * The version of quorate's replicated formats: the level that the initial members share, or a higher level
   * that cannot be rolled back. The default is 1.
   */
  readonly formatLevel?: number | undefined
  /** The declared number of voters at bootstrap. The membership has the current number. */
  readonly voterCount: number
}

export function newCluster(
  initialMembers: Cluster['initialMembers'],
  initialState: string | null,
  version: ClusterVersion,
  voterCount: number,
): Cluster {
  return { id: digest(0, initialMembers), initialMembers, initialState, ...version, voterCount }
}

/** Returns the id as 13 hexadecimal digits, which hold its 52 bits. */
export function formatClusterId({ id }: Cluster): string {
  return id.toString(16).padStart(13, '0')
}

export function originOf(cluster: Cluster): string {
  return cluster.origin ?? formatClusterId(cluster)
}

export function initialMemberOf({ initialMembers }: Cluster, node: NodeId): InitialMemberRecord | undefined {
  return initialMembers.find(({ id }) => id === node)
}

/** Returns the short form of the identity, which accompanies every message and request. */
export function fingerprintOf(cluster: Cluster): number {
  return digest(cluster.id, cluster.initialMembers)
}

/** The ids are random, so their sum is as good as a hash. */
function digest(seed: number, initialMembers: readonly InitialMemberRecord[]): number {
  return initialMembers.reduce((sum, { storageId }) => (sum + storageId) % idRange, seed)
}

export function isSameCluster(ours: Cluster, theirs: Cluster): boolean {
  return describeDifference(ours, theirs) === null
}

/** Returns why two clusters have separate histories, or `null` if they are views of one cluster. */
export function describeDifference(ours: Cluster, theirs: Cluster): string | null {
  const haveSameNames = haveSameMembers(ours.initialMembers, theirs.initialMembers)
  const replaced = ours.initialMembers.find(({ id, storageId }) => {
    const other = initialMemberOf(theirs, id)
    // If both records list the same names and addresses but `theirs` lacks this id, the member was replaced
    // by a node of the same name. That happens, for example, if a member was recovered, replaced and
    // recovered again.
    return other === undefined ? haveSameNames : other.storageId !== storageId
  })
  if (replaced !== undefined) return `the storage of node ${replaced.id} was wiped or recovered`
  if (haveSameNames) return null
  return `their initial members are ${formatInitialMembers(theirs.initialMembers)} and ${formatInitialMembers(ours.initialMembers)}`
}

/** Compares names and addresses. The id counts only for a member without a name. */
export function haveSameMembers(a: readonly InitialMember[], b: readonly InitialMember[]): boolean {
  return formatInitialMembers(a) === formatInitialMembers(b)
}

export function formatInitialMembers(initialMembers: readonly InitialMember[]): string {
  return `[${initialMembers.map(({ id, name = id, address }) => (address === null ? name : `${name} at ${address}`)).join(', ')}]`
}

export function isCluster(value: unknown): boolean {
  const cluster = (value ?? {}) as Cluster
  const { createdAt, version = 1, formatLevel = 1 } = cluster
  return (
    isId(cluster.id) &&
    [createdAt ?? 0, version, formatLevel].every(isUint) &&
    isVoterCount(cluster.voterCount) &&
    (cluster.initialState === null || typeof cluster.initialState === 'string') &&
    isInitialMembers(cluster.initialMembers) &&
    cluster.initialMembers.every(({ storageId }) => isId(storageId))
  )
}

/** Validates a list of initial members, whose ids must ascend. */
export function isInitialMembers(value: unknown): boolean {
  if (!Array.isArray(value) || value.length === 0) return false
  let previous = 0
  return value.every((initial: unknown) => {
    const { id, name, address } = (initial ?? {}) as Record<keyof InitialMember, unknown>
    if (!isNodeId(id) || id <= previous) return false
    previous = id
    if (name !== undefined && !isMemberName(name)) return false
    return address === null || typeof address === 'string'
  })
}

/** Validates the random id of a storage or a cluster. */
export function isId(value: unknown): boolean {
  return isUint(value) && value < idRange
}
