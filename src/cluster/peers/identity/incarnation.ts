/**
 * One run of a member, and the relations between two runs (ADR 0020).
 */

import { isNodeId, isUint } from '../../../base/validate.ts'
import type { Fields } from '../../../common/fields.ts'
import type { NodeId } from '../../../core/types.ts'

export interface Incarnation {
  /**
   * Counts the election timeouts in which the member has written to its log, over all starts of its storage.
   */
  readonly progress: number
  /** Counts the starts of the storage. */
  readonly generation: number
  /** The wall time of the start. The time only breaks ties, and need not be accurate. */
  readonly startedAt: number
  /** A random number for each start, which accompanies every message and request. */
  readonly token: number
}

/** The accepted incarnation of each member. */
export type IncarnationList = readonly (readonly [id: NodeId, incarnation: Incarnation])[]

/**
 * The latest incarnations of one storage, newest first, each with the last progress that this storage has
 * recorded for that incarnation.
 */
export type Lineage = readonly Incarnation[]

/** The part of a hello that identifies processes. */
export interface IncarnationReport {
  /** The lineage of the sender's storage. */
  readonly lineage: Lineage
  readonly accepted: IncarnationList
  /** Whether the sender is in contact with a leader, or is itself the leader. */
  readonly hasLeader: boolean
  /**
   * The token of a process that claims to be a restart of the recipient, and that the sender has not
   * accepted.
   */
  readonly challenger: number | null
}

/**
 * Returns whether a storage has everything that was seen of an incarnation.
 *
 * An incarnation and its progress are durable before any peer sees them, so the result is true for the whole
 * past of a storage, and a delayed message cannot make the storage look like a copy. Once the result is
 * false, no write or restart of the storage makes the result true, for as long as the lineage reaches back to
 * that generation.
 */
export function includes(lineage: Lineage, seen: Incarnation): boolean {
  const own = lineage.findLast(({ generation }) => generation >= seen.generation)
  if (own === undefined || own.progress < seen.progress) return false
  return own.generation > seen.generation || own.token === seen.token
}

/** A total order that prefers newer data, then more starts, then the earlier start. */
export function outranks(a: Incarnation, b: Incarnation): boolean {
  return (
    (a.progress - b.progress ||
      a.generation - b.generation ||
      b.startedAt - a.startedAt ||
      a.token - b.token) > 0
  )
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
