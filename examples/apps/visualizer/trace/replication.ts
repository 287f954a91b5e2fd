/** How each log compares with the leader's. */

import { slotAt } from './log.ts'
import { type ClusterView, leaderOf, type NodeView } from './view.ts'

export interface Replication {
  /** The last index up to which the log agrees with the reference. */
  readonly match: number
  /** Such as `up to date`, `2 behind` or `differs from index 3`. */
  readonly text: string
}

/** Returns the leader, or else the node with the most up-to-date log (§5.4.1). */
export function referenceOf(view: ClusterView): NodeView | undefined {
  const lastTerm = ({ log }: NodeView): number => slotAt(log, log.last)?.term ?? 0
  return (
    leaderOf(view) ?? view.nodes.toSorted((a, b) => lastTerm(b) - lastTerm(a) || b.log.last - a.log.last)[0]
  )
}

/** Compares terms, because two logs of the same length can hold different entries (§5.3). */
export function replicationOf({ log }: NodeView, { log: reference }: NodeView): Replication {
  // Compacted entries are committed, and so agree.
  const compacted = Math.max(log.base, reference.base)
  let match = Math.min(log.last, reference.last)
  while (match > compacted && slotAt(log, match)?.term !== slotAt(reference, match)?.term) match--
  if (match < log.last) return { match, text: `differs from index ${match + 1}` }
  return { match, text: match === reference.last ? 'up to date' : `${reference.last - match} behind` }
}
