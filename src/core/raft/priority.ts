/**
 * Limits the time for which a voter rejects candidates for their priority.
 *
 * Suppose that only one node reaches a majority, and needs the vote of a preferred voter. The preferred voter
 * cannot win, and without a limit it would reject that node forever. The time counts from the first
 * rejection. If it counted from the start of the node, a voter that starts long before its peers would have
 * no priority in the first election.
 *
 * A priority breaks ties between equal logs, for five election timeouts. The cost of that limit is that a
 * voter of lower priority may win after a long time without a quorum.
 */

import { leaderOf, type Raft } from './state.ts'

/**
 * The number of election timeouts for which a voter may reject candidates for their priority. A voter
 * campaigns at least once in two timeouts, so a preferred voter that can win gets two attempts or more.
 */
const maxPriorityTimeouts = 5

/** Returns whether this node's priority has delayed an election for too long. */
export function isPriorityExpired(raft: Raft): boolean {
  return raft.firstPriorityRejectionAt !== null && hasLimitPassed(raft, raft.firstPriorityRejectionAt)
}

/** Records a request for a vote or a pre-vote that this node responds to. */
export function recordVoteRequest(raft: Raft, isRejectedForPriority: boolean): void {
  if (isRejectedForPriority) raft.firstPriorityRejectionAt ??= raft.ticks
  if (leaderOf(raft) !== null) raft.lastRequestWithLeader = { term: raft.term, at: raft.ticks }
}

/**
 * Renews the priority for the next election, after a message from the leader.
 *
 * Without `checkQuorum`, a leader that has lost its quorum keeps sending heartbeats (thesis §6.2). If each
 * heartbeat renewed the priority, this node would reject every successor, and would never campaign itself.
 * The time therefore keeps running while candidates try to replace that leader.
 */
export function renewPriority(raft: Raft): void {
  const request = raft.lastRequestWithLeader
  const hasCandidate = request?.term === raft.term && !hasLimitPassed(raft, request.at)
  if (raft.options.checkQuorum || !hasCandidate) raft.firstPriorityRejectionAt = null
}

function hasLimitPassed({ ticks, options }: Raft, since: number): boolean {
  return ticks - since >= maxPriorityTimeouts * options.electionTick
}
