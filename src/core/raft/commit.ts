/** When an entry is committed (§5.3, §5.4.2). */

import type { LogIndex } from '../types.ts'
import type { Leader } from './role.ts'
import { type Raft, trace } from './state.ts'

/** Moves the commit index up to `index`; it never goes back. Answers whether it moved. */
export function commitTo(raft: Raft, index: LogIndex): boolean {
  const from = raft.log.committed
  const moved = raft.log.commitTo(index)
  if (moved && raft.options.trace !== null) trace(raft, { type: 'committed', from, to: index })
  return moved
}

/**
 * On a leader: commits what a majority has come to hold. Answers whether the commit index moved.
 *
 * Replicas are counted for entries of the leader's own term only; those of earlier terms are committed along with it, for they
 * may still be overwritten although they are on a majority (§5.4.2, figure 8).
 */
export function maybeCommit(raft: Raft, leader: Leader): boolean {
  const held = leader.progress.majorityMatch()
  // An empty configuration agrees to everything, to Infinity even: no entry is there, and none has a term.
  return held > raft.log.committed && raft.log.term(held) === raft.term && commitTo(raft, held)
}

/** Has this leader committed an entry of its own term? Only then does it know what is committed at all (§8). */
export function hasCommittedInTerm(raft: Raft): boolean {
  return raft.log.term(raft.log.committed) === raft.term
}
