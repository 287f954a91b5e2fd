/** Message handling for candidates (§5.2) and pre-candidates (thesis §9.6). */

import type { MsgPreVoteResp, MsgVoteResp } from '../messages.ts'
import type { DropReason } from '../trace.ts'
import { campaign, countVote } from './election.ts'
import { appendNoOp } from './proposal.ts'
import type { Candidate, PreCandidate, RoleMessage } from './role.ts'
import { type Raft, trace } from './state.ts'
import { becomeFollower, becomeLeader } from './transitions.ts'

/** Handles a message. Returns the reason if a proposal or read was dropped, otherwise null. */
export function stepCandidate(raft: Raft, self: Candidate | PreCandidate, m: RoleMessage): DropReason | null {
  switch (m.type) {
    case 'MsgVoteResp':
      // Votes and pre-votes are not interchangeable.
      if (self.name === 'candidate') handleVoteResponse(raft, self, m)
      return null
    case 'MsgPreVoteResp':
      if (self.name === 'pre-candidate') handlePreVoteResponse(raft, self, m)
      return null
    case 'MsgProp':
      trace(raft, { type: 'proposalDropped', reason: 'no-leader' })
      return 'no-leader'
    case 'MsgReadIndex':
      return 'no-leader'
    case 'MsgApp':
    case 'MsgHeartbeat':
    case 'MsgSnap': // Unreachable: step() has already converted this node to a follower.
    case 'MsgTransferLeader': // No leader to forward to.
    case 'MsgTimeoutNow': // Already campaigning.
    case 'MsgAppResp':
    case 'MsgHeartbeatResp':
    case 'MsgReadIndexResp': // Responses to a previous role.
      return null
  }
}

function handleVoteResponse(raft: Raft, self: Candidate, m: MsgVoteResp): void {
  const result = countVote(raft, self, m)
  // The candidate's own vote arrives only once its term is durable, and the peers' votes can form a quorum
  // before then. Suppose that it became leader now, replicated an entry and crashed. It would restart in the
  // previous term, could win the same term again, and would create a different entry with the same index and
  // term, which breaks Log Matching.
  if (result === 'won' && self.votes.has(raft.id)) {
    const leader = becomeLeader(raft)
    trace(raft, { type: 'leaderElected' })
    appendNoOp(raft, leader)
  } else if (result === 'lost') loseElection(raft, false)
}

function handlePreVoteResponse(raft: Raft, self: PreCandidate, m: MsgPreVoteResp): void {
  // A grant carries the term that was requested. Any other term belongs to an earlier pre-vote.
  if (!m.reject && m.term !== raft.term + 1) return
  const result = countVote(raft, self, m)
  if (result === 'won') campaign(raft, self.reason, false)
  else if (result === 'lost') loseElection(raft, true)
}

/** Reverts to follower in the current term. */
function loseElection(raft: Raft, preVote: boolean): void {
  trace(raft, { type: 'electionLost', preVote })
  becomeFollower(raft, raft.term, null)
}
