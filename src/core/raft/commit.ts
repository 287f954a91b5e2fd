/** The commit rules (§5.3, §5.4.2). */

import type { LogIndex } from '../types.ts'
import type { Leader } from './role.ts'
import { type Raft, trace } from './state.ts'

/** Advances the commit index to `index`, never backward. Returns whether it changed. */
export function commitTo(raft: Raft, index: LogIndex): boolean {
  const from = raft.log.committed
  const advanced = raft.log.commitTo(index)
  if (advanced && raft.options.trace !== null) trace(raft, { type: 'committed', from, to: index })
  return advanced
}

/**
 * Commits the entries that a quorum has persisted. Returns whether the commit index changed.
 *
 * Only entries of the current term are committed by counting replicas (§5.4.2, figure 8). Suppose that the
 * leader of term 4 copies an entry of term 2 to a quorum and crashes. A node that has an entry of term 3 at
 * that index can still be elected, because its last term is higher, and it overwrites the entry. Once the
 * quorum also has an entry of term 4, that node cannot win, and both entries are committed together.
 */
export function maybeCommit(raft: Raft, leader: Leader): boolean {
  const quorumIndex = leader.progress.majorityMatch()
  // An empty configuration yields Infinity, which fails the term check.
  const isCommittable = quorumIndex > raft.log.committed && raft.log.term(quorumIndex) === raft.term
  if (!isCommittable) return false
  return commitTo(raft, quorumIndex)
}

/**
 * Returns whether an entry of the current term is committed. Until then a leader's commit index may be stale
 * (§8).
 */
export function hasCommittedInTerm(raft: Raft): boolean {
  return raft.log.term(raft.log.committed) === raft.term
}
