/** What a read requires that does not pass through the log (§8, thesis §6.4). */

import type { LogIndex, NodeId } from '../../../../../src/core/types.ts'
import { hasQuorum } from '../configuration.ts'
import type { Leadership, Read } from '../leadership.ts'
import type { ObservedNode } from '../observed-node.ts'

/** A read reflects every entry that was committed before the request, and no uncommitted entry. */
export function linearizability(node: ObservedNode, { context, minIndex }: Read, index: LogIndex): void {
  const { commit } = node.history
  if (index >= minIndex && index <= commit) return
  throw node.violation(
    'Linearizable reads (§8)',
    `serves "${context}" at index ${index}, but the commit index went from ${minIndex} to ${commit} during the read`,
  )
}

/**
 * A new leader does not know which entries its predecessor has committed. It knows once it has committed an
 * entry of its own term, so the entry at a read's index must be of that term.
 */
export function readsAfterFirstCommit(node: ObservedNode, read: Read, index: LogIndex): void {
  const isOfTermOfRead = leadershipAt(node, index)?.reads.has(read) === true
  if (isOfTermOfRead) return
  throw node.violation(
    'Commit in the current term before a read (§8)',
    `answers "${read.context}" with index ${index}, which is not a committed entry of a term in which it received the read as leader`,
  )
}

/**
 * A leader may have been deposed without knowing it, so it needs {@link hasProofOfLeadership} for each read.
 */
export function confirmsLeadership(node: ObservedNode, read: Read, index: LogIndex): void {
  const leadership = leadershipAt(node, index)
  if (leadership?.reads.has(read) === true && !leadership.unconfirmedReads.has(read)) return
  throw node.violation(
    'Confirm leadership before a read (thesis §6.4)',
    `answers "${read.context}" with neither the responses of a quorum nor a valid lease`,
  )
}

/** A follower that has extended a lease helps to elect no other leader for an election timeout. */
export function honorsLease(node: ObservedNode): void {
  // A leader gives up its lease when it transfers its leadership.
  const { message } = node
  if (message?.type === 'MsgTimeoutNow' || (message?.type === 'MsgVote' && message.transfer)) return

  const elapsed = node.server.ticks - node.leaseGrantedAt
  if (elapsed >= node.electionTick) return
  throw node.violation(
    'No vote during a lease (thesis §6.4.1)',
    `votes ${elapsed} ticks after it has extended a lease`,
  )
}

/** Returns whether the leader can be sure that no later leader had been elected when the read began. */
export function hasProofOfLeadership(node: ObservedNode, leadership: Leadership, read: Read): boolean {
  // A response proves that a follower was still in this term only if its heartbeat was sent after the
  // request. The reader needs no heartbeat, because it discards the answer if it has entered a later term
  // (ADR 0006).
  const wasInTerm = (id: NodeId) =>
    id === node.id || id === read.reader || leadership.acknowledgedHeartbeat(id).readCount > read.serial
  return hasQuorum(node.configuration, wasInTerm) || (!read.requireQuorum && hasLease(node, leadership))
}

/**
 * A lease starts when a heartbeat is sent that a quorum then acknowledges (thesis §6.4.1). It is one tick
 * shorter than the election timeout, because a follower's first tick may come at once.
 */
function hasLease(node: ObservedNode, leadership: Leadership): boolean {
  if (!node.usesLeases || leadership.hasSentTimeoutNow) return false
  const withholdsVote = (id: NodeId) =>
    id === node.id || node.server.ticks - leadership.acknowledgedHeartbeat(id).tick < node.electionTick - 1
  return hasQuorum(node.configuration, withholdsVote)
}

/** Returns the record of the term of the committed entry at `index`, if this server has won that term. */
function leadershipAt(node: ObservedNode, index: LogIndex): Leadership | undefined {
  return node.leadershipOf(node.history.committed.term(index) ?? 0)
}
