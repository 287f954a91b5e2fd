/** The sides of a network partition, and whether each can form a quorum. */

import type { ConfState } from 'quorate-raft'
import { newestConfig } from './membership.ts'
import type { ClusterView, NodeView } from './view.ts'

/** A set of nodes that has no link to any other node. */
export interface Side {
  readonly ids: readonly number[]
  /** The running voters. A joint configuration has two counts: old, then new. */
  readonly counts: readonly { readonly available: number; readonly total: number }[]
  readonly hasMajority: boolean
}

/**
 * Returns the sides, the separated nodes last. A cluster without a partition has one side. A side acts on the
 * configuration that it knows, which can be older than that of another side.
 */
export function sidesOf({ nodes, separated, config }: ClusterView): readonly Side[] {
  return [false, true]
    .map((isSeparated) => nodes.filter(({ id }) => separated.includes(id) === isSeparated))
    .filter((side) => side.length > 0)
    .map((side) => assess(side, newestConfig(side) ?? config))
}

/** A quorum needs a majority of each voter set (§6). */
function assess(nodes: readonly NodeView[], { voters, votersOutgoing }: ConfState): Side {
  const running = nodes.filter(({ isUp, isPaused }) => isUp && !isPaused)
  const counts = [votersOutgoing, voters]
    .filter((set) => set.length > 0)
    .map((set) => ({ available: running.filter(({ id }) => set.includes(id)).length, total: set.length }))
  const hasMajority = counts.every(({ available, total }) => 2 * available > total)
  return { ids: nodes.map(({ id }) => id), counts, hasMajority }
}

/** Formats the counts of a side, such as `3 of 5 voters` or `2 of 3 old, 1 of 3 new voters`. */
export function formatCounts({ counts }: Side): string {
  const [first, second] = counts.map(({ available, total }) => `${available} of ${total}`)
  return second === undefined ? `${first ?? 'no'} voters` : `${first} old, ${second} new voters`
}
