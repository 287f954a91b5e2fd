/** Leader election: campaigning, pre-vote and voting (§5.2, §5.4.1, thesis §9.6). */

import { isVoter, voterIds } from '../conf-state.ts'
import type { MsgPreVote, MsgPreVoteResp, MsgVote, MsgVoteResp } from '../messages.ts'
import { jointVote } from '../quorum/joint.ts'
import type { VoteResult } from '../quorum/majority.ts'
import type { ElectionReason, ElectionRefusal, VoteRejectReason } from '../trace.ts'
import type { EntryId, NodeId, Term } from '../types.ts'
import { committedEntry } from './commit-by-vote.ts'
import { isPriorityExpired, recordVoteRequest } from './priority.ts'
import { hasIndexesFor } from './proposal.ts'
import type { Candidate, PreCandidate } from './role.ts'
import { leaderOf, type Raft, trace } from './state.ts'
import { becomeCandidate, becomePreCandidate } from './transitions.ts'

/**
 * Starts an election and returns null, or returns the reason why this node cannot. The target of a leadership
 * transfer skips the pre-vote (thesis §3.10).
 */
export function hup(raft: Raft, reason: ElectionReason): ElectionRefusal | 'already-leader' | null {
  if (raft.role.name === 'leader') return 'already-leader'
  const refusal = campaignRefusal(raft, reason)
  if (refusal !== null) trace(raft, { type: 'electionSkipped', reason: refusal })
  else campaign(raft, reason, raft.options.preVote && reason !== 'transfer')
  return refusal
}

function campaignRefusal(raft: Raft, reason: ElectionReason): ElectionRefusal | null {
  if (raft.ticks < raft.leaseExpiresAt && reason !== 'transfer') return 'in-lease'
  if (!isPromotable(raft)) return 'not-promotable'
  // A configuration change takes effect when it is applied, so this node's configuration is out of date.
  // Suppose that it still uses {1,2,3} while the others have added 4 and then 5. It could win with the votes
  // of {1,2} while {3,4,5} elect another leader in the same term (etcd#11284, etcd-io/raft#456).
  if (raft.log.hasUnappliedConfChange()) return 'unapplied-conf-change'
  if (reason === 'transfer' && mustAwaitCommit(raft)) return 'uncommitted-conf-change'
  if (raft.term >= Number.MAX_SAFE_INTEGER - 1) return 'term-overflow'
  return hasIndexesFor(raft.log, 1) ? null : 'index-overflow'
}

/**
 * Returns whether the target of a transfer must wait until it knows that a configuration change is committed.
 *
 * Suppose that it campaigned now. Its vote request would depose the leader, and the votes could carry the
 * commit of the change. The target would then abandon the election (see commit-by-vote.ts), and the cluster
 * would have no leader for an election timeout. The wait relies on a leader that repeats MsgTimeoutNow.
 */
function mustAwaitCommit({ log, options }: Raft): boolean {
  const { commitByVote, repeatTransferMessages } = options.deviations
  return commitByVote && repeatTransferMessages && log.hasUncommittedConfChange()
}

/** Returns whether this node may become leader: it is a voter and has no snapshot waiting to be installed. */
export function isPromotable(raft: Raft): boolean {
  return isVoter(raft.config, raft.id) && raft.log.unstable.snapshot === null
}

/**
 * Increments the term and requests votes from all voters (§5.2).
 * @param preVote - request non-binding votes for the next term instead, and keep the current term (thesis
 * §9.6)
 */
export function campaign(raft: Raft, reason: ElectionReason, preVote: boolean): void {
  if (preVote) becomePreCandidate(raft, reason)
  else becomeCandidate(raft, reason)
  trace(raft, { type: 'electionStarted', reason, preVote })
  const { id } = raft
  const term = preVote ? raft.term + 1 : raft.term
  const responseType = preVote ? 'MsgPreVoteResp' : 'MsgVoteResp'
  // Like any other vote, the candidate's own counts only once it is durable.
  raft.outbox.sendAfterPersist({ type: responseType, from: id, to: id, term, reject: false, committed: null })
  requestVotes(raft, raft.role as Candidate | PreCandidate)
}

/** Sends a vote or pre-vote request to each other voter that has not responded yet. */
export function requestVotes(raft: Raft, self: Candidate | PreCandidate): void {
  const { id, log, options } = raft
  const { lastIndex: lastLogIndex, lastTerm: lastLogTerm } = log
  const committed = committedEntry(raft)
  const preVote = self.name === 'pre-candidate'

  // Suppose that a request advertises entries that are not durable yet, and this node crashes and loses them
  // along with the new term. It restarts with a shorter log and campaigns in the same term again. The delayed
  // grants for the first request then elect a node that may lack committed entries (ADR 0008). With
  // synchronous writes, the Ready already holds the requests back until the write is durable.
  const sendBeforePersist = preVote || !options.deviations.durableVoteRequests || !options.asyncStorageWrites
  for (const to of voterIds(raft.config)) {
    if (to === id || self.votes.has(to)) continue
    const request: MsgVote | MsgPreVote = {
      type: preVote ? 'MsgPreVote' : 'MsgVote',
      from: id,
      to,
      term: preVote ? raft.term + 1 : raft.term,
      lastLogIndex,
      lastLogTerm,
      transfer: self.reason === 'transfer',
      priority: options.priority,
      committed,
    }
    if (sendBeforePersist) raft.outbox.send(request)
    else raft.outbox.sendAfterPersist(request)
  }
}

/**
 * Responds to a vote or pre-vote request. Neither node has to be in the other's configuration (thesis
 * §4.2.2).
 */
export function handleVoteRequest(raft: Raft, m: MsgVote | MsgPreVote): void {
  const preVote = m.type === 'MsgPreVote'
  const { priority } = raft.options
  // A node that cannot campaign must not block an election with its priority. The priorities are compared
  // first, because the last check reads all unapplied entries.
  const usesPriority =
    priority > m.priority && !isPriorityExpired(raft) && campaignRefusal(raft, 'timeout') === null
  const refusal = decideVote(m, {
    ownTerm: raft.term,
    vote: raft.vote,
    leader: leaderOf(raft),
    ownLast: { term: raft.log.lastTerm, index: raft.log.lastIndex },
    ownPriority: usesPriority ? priority : -Infinity,
  })
  recordVoteRequest(raft, refusal === 'lower-priority')
  if (refusal !== null) return rejectVote(raft, m, refusal)
  // A grant carries the requested term. Otherwise a pre-candidate would discard it as stale.
  respond(raft, m, m.term, false)
  trace(raft, { type: 'voteGranted', candidate: m.from, preVote, voteTerm: m.term })
  if (preVote) return // A pre-vote is not recorded and does not reset the election timer (thesis §9.6).
  raft.electionElapsed = 0
  raft.vote = m.from
}

/**
 * Rejects a request with the current term, so that a stale candidate catches up (figure 2).
 *
 * A stale pre-vote needs this response too. Suppose that one node has the longer log and another has the
 * higher term. The second cannot win, and the first never raises its term by pre-voting, so ignoring its
 * requests would leave the cluster without a leader (etcd#8501).
 */
export function rejectVote(raft: Raft, m: MsgVote | MsgPreVote, reason: VoteRejectReason): void {
  respond(raft, m, raft.term, true)
  const preVote = m.type === 'MsgPreVote'
  trace(raft, { type: 'voteRejected', candidate: m.from, preVote, voteTerm: m.term, reason })
}

/** The local state that decides a vote. */
export interface VoterState {
  readonly ownTerm: Term
  /** The candidate that this node voted for in `ownTerm`. */
  readonly vote: NodeId | null
  /** The leader of `ownTerm`, if known. */
  readonly leader: NodeId | null
  readonly ownLast: EntryId
  readonly ownPriority: number
}

/** Returns the reason to reject the request, or null to grant it. */
export function decideVote(m: MsgVote | MsgPreVote, voter: VoterState): VoteRejectReason | null {
  // One vote per term (§5.2). The same vote may be repeated in case the response was lost, and a pre-vote for
  // a later term does not conflict with it.
  if (voter.vote !== m.from && !(m.type === 'MsgPreVote' && m.term > voter.ownTerm)) {
    if (voter.vote !== null) return 'already-voted'
    if (voter.leader !== null) return 'leader-known'
  }
  const last = { term: m.lastLogTerm, index: m.lastLogIndex }
  // Election restriction (§5.4.1). A leader overwrites whatever conflicts with its log, so electing a
  // candidate that lacks a committed entry would lose that entry. Every quorum includes a node that has the
  // entry, and that node rejects the candidate here.
  if (!isUpToDate(last, voter.ownLast)) return 'stale-log'
  // Unlike in raft-rs, a leadership transfer overrides priorities (thesis §3.10).
  if (m.transfer) return null
  // Priority only breaks ties between equal logs. raft-rs applies it unless the candidate's log is longer.
  // There, a node with a longer log and a higher priority rejects a candidate with a higher last term, which
  // in turn rejects that node for its stale log. If each needs the other's vote, neither is ever elected.
  return isUpToDate(voter.ownLast, last) && voter.ownPriority > m.priority ? 'lower-priority' : null
}

/**
 * Returns whether the candidate's log is at least as up-to-date, comparing last terms and then lengths
 * (§5.4.1).
 */
export function isUpToDate(candidate: EntryId, own: EntryId): boolean {
  return candidate.term > own.term || (candidate.term === own.term && candidate.index >= own.index)
}

/** Records a vote response and returns the state of the election (§5.2). */
export function countVote(
  raft: Raft,
  self: Candidate | PreCandidate,
  m: MsgVoteResp | MsgPreVoteResp,
): VoteResult {
  const granted = !m.reject
  // Only a voter's first response counts, so duplicate or reordered messages cannot change its vote.
  if (!self.votes.has(m.from)) {
    self.votes.set(m.from, granted)
    trace(raft, { type: 'voteCounted', voter: m.from, granted, preVote: self.name === 'pre-candidate' })
  }
  return jointVote({ incoming: raft.config.voters, outgoing: raft.config.votersOutgoing }, self.votes)
}

function respond(raft: Raft, m: MsgVote | MsgPreVote, term: Term, reject: boolean): void {
  const type = m.type === 'MsgVote' ? 'MsgVoteResp' : 'MsgPreVoteResp'
  const committed = committedEntry(raft)
  raft.outbox.sendAfterPersist({ type, from: raft.id, to: m.from, term, reject, committed })
}
