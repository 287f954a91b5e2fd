/**
 * Propagates the commit index through vote requests and responses, as raft-rs does (ADR 0004).
 *
 * A configuration change takes effect only on nodes that know it is committed. Without this exchange,
 * elections can deadlock: one voter has the new configuration but the shorter log, while the voter with the
 * longer log has the old configuration and waits for the vote of a removed node.
 *
 * The exchange applies to messages of any term, because commitment is permanent. Two limitations remain:
 *
 * - If no live voter knows that the change is committed, the old configuration stays in effect and an
 *   election needs its majority. This happens when the leader fails before it sends the commit index to
 *   another voter.
 * - Without `checkQuorum`, a leader that was elected under an old configuration and has lost its quorum never
 *   steps down. It exchanges no vote messages, so it does not learn of the change.
 */

import type { EntryId } from '../types.ts'
import { commitTo } from './commit.ts'
import { type Raft, trace } from './state.ts'
import { becomeFollower } from './transitions.ts'

/** Returns the last committed entry, to attach to a vote request or response. */
export function committedEntry({ log, options }: Raft): EntryId | null {
  const term = log.term(log.committed)
  if (!options.deviations.commitByVote || typeof term === 'string') return null
  return { index: log.committed, term }
}

/** Commits up to a peer's last committed entry if the local log contains it. Safe by Log Matching (§5.3). */
export function learnCommitted(raft: Raft, committed: EntryId | null): void {
  const { log, role } = raft
  if (committed === null || role.name === 'leader') return
  if (committed.index <= log.committed || !log.matches(committed.index, committed.term)) return
  commitTo(raft, committed.index)
  // Abandon an election that counts votes in an outdated configuration.
  if (role.name === 'follower' || !log.hasUnappliedConfChange()) return
  trace(raft, { type: 'electionSkipped', reason: 'unapplied-conf-change' })
  becomeFollower(raft, raft.term, null)
}
