/** A server stores its term, vote and log before it lets another server rely on them (figure 2). */

import type { MsgVote } from '../../../../../src/core/messages.ts'
import type { Status } from '../../../../../src/core/status.ts'
import type { Entry, HardState, LogIndex, NodeId, Term } from '../../../../../src/core/types.ts'
import type { WriteBatch } from '../../../../../src/storage/storage.ts'
import { formatId } from '../log-copy.ts'
import type { ObservedNode } from '../observed-node.ts'

/**
 * A power loss undoes a write that was not synced. Only the commit index may be lost, because the leader
 * sends it again. The other rules can therefore treat a stored term, vote or entry as durable.
 */
export function syncsPersistentState(node: ObservedNode, batch: WriteBatch): void {
  const { stored } = node
  const { term, vote } = batch.hardState ?? stored
  const changesLog = batch.entries.length > 0 || batch.snapshot !== null
  if (batch.mustSync || (!changesLog && term === stored.term && vote === stored.vote)) return
  throw node.violation(
    'Persistent state is synced (figure 2)',
    `writes its ${changesLog ? 'log' : 'term or vote'} without a sync`,
  )
}

/** A restarted server knows only what it has stored, so no write may take back a term or a vote. */
export function keepsStoredVote(node: ObservedNode, { term, vote }: HardState): void {
  const { stored } = node
  if (term > stored.term || (term === stored.term && (stored.vote === null || vote === stored.vote))) return
  throw node.violation(
    'A stored vote is final (§5.2, figure 2)',
    `overwrites term ${stored.term} and vote ${stored.vote} with term ${term} and vote ${vote}`,
  )
}

/** A server that restarted in an earlier term would follow a leader that it has helped to depose. */
export function storesTermFirst(node: ObservedNode, { type, term }: { type: string; term: Term }): void {
  if (node.stored.term >= term) return
  throw node.violation(
    'Store the term before responding (figure 2)',
    `sends a ${type} before it has stored term ${term}`,
  )
}

/**
 * A server that restarted without its vote could vote again. That includes a candidate's vote for itself. A
 * later stored term also suffices, because the server never votes in an earlier term.
 */
export function storesVoteFirst(node: ObservedNode, term: Term, candidate: NodeId): void {
  const { stored } = node
  if (stored.term > term || (stored.term === term && stored.vote === candidate)) return
  throw node.violation(
    'Store a vote before it counts (figure 2)',
    `has not stored its vote for ${candidate} in term ${term}`,
  )
}

/**
 * Voters judge a candidate by the last entry in its request. If a crash took that entry, the candidate could
 * campaign in the same term with a shorter log, and win with delayed votes for its first request (ADR 0008).
 */
export function storesLastEntryFirst(node: ObservedNode, { term, lastLogIndex }: MsgVote): void {
  if (node.role !== 'candidate' || node.term !== term || node.hasStored(node.log, lastLogIndex)) return
  throw node.violation(
    'Store the log before requesting votes (figure 2)',
    `requests votes with the last entry ${lastLogIndex}, which it has not stored`,
  )
}

/** An acknowledgment promises that the follower's storage agrees with the leader's log up to `match`. */
export function storesEntriesFirst(node: ObservedNode, term: Term, match: LogIndex): void {
  // A later leader may have replaced the entries before the acknowledgment is sent. That is safe, because it
  // could as well have replaced them while the acknowledgment was in transit.
  if (node.stored.term > term) return

  // A follower responds to a delayed request with its commit index, which need not be in this leader's log.
  const { leaderships, committed } = node.history
  const leaderLog = leaderships.get(term)?.log ?? committed
  if (node.hasStored(leaderLog, match) || node.hasStored(committed, match)) return
  throw node.violation(
    'Acknowledge only stored entries (§5.3)',
    `acknowledges index ${match} in term ${term}, but has not stored the leader's entry`,
  )
}

/** A leader writes in parallel with its followers, so it is part of a quorum only after its own write. */
export function countsItselfAfterWrite(node: ObservedNode, { progress }: Status): void {
  const match = progress.find(({ id }) => id === node.id)?.match ?? 0
  if (match === 0 || node.hasStored(node.log, match)) return
  throw node.violation(
    'A leader counts itself after its write (thesis §10.2.1)',
    `counts its own entry ${match}, which it has not stored`,
  )
}

/** A change takes effect when it is applied. A power loss must not bring the earlier configuration back. */
export function syncsCommitBeforeChange(node: ObservedNode, entry: Entry): void {
  if (entry.type === 'EntryNormal' || entry.index <= node.syncedCommit) return
  throw node.violation(
    'Sync the commit index before a configuration change (ADR 0004)',
    `applies the change at index ${entry.index}, but has synced commit index ${node.syncedCommit}`,
  )
}

/** A state machine on disk must not be ahead of the log after a crash. */
export function appliesOnlyStoredEntries(node: ObservedNode, entry: Entry): void {
  if (node.hasStored(node.history.committed, entry.index)) return
  throw node.violation(
    'Store an entry before applying it (the Ready contract, ADR 0003)',
    `applies ${formatId(entry)}, which it has not stored`,
  )
}
