/** How each log compares with the leader's. */

import { slotAt } from './log.ts'
import { type ClusterView, leaderOf, type NodeView } from './view.ts'

export interface Replication {
  /** The last index up to which the log agrees with the reference. */
  readonly match: number
  /** The last index to show. It exceeds `match` only if the log differs. */
  readonly last: number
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
export function replicationOf(node: NodeView, reference: NodeView): Replication {
  const { log } = node
  // Compacted entries are committed, and so agree.
  const compacted = Math.max(log.base, reference.log.base)
  let match = Math.min(log.last, reference.log.last)
  while (match > compacted && slotAt(log, match)?.term !== slotAt(reference.log, match)?.term) match--

  // Each live node has its own feed, so the page can learn of an entry from a follower first. Further entries
  // agree if they are compacted, or if this leader has created the last one.
  const isFromLeader = (slotAt(log, log.last)?.term ?? Infinity) >= (reference.status?.term ?? 0)
  const isAhead = match === reference.log.last && isFromLeader
  if (match < log.last && !isAhead) return { match, last: log.last, text: `differs from index ${match + 1}` }

  const last = Math.min(lastIndexOf(node), lastIndexOf(reference))
  const behind = lastIndexOf(reference) - last
  return { match: last, last, text: behind === 0 ? 'up to date' : `${behind} behind` }
}

/** A live feed reports only the first entries of a large batch, so a log can be longer than its view. */
function lastIndexOf({ log, status }: NodeView): number {
  return Math.max(log.last, status?.lastIndex ?? 0)
}
