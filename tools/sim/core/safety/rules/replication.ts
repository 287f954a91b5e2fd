/** How logs may change, and what a leader may assume about the logs of its followers (§5.3). */

import type { MsgApp } from '../../../../../src/core/messages.ts'
import type { Status } from '../../../../../src/core/status.ts'
import type { Entry, LogIndex, Term } from '../../../../../src/core/types.ts'
import type { Leadership } from '../leadership.ts'
import { formatEntry, formatId, isNoOp, isSameEntry } from '../log-copy.ts'
import type { ObservedNode } from '../observed-node.ts'

/** A leader never overwrites its log. It only adds entries of its own term at the end. */
export function leaderAppendOnly(node: ObservedNode, entry: Entry): void {
  const { last } = node.log
  if (entry.index === last.index + 1 && entry.term === node.term) return
  throw node.violation(
    'Leader Append-Only (figure 3)',
    `appends ${formatId(entry)} after ${formatId(last)} as the leader of term ${node.term}`,
  )
}

/** A new leader learns which entries are committed by committing an empty entry of its own term. */
export function startsTermWithNoOp(node: ObservedNode, entry: Entry): void {
  // The bootstrap snapshot has term 1, so the first entry of that term is not recognized.
  if (node.log.last.term === node.term || isNoOp(entry)) return
  throw node.violation(
    'Start a term with a no-op (§8)',
    `starts term ${node.term} with ${formatEntry(entry)}`,
  )
}

/** The consistency check is only as good as the request: it must be a part of the leader's log. */
export function sendsItsOwnLog(node: ObservedNode, request: MsgApp): void {
  const { term, prevLogIndex, prevLogTerm, entries, commit } = request
  const { log } = node.leadershipOf(term) as Leadership
  const isInLog = (index: LogIndex, entryTerm: Term) =>
    index < log.base.index || log.term(index) === entryTerm
  const isPartOfLog =
    isInLog(prevLogIndex, prevLogTerm) &&
    entries.every((entry, i) => entry.index === prevLogIndex + 1 + i && isInLog(entry.index, entry.term))
  if (isPartOfLog && commit <= node.commit) return
  throw node.violation(
    'A leader sends its own log and commit index (§5.3)',
    `sends ${entries.length} entries after ${prevLogIndex}@${prevLogTerm} with commit index ${commit}`,
  )
}

/** A needless rejection makes the leader go back and send entries that the follower has. */
export function rejectsOnlyOnMismatch(node: ObservedNode, { prevLogIndex, prevLogTerm }: MsgApp): void {
  if (prevLogIndex > node.commit && node.log.term(prevLogIndex) !== prevLogTerm) return
  throw node.violation(
    'Reject entries only on a mismatch (§5.3)',
    `rejects the entries after ${prevLogIndex}@${prevLogTerm}, which it has`,
  )
}

/** A follower accepts entries only if it has the entry that precedes them in the leader's log. */
export function consistencyCheck(node: ObservedNode, { prevLogIndex, prevLogTerm }: MsgApp): void {
  if (node.log.term(prevLogIndex) === prevLogTerm) return
  throw node.violation(
    'Consistency check (§5.3)',
    `accepts the entries after ${prevLogIndex}@${prevLogTerm}, which it does not have`,
  )
}

/**
 * A follower deletes entries only from the first conflict on. A delayed request can repeat entries that the
 * follower has, and must not delete later entries, which the follower may have acknowledged.
 */
export function truncatesOnlyOnConflict(node: ObservedNode, entry: Entry): void {
  if (node.log.term(entry.index) !== entry.term) return
  throw node.violation(
    'Truncate only on a conflict (§5.3)',
    `truncates its log at the matching entry ${formatId(entry)}`,
  )
}

/**
 * A follower acknowledges only what it knows to agree with the leader's log: the entries up to the end of the
 * request, and its committed entries. Its later entries may come from a deposed leader.
 */
export function acknowledgesOnlyVerifiedEntries(
  node: ObservedNode,
  match: LogIndex,
  verified: LogIndex,
): void {
  if (match <= verified) return
  throw node.violation(
    'Acknowledge only verified entries (§5.3)',
    `acknowledges index ${match}, but the request has verified only ${verified}`,
  )
}

/** A committed entry may have been applied, so it is final. */
export function keepsCommittedEntries(node: ObservedNode, { index }: Entry): void {
  if (index > node.commit) return
  throw node.violation('Committed entries are final (§5.3)', `replaces the committed entry ${index}`)
}

/**
 * Entries with the same index and term have the same content, and their preceding entries have equal terms.
 * By induction, two logs that share an entry are equal up to that entry.
 */
export function logMatching(node: ObservedNode, entry: Entry): void {
  const other = node.history.entries.get(formatId(entry))
  const previousTerm = node.log.term(entry.index - 1)
  if (other === undefined || (isSameEntry(entry, other.entry) && previousTerm === other.previousTerm)) return
  throw node.violation(
    'Log Matching (figure 3)',
    `has ${formatEntry(entry)} after term ${previousTerm}, but another log has ${formatEntry(other.entry)} after term ${other.previousTerm}`,
  )
}

/**
 * A match index is known, not assumed: the follower has acknowledged it in this term. Entries or a snapshot
 * that were merely sent may never be stored.
 */
export function countsOnlyAcknowledgments(
  node: ObservedNode,
  leadership: Leadership,
  { progress }: Status,
): void {
  for (const { id, match } of progress) {
    const acknowledged = leadership.matchIndex(id)
    if (id === node.id || match <= acknowledged) continue
    throw node.violation(
      'A match index needs an acknowledgment (§5.3)',
      `has match index ${match} for server ${id}, which has acknowledged ${acknowledged}`,
    )
  }
}
