/** The logical clock, which drives all timeouts of the core. */

import { hup, isPromotable, requestVotes } from './election.ts'
import { broadcastHeartbeat } from './heartbeat.ts'
import { maybeLeaveJoint } from './membership.ts'
import { confirmReads } from './read-index.ts'
import type { Candidate, Leader } from './role.ts'
import { type Raft, trace } from './state.ts'
import { abortTransfer } from './transfer.ts'
import { becomeFollower } from './transitions.ts'

/** Advances the clock by one tick. */
export function tick(raft: Raft): void {
  raft.ticks++
  raft.electionElapsed++
  if (raft.role.name === 'leader') tickLeader(raft, raft.role)
  else if (raft.electionElapsed >= raft.randomizedElectionTimeout) onElectionTimeout(raft)
  else if (raft.role.name === 'candidate') tickCandidate(raft, raft.role)
}

/**
 * Repeats the vote requests of a leadership transfer. The cluster had a working leader until the transfer
 * began, and one lost message would otherwise leave it without any until the election times out.
 */
function tickCandidate(raft: Raft, candidate: Candidate): void {
  const { heartbeatTick, deviations } = raft.options
  if (candidate.reason !== 'transfer' || !deviations.repeatTransferMessages) return
  if (raft.electionElapsed % heartbeatTick === 0) requestVotes(raft, candidate)
}

/** Starts an election when the election timer expires (§5.2). */
function onElectionTimeout(raft: Raft): void {
  if (!isPromotable(raft)) return
  raft.electionElapsed = 0
  const refusal = hup(raft, 'timeout')

  // A node ignores vote requests while it knows a leader and its timer has recently restarted (thesis
  // §4.2.3). If a voter that cannot campaign remembered a crashed leader, it would ignore requests again
  // after each timeout, and a quorum that needs its vote could stay without a leader.
  if (refusal !== null && raft.options.deviations.forgetLeaderOnTimeout) becomeFollower(raft, raft.term, null)
}

function tickLeader(raft: Raft, leader: Leader): void {
  raft.firstPriorityRejectionAt = null
  raft.heartbeatElapsed++
  if (raft.electionElapsed >= raft.options.electionTick) {
    raft.electionElapsed = 0
    if (raft.options.checkQuorum) {
      const isStillLeader = checkQuorum(raft, leader)
      if (!isStillLeader) return
    }
    if (raft.options.deviations.retryAutoLeave) maybeLeaveJoint(raft, leader)
  }
  if (leader.transferee !== null) {
    leader.transferElapsed++
    // A transfer must complete within an election timeout (thesis §3.10).
    if (leader.transferElapsed >= raft.options.electionTick) abortTransfer(raft, leader, 'timeout')
  }
  if (raft.heartbeatElapsed >= raft.options.heartbeatTick) {
    raft.heartbeatElapsed = 0
    broadcastHeartbeat(raft, leader)
    // With lease-based reads, this broadcast starts the round that the waiting reads need. If the leader
    // alone is a quorum, no response may follow that would confirm those reads.
    confirmReads(raft, leader)
  }
}

/**
 * Steps down unless a quorum was active since the last check (thesis §6.2). Returns whether the node still
 * leads.
 */
function checkQuorum(raft: Raft, leader: Leader): boolean {
  const own = leader.progress.get(raft.id)
  if (own !== undefined) own.recentActive = true
  const active = leader.progress.quorumActive()
  for (const progress of leader.progress.all) if (progress !== own) progress.recentActive = false
  if (active) return true
  trace(raft, { type: 'steppedDown', reason: 'no-quorum' })
  becomeFollower(raft, raft.term, null)
  return false
}
