/**
 * An incarnation is one run of a member, from a start of its storage to the stop. This file defines how two
 * incarnations compare, so that `health/incarnations.ts` can tell a restart from a copy of the storage
 * (ADR 0020).
 *
 * A storage keeps its last nine incarnations, which are its lineage. To record its progress, a member writes
 * its metadata once per election timeout while the log is written.
 */

import { isNodeId, isUint } from '../../../base/validate.ts'
import type { NodeId } from '../../../core/types.ts'
import type { Fields } from './fields.ts'

export interface Incarnation {
  /**
   * A measure of how much data the storage has. It counts the election timeouts in which the member has
   * written to its log, over all starts of the storage.
   */
  readonly progress: number
  /** Counts the starts of the storage. */
  readonly generation: number
  /** The wall time of the start. The time only breaks ties, and need not be accurate. */
  readonly startedAt: number
  /** A random number for each start, which accompanies every message and request. */
  readonly token: number
}

/** For each member, the one incarnation whose messages a node accepts. */
export type IncarnationList = readonly (readonly [id: NodeId, incarnation: Incarnation])[]

/**
 * The latest incarnations of one storage, newest first, each with the last progress that this storage has
 * recorded for that incarnation.
 */
export type Lineage = readonly Incarnation[]

/** What two nodes exchange to agree on which incarnation of each member they accept. */
export interface IncarnationReport {
  readonly lineage: Lineage
  readonly accepted: IncarnationList
  /** Whether the sender has a leader or is one. If so, its choices prevail at a recipient without one. */
  readonly hasLeader: boolean
  /**
   * The token of a process that claims to be a restart of the recipient, and that the sender has not
   * accepted. A recipient that is still running raises its progress, which exposes that process as a copy.
   */
  readonly challenger: number | null
}

/**
 * Returns whether the storage with this lineage has all the data that a peer has `seen` of an incarnation.
 * Otherwise the storage is a copy.
 *
 * An incarnation and its progress are durable before any peer sees them. A storage therefore includes its
 * whole past, and a delayed message cannot make it look like a copy. Conversely, a copy that lacks this data
 * cannot gain a result of `true` by writing or restarting, as long as its lineage reaches back to the
 * generation of `seen`.
 */
export function includes(lineage: Lineage, seen: Incarnation): boolean {
  // The incarnation of the same generation, or the oldest one if the lineage no longer reaches back that far.
  const own = lineage.findLast(({ generation }) => generation >= seen.generation)
  if (own === undefined || own.progress < seen.progress) return false
  // The tokens can be compared only if the lineage still has the generation of `seen`.
  return own.generation > seen.generation || own.token === seen.token
}

/**
 * Prefers newer data, then more starts, then the earlier start. The order is total, so that nodes without a
 * leader all accept the same incarnation.
 */
export function outranks(a: Incarnation, b: Incarnation): boolean {
  const order =
    a.progress - b.progress || a.generation - b.generation || b.startedAt - a.startedAt || a.token - b.token
  return order > 0
}

export function isIncarnation(value: unknown): boolean {
  const { progress, generation, startedAt, token } = (value ?? {}) as Fields
  return [progress, generation, startedAt, token].every(isUint)
}

function isIncarnationList(value: unknown): boolean {
  return (
    Array.isArray(value) &&
    value.every((item: unknown) => Array.isArray(item) && isNodeId(item[0]) && isIncarnation(item[1]))
  )
}

export function isIncarnationReport(value: unknown): boolean {
  const { lineage, accepted, hasLeader, challenger } = (value ?? {}) as Fields
  return (
    Array.isArray(lineage) &&
    lineage.every(isIncarnation) &&
    isIncarnationList(accepted) &&
    typeof hasLeader === 'boolean' &&
    (challenger === null || isUint(challenger))
  )
}
