/** What a vote and an election require (§5.2, §5.4.1). */

import type { MsgVote, NodeId } from 'quorate-raft'
import { formatVoters, hasQuorum } from '../configuration.ts'
import { formatId } from '../log-copy.ts'
import type { ObservedNode } from '../observed-node.ts'

/** Two quorums share a server. If each server votes once per term, two candidates cannot both win. */
export function votesOncePerTerm(node: ObservedNode, candidate: NodeId): void {
  if (node.vote === null || node.vote === candidate) return
  throw node.violation(
    'One vote per term (§5.2)',
    `votes for ${candidate} in term ${node.term}, after it voted for ${node.vote}`,
  )
}

/**
 * A server votes only for a log that is at least as up-to-date as its own: the later last term wins, and then
 * the longer log. Every quorum has a server with each committed entry, so no candidate wins without them.
 */
export function votesForUpToDateLog(node: ObservedNode, { from, lastLogIndex, lastLogTerm }: MsgVote): void {
  const own = node.log.last
  if (lastLogTerm > own.term || (lastLogTerm === own.term && lastLogIndex >= own.index)) return
  throw node.violation(
    'Election restriction (§5.4.1)',
    `votes for ${from}, whose last entry ${lastLogIndex}@${lastLogTerm} is behind its own, ${formatId(own)}`,
  )
}

/** The election restriction works only if a candidate reports its true last entry. */
export function reportsItsLastEntry(node: ObservedNode, { term, lastLogIndex, lastLogTerm }: MsgVote): void {
  const last = node.campaigns.get(term)
  if (last?.index === lastLogIndex && last.term === lastLogTerm) return
  throw node.violation(
    'A candidate reports its last entry (§5.4.1)',
    `requests votes in term ${term} with ${lastLogIndex}@${lastLogTerm}, which was not its last entry`,
  )
}

/** Only votes for this term count. Pre-votes are not binding, and learners are not part of a quorum. */
export function winsWithQuorum(node: ObservedNode): void {
  const votes = [node.id, ...node.receivedVotes]
  if (hasQuorum(node.configuration, (id) => votes.includes(id))) return
  throw node.violation(
    'An election needs a quorum (§5.2, §6)',
    `wins term ${node.term} with the votes {${votes.join()}} of ${formatVoters(node.configuration)}`,
  )
}

/** A term has at most one leader. */
export function electionSafety(node: ObservedNode): void {
  const other = node.history.leaderships.get(node.term)
  if (other === undefined) return
  throw node.violation('Election Safety (figure 3)', `leads term ${node.term}, as did server ${other.id}`)
}

/** A leader has every entry that was committed in an earlier term. */
export function leaderCompleteness(node: ObservedNode): void {
  const { log, history } = node
  const missing = history
    .committedBefore(node.term)
    .find(({ index, term }) => index >= log.base.index && log.term(index) !== term)
  if (missing === undefined) return
  throw node.violation(
    'Leader Completeness (figure 3)',
    `leads term ${node.term} without the committed entry ${formatId(missing)}`,
  )
}
