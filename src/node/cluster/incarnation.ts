/** One run of a member, and the order that decides between two copies of its data (docs/internals/adr/0016-cluster-identity.md). */

import type { NodeId } from '../../core/types.ts'
import { isNodeId, isUint } from '../../core/validate.ts'
import type { Fields } from './request-envelope.ts'

export interface Incarnation {
  /** Counts the election timeouts in which the member has written to its log, over all starts of its storage. */
  readonly progress: number
  /** Counts the starts of the storage. */
  readonly generation: number
  /** The wall time of the start. It only breaks ties, so it need not be accurate. */
  readonly startedAt: number
  /** Random for each start. It accompanies every message and request. */
  readonly token: number
}

/** The highest known incarnation of each member. */
export type IncarnationList = readonly (readonly [id: NodeId, incarnation: Incarnation])[]

/**
 * A total order that prefers newer data, then more starts, then the earlier start.
 *
 * Both counters are durable before any peer sees them, so a process ranks at least as high as everything that was ever seen
 * of its own past. A higher incarnation therefore proves that the storage has another copy, however late it arrives. A
 * process that is shut out keeps its rank, so it cannot in turn shut out the process that has outranked it.
 */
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

export function isIncarnationList(value: unknown): boolean {
  return (
    Array.isArray(value) &&
    value.every((item: unknown) => Array.isArray(item) && isNodeId(item[0]) && isIncarnation(item[1]))
  )
}
