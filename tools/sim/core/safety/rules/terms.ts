/** Terms are Raft's logical clock. They let a server recognize a deposed leader (§5.1). */

import type { PeerMessage } from '../../../../../src/core/messages.ts'
import type { Status } from '../../../../../src/core/status.ts'
import type { Term } from '../../../../../src/core/types.ts'
import type { ObservedNode } from '../observed-node.ts'

/** A new term clears the vote, so a server that entered a term again could vote twice in that term. */
export function onlyIncreases(node: ObservedNode, term: Term): void {
  if (term > node.term) return
  throw node.violation('Terms only increase (§5.1)', `goes from term ${node.term} to term ${term}`)
}

/** A campaign raises the term by one. A server learns any other term from a message. */
export function skipsOnlyToSeenTerm(node: ObservedNode, term: Term): void {
  const { message } = node
  if (term === node.term + 1 || (message !== null && 'term' in message && message.term === term)) return
  throw node.violation(
    'Skip only to a term that was seen (§5.1)',
    `goes from term ${node.term} to term ${term}`,
  )
}

/** A server that forgot its term or its vote, for example at a restart, could vote twice in one term. */
export function remembersTermAndVote(node: ObservedNode, { term, vote }: Status): void {
  if (term === node.term && vote === node.vote) return
  throw node.violation(
    'Term and vote are kept (figure 2)',
    `has term ${term} and vote ${vote} instead of term ${node.term} and vote ${node.vote}`,
  )
}

/**
 * A server adopts any later term that it sees. Otherwise it would keep acting for a deposed leader. A
 * pre-vote is exempt, because it names a term that has not begun (thesis §9.6). So is a message that the
 * server may ignore (see messages.ts).
 */
export function adoptsLaterTerm(node: ObservedNode): void {
  const { message, term } = node
  if (message === null || !('term' in message) || message.term <= term || node.mayIgnoreMessage) return
  if (message.type === 'MsgPreVote' || (message.type === 'MsgPreVoteResp' && !message.reject)) return
  throw node.violation(
    'Adopt a later term (§5.1)',
    `stays in term ${term} after a ${message.type} of term ${message.term}`,
  )
}

/** A candidate that hears from the leader of its term has lost the election. */
export function followsLatestLeader(node: ObservedNode): void {
  const { message, role, term } = node
  if (message?.type !== 'MsgApp' && message?.type !== 'MsgHeartbeat') return
  if (message.term < term || role === 'follower') return
  throw node.violation(
    'Follow the latest leader (§5.2)',
    `is ${role} in term ${term} after a ${message.type} of term ${message.term}`,
  )
}

/** An election gives authority for one term, so a leader steps down when its term changes. */
export function leadsOnlyItsTerm(node: ObservedNode): void {
  if (node.role !== 'leader' || node.leadership !== undefined) return
  throw node.violation('Step down in a later term (§5.1)', `leads term ${node.term}, which it has not won`)
}

/** Only a request of the current term may change a follower's log or obtain its vote. */
export function actsOnlyOnCurrentTerm(node: ObservedNode): void {
  const { message, term } = node
  if (message !== null && 'term' in message && message.term === term) return
  throw node.violation(
    'Reject stale requests (§5.1)',
    `acts on a ${message?.type} that is not of its term ${term}`,
  )
}

const leaderRequests: ReadonlySet<PeerMessage['type']> = new Set([
  'MsgApp',
  'MsgHeartbeat',
  'MsgSnap',
  'MsgTimeoutNow',
])

/** A follower takes the sender of such a request for the leader of the request's term. */
export function sendsRequestsOnlyAsLeader(
  node: ObservedNode,
  { type, term }: PeerMessage & { term: Term },
): void {
  if (!leaderRequests.has(type) || node.leadershipOf(term) !== undefined) return
  throw node.violation(
    'Only leaders replicate (§5.2)',
    `sends a ${type} in term ${term}, which it has not won`,
  )
}
