/** Quorum calculations for a single set of voters (§5.2, §5.3). */

import type { LogIndex, NodeId } from '../types.ts'

/** The outcome of a vote so far (§5.2). */
export type VoteResult = 'pending' | 'lost' | 'won'

/** Returns the size of a majority: 2 of 3, 3 of 4, 3 of 5. */
export function majoritySize(voters: number): number {
  return Math.floor(voters / 2) + 1
}

/**
 * Returns the highest index that a majority has reached, given each voter's index. Returns Infinity for no
 * voters, so that an empty set never constrains a joint configuration.
 *
 * Sorts the first `count` elements of `indexes` in place.
 */
export function majorityIndex(indexes: LogIndex[], count: number = indexes.length): LogIndex {
  if (count === 0) return Infinity
  // Insertion sort suits the handful of voters and does not allocate.
  for (let i = 1; i < count; i++) {
    const index = indexes[i] as LogIndex
    let slot = i - 1
    for (; slot >= 0; slot--) {
      const previous = indexes[slot] as LogIndex
      if (previous <= index) break
      indexes[slot + 1] = previous
    }
    indexes[slot + 1] = index
  }
  return indexes[count - majoritySize(count)] as LogIndex
}

/** Tallies an election, ignoring votes from outside `voters`. An empty set always wins. */
export function majorityVote(voters: readonly NodeId[], votes: ReadonlyMap<NodeId, boolean>): VoteResult {
  if (voters.length === 0) return 'won'
  let granted = 0
  let missing = 0
  for (const id of voters) {
    const vote = votes.get(id)
    if (vote === undefined) missing++
    else if (vote) granted++
  }
  const needed = majoritySize(voters.length)
  if (granted >= needed) return 'won'
  return granted + missing >= needed ? 'pending' : 'lost'
}
