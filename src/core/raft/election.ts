/** Elections: standing for one, asking around first, and deciding for whom to vote (§5.2, §5.4.1, thesis §9.6). */

import type { MsgPreVote, MsgPreVoteResp, MsgVote, MsgVoteResp } from '../messages.ts'
import { jointVote } from '../quorum/joint.ts'
import type { VoteResult } from '../quorum/vote-result.ts'
import { isVoter, voterIds } from '../conf-state.ts'
import { hasRoomFor } from './proposal.ts'
import { committedEntry } from './commit-by-vote.ts'
import type { ElectionReason, ElectionRefusal, VoteRefusal } from '../trace.ts'
import type { EntryId, NodeId, Term } from '../types.ts'
import type { Candidate, PreCandidate } from './role.ts'
import { leaderOf, type Raft, trace } from './state.ts'
import { becomeCandidate, becomePreCandidate } from './transitions.ts'

/**
 * Stands for election, unless it leads already or must not: then it answers why. Who is told to by the leader does not ask
 * around first (thesis §3.10).
 */
export function hup(raft: Raft, reason: ElectionReason): ElectionRefusal | 'already-leader' | null {
  if (raft.role.name === 'leader') return 'already-leader'
  const why = whyHeldBack(raft, reason)
  if (why !== null) trace(raft, { type: 'electionHeldBack', why })
  else campaign(raft, reason, raft.options.preVote && reason !== 'transfer')
  return why
}

function whyHeldBack(raft: Raft, reason: ElectionReason): ElectionRefusal | null {
  if (raft.ticks < raft.promisedUntil && reason !== 'transfer') return 'promised'
  if (!isPromotable(raft)) return 'not-promotable'
  // Changes take effect when they are applied. Who has yet to apply a committed one might be elected by the majority of a
  // configuration that is none any more, beside a leader of the new one (etcd#11284, etcd-io/raft#456).
  if (raft.log.hasUnappliedConfChange()) return 'unapplied-conf-change'
  if (raft.term >= Number.MAX_SAFE_INTEGER - 1) return 'term-overflow'
  return hasRoomFor(raft.log, 1) ? null : 'index-overflow'
}

/** May this node become leader? Only a voter, and none that waits for a snapshot to be installed. */
export function isPromotable(raft: Raft): boolean {
  return isVoter(raft.config, raft.id) && raft.log.unstable.snapshot === null
}

/**
 * Raises the term and asks everybody for their vote, itself included (§5.2).
 * @param preVote - asks first whether they would vote for it in the next term, which binds nobody (thesis §9.6)
 */
export function campaign(raft: Raft, reason: ElectionReason, preVote: boolean): void {
  if (preVote) becomePreCandidate(raft, reason)
  else becomeCandidate(raft)
  trace(raft, { type: 'electionStarted', reason, preVote })
  const { id, log, options } = raft
  const { lastIndex: lastLogIndex, lastTerm: lastLogTerm } = log
  const committed = committedEntry(raft)
  const term = preVote ? raft.term + 1 : raft.term
  // What is asked for tells of our term and our log. Sent before they are durable, a crash can take both back, and grants
  // that arrive after it would elect a node that has lost what it was elected for.
  const early = preVote || options.requestVotesBeforePersist || !options.asyncStorageWrites
  const answer = preVote ? 'MsgPreVoteResp' : 'MsgVoteResp'
  // One's own vote counts like any other: when it is durable, and not before.
  raft.outbox.sendAfterPersist({ type: answer, from: id, to: id, term, reject: false, committed: null })
  for (const to of voterIds(raft.config)) {
    if (to === id) continue
    const request: MsgVote | MsgPreVote = {
      type: preVote ? 'MsgPreVote' : 'MsgVote',
      from: id,
      to,
      term,
      lastLogIndex,
      lastLogTerm,
      transfer: reason === 'transfer',
      priority: raft.priority,
      committed,
    }
    if (early) raft.outbox.send(request)
    else raft.outbox.sendAfterPersist(request)
  }
}

/** Answers a request for a vote or a pre-vote. Who asks need not be in our configuration, nor we in theirs (thesis §4.2.2). */
export function handleVoteRequest(raft: Raft, m: MsgVote | MsgPreVote): void {
  const preVote = m.type === 'MsgPreVote'
  const refusal = decideVote(m, {
    ownTerm: raft.term,
    vote: raft.vote,
    leader: leaderOf(raft),
    ownLast: { term: raft.log.lastTerm, index: raft.log.lastIndex },
    // Who may not stand for election has nothing to gain by refusing, and the others might wait for its vote for ever.
    ownPriority: isPromotable(raft) ? raft.priority : -Infinity,
  })
  if (refusal !== null) return refuseVote(raft, m, refusal)
  // A grant carries the term that was asked about, or a pre-candidate would take it for stale.
  respond(raft, m, m.term, false)
  trace(raft, { type: 'voteGranted', candidate: m.from, preVote, voteTerm: m.term })
  if (preVote) return // thesis §9.6: it binds nobody, and holds nobody's own election up
  raft.electionElapsed = 0
  raft.vote = m.from
}

/**
 * Answers no, with our own term (figure 2). Who asks in a term that is over learns of ours by that: not to answer a pre-vote
 * could keep both from ever being elected (etcd#8501).
 */
export function refuseVote(raft: Raft, m: MsgVote | MsgPreVote, why: VoteRefusal): void {
  respond(raft, m, raft.term, true)
  const preVote = m.type === 'MsgPreVote'
  trace(raft, { type: 'voteRefused', candidate: m.from, preVote, voteTerm: m.term, why })
}

/** What a vote is decided by, beside the request. */
export interface Voter {
  readonly ownTerm: Term
  /** Whom we have voted for in our term. */
  readonly vote: NodeId | null
  /** The leader of our term, if we know it. */
  readonly leader: NodeId | null
  readonly ownLast: EntryId
  readonly ownPriority: number
}

/** Why the vote is refused, or null if it is granted. */
export function decideVote(m: MsgVote | MsgPreVote, voter: Voter): VoteRefusal | null {
  // §5.2: one vote per term. To repeat it is safe, and needed if the answer was lost. A pre-vote is about a later term.
  if (voter.vote !== m.from && !(m.type === 'MsgPreVote' && m.term > voter.ownTerm)) {
    if (voter.vote !== null) return 'already-voted'
    // There is a leader in this very term, so there is nothing to vote about.
    if (voter.leader !== null) return 'leader-known'
  }
  const last = { term: m.lastLogTerm, index: m.lastLogIndex }
  // §5.4.1: never help somebody to lead who may miss what is committed.
  if (!isUpToDate(last, voter.ownLast)) return 'stale-log'
  // thesis §3.10: the leader has chosen its successor. Differs from raft-rs, where the voters may then still refuse it.
  if (m.transfer) return null
  // Of two logs that are equal, the node of higher priority is to lead. Differs from raft-rs, which asks for the longer log
  // here: of two nodes, one with the later and one with the longer log, then neither might get the other's vote.
  return isUpToDate(voter.ownLast, last) && voter.ownPriority > m.priority ? 'lower-priority' : null
}

/** Is `candidate`'s log at least as up-to-date as `own`? (§5.4.1: the later last term wins, then the longer log.) */
export function isUpToDate(candidate: EntryId, own: EntryId): boolean {
  return candidate.term > own.term || (candidate.term === own.term && candidate.index >= own.index)
}

/** Counts an answer to a request for a vote, and says how the election stands (§5.2). */
export function countVote(
  raft: Raft,
  self: Candidate | PreCandidate,
  m: MsgVoteResp | MsgPreVoteResp,
): VoteResult {
  const granted = !m.reject
  // The first answer of a node stands: a repeated or reordered one cannot take it back.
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
