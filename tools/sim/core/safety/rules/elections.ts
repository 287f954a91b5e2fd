/** What a vote and an election require (§5.2, §5.4.1). */

import type { MsgPreVote, MsgTimeoutNow, MsgVote } from '../../../../../src/core/messages.ts'
import type { NodeId } from '../../../../../src/core/types.ts'
import { formatVoters, hasQuorum, isVoter } from '../configuration.ts'
import { formatId } from '../log-copy.ts'
import type { ObservedNode } from '../observed-node.ts'

/** The number of election timeouts for which a priority may delay an election (ADR 0009). */
export const maxPriorityTimeouts = 5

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
export function votesForUpToDateLog(node: ObservedNode, request: MsgVote | MsgPreVote): void {
  if (compareLogs(request, node) >= 0) return
  const { from, lastLogIndex, lastLogTerm } = request
  throw node.violation(
    'Election restriction (§5.4.1)',
    `votes for ${from}, whose last entry ${lastLogIndex}@${lastLogTerm} is behind its own, ${formatId(node.log.last)}`,
  )
}

/**
 * In a bare quorum, a candidate needs every vote. A server therefore rejects only a stale term, a second
 * candidate of its term, or a log that is behind. Between equal logs, a voter may prefer itself for its
 * priority, but only for a limited time, because that voter may be unable to win (ADR 0009).
 */
export function rejectsOnlyWithReason(node: ObservedNode, request: MsgVote | MsgPreVote): void {
  if (mustReject(node, request) || mayPreferItself(node, request)) return
  const { type, from, term } = request
  throw node.violation(
    'Grant a vote unless a rule forbids it (figure 2)',
    `rejects a ${type} from server ${from} for term ${term}`,
  )
}

/** Returns whether the server has to reject the request, whatever the priorities are. */
export function mustReject(node: ObservedNode, request: MsgVote | MsgPreVote): boolean {
  const { from, term } = request
  const knowsLeader = node.leaderHeardAt > -Infinity
  const isTermTaken = term === node.term && node.vote !== from && (node.vote !== null || knowsLeader)
  return term < node.term || isTermTaken || compareLogs(request, node) < 0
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

/**
 * With `preVote`, each campaign needs the pre-votes of a quorum for its own term. Suppose that a candidate is
 * cut off, and retries without a pre-vote. It raises its term at every timeout, and deposes a healthy leader
 * when it returns. Only the target of a transfer skips the pre-vote, at the leader's request (thesis §3.10).
 */
export function campaignsAfterPreVote(node: ObservedNode): void {
  if (node.server.options.preVote === false || node.message?.type === 'MsgTimeoutNow') return
  const hasGranted = (id: NodeId) => id === node.id || node.receivedPreVotes.get(id) === node.term
  if (hasQuorum(node.configuration, hasGranted)) return
  throw node.violation(
    'Win a pre-vote before each campaign (thesis §9.6)',
    `campaigns in term ${node.term} without the pre-votes of a quorum of ${formatVoters(node.configuration)}`,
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

/** A candidate gives up only when the servers that have not rejected it are no longer a quorum. */
export function concedesOnlyWhenDefeated(node: ObservedNode): void {
  if (!hasQuorum(node.configuration, (id) => !node.receivedRejections.has(id))) return
  throw node.violation(
    'Concede only a lost election (§5.2)',
    `concedes after the rejections {${[...node.receivedRejections].join()}} of ${formatVoters(node.configuration)}`,
  )
}

/** A target that lacks a committed entry cannot win, but its campaign would still depose the leader. */
export function transfersToUpToDateLog(node: ObservedNode, { term, to }: MsgTimeoutNow): void {
  const acknowledged = node.term === term ? node.leadership?.acknowledgedIndex(to) : undefined
  if (acknowledged === undefined || acknowledged >= node.commit) return
  throw node.violation(
    'Transfer only to an up-to-date log (thesis §3.10)',
    `sends a MsgTimeoutNow to server ${to}, which has acknowledged ${acknowledged} of ${node.commit}`,
  )
}

/**
 * A leader steps down for a lack of responses only if no quorum has responded within an election timeout.
 * Learners do not count, so a sole voter never steps down. The cluster would recover from each needless
 * election, so no rule of liveness would notice them.
 */
export function keepsLeadingWithQuorum(node: ObservedNode): void {
  const since = node.server.ticks - node.electionTick
  const isActive = (id: NodeId) =>
    id === node.id || (node.leadership?.respondedAt.get(id) ?? -Infinity) >= since
  if (!hasQuorum(node.configuration, isActive)) return
  throw node.violation(
    'Step down only without a quorum (thesis §6.2)',
    `steps down, although a quorum of ${formatVoters(node.configuration)} has responded`,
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

function mayPreferItself(node: ObservedNode, request: MsgVote | MsgPreVote): boolean {
  const { options, ticks } = node.server
  const isPreferred = (options.priority ?? 0) > request.priority && isVoter(node.configuration, node.id)
  const hasExpired =
    ticks - (node.firstPriorityRejectionAt ?? ticks) >= maxPriorityTimeouts * node.electionTick
  return isPreferred && !hasExpired && !request.transfer && compareLogs(request, node) === 0
}

/** Returns a negative number if the candidate's log is behind the voter's, and 0 if the logs are equal. */
function compareLogs({ lastLogIndex, lastLogTerm }: MsgVote | MsgPreVote, voter: ObservedNode): number {
  const { index, term } = voter.log.last
  return lastLogTerm === term ? lastLogIndex - index : lastLogTerm - term
}
