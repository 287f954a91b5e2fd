/**
 * ReadIndex: the leader confirms its leadership, then returns the index that a read must wait for (thesis
 * §6.4).
 *
 * A partitioned leader may not know that it has been replaced, and its state lacks the new leader's writes.
 * It therefore waits until a quorum answers a heartbeat that was sent after the read arrived. That proves
 * that no later leader had been elected when the read began.
 *
 * No read is confirmed until the leader has committed an entry in its own term, even if it is the only voter.
 * A follower's read needs no round if it and the leader are a quorum. The reader then counts toward the
 * quorum, so a `RaftNode` accepts a read only from the member's accepted process, and relays none.
 */

import { isSoleVoter } from '../conf-state.ts'
import type { MsgHeartbeatResp, MsgReadIndexResp } from '../messages.ts'
import type { LogIndex, NodeId } from '../types.ts'
import { hasCommittedInTerm } from './commit.ts'
import { broadcastHeartbeat } from './heartbeat.ts'
import type { ReadRequest } from './read-only.ts'
import type { Leader } from './role.ts'
import type { Raft } from './state.ts'

/** Handles a local or forwarded read request on the leader. */
export function handleReadIndex(raft: Raft, leader: Leader, request: ReadRequest): void {
  // Suppose that the previous leader committed a write, answered the client, and crashed before it sent the
  // commit index. This leader has the entry but does not know that it is committed, so a read at its commit
  // index would miss the write. Once an entry of its own term commits, the commit index covers all earlier
  // entries (§8).
  if (!hasCommittedInTerm(raft)) leader.reads.awaitingCommit.push(request)
  else confirmLeadership(raft, leader, request)
}

/** Resumes the reads that were waiting for the first commit of this term. */
export function resumeReadsAfterCommit(raft: Raft, leader: Leader): void {
  if (leader.reads.awaitingCommit.length === 0 || !hasCommittedInTerm(raft)) return
  for (const request of leader.reads.awaitingCommit.splice(0)) confirmLeadership(raft, leader, request)
}

/** Records a heartbeat response and completes the reads that it confirms. */
export function acknowledgeRound(raft: Raft, leader: Leader, m: MsgHeartbeatResp): void {
  // This implementation sends only round numbers as context.
  if (typeof m.context !== 'number') return
  leader.reads.acknowledge(m.from, m.context)
  confirmReads(raft, leader)
}

/** Completes the reads whose round a quorum has acknowledged. */
export function confirmReads(raft: Raft, leader: Leader): void {
  if (!leader.reads.isWaiting) return
  for (const read of leader.reads.confirm(confirmedRound(raft, leader))) respond(raft, read, read.index)
}

/**
 * Sends one heartbeat round for all reads received since the previous round.
 *
 * It goes only to the peers that have acknowledged the last confirmed round. They form a quorum, and under
 * load they are the fastest one. Thousands of rounds per second would otherwise fill a slow link. If one of
 * those peers fails, the next periodic heartbeat repeats the round to all.
 */
export function flushReadRound(raft: Raft, leader: Leader): void {
  if (!leader.reads.roundDue) return
  const confirmed = confirmedRound(raft, leader)
  if (raft.options.readOnly === 'safe') leader.reads.nextRound()
  broadcastHeartbeat(raft, leader, confirmed)
  // The leader alone may be a quorum.
  confirmReads(raft, leader)
}

/** Reports a forwarded read that the leader has confirmed. */
export function handleReadIndexResponse(raft: Raft, m: MsgReadIndexResp): void {
  raft.readStates.push({ index: m.index, context: m.context })
}

function confirmLeadership(raft: Raft, leader: Leader, request: ReadRequest): void {
  const { committed } = raft.log
  // If this node is the only voter, no other leader can exist.
  const hasQuorum = isSoleVoter(raft.config, raft.id) || isQuorumWithReader(raft, leader, request.from)
  if (hasQuorum || (request.requireQuorum !== true && hasLease(raft, leader)))
    return respond(raft, request, committed)
  leader.reads.add(request, committed)
  if (!raft.options.deviations.coalesceAppends) flushReadRound(raft, leader)
}

/**
 * Returns whether this node and the follower that reads are a quorum, as with three voters.
 *
 * The response then proves what a heartbeat would, without a clock. This node sends it in its term, and the
 * follower ignores it if its own term is later (§5.1). If the follower accepts it, neither node had voted in
 * a later term when the read began. Any later leader needs one of those two votes, so none had been elected.
 *
 * That does not hold for a learner, or for two of five voters. The others could have elected a leader and
 * committed a write, which the read would miss.
 */
function isQuorumWithReader(raft: Raft, leader: Leader, reader: NodeId): boolean {
  if (reader === raft.id || !raft.options.deviations.readerCompletesQuorum) return false
  return leader.progress.majorityOf(({ id }) => Number(id === raft.id || id === reader)) === 1
}

/**
 * Returns whether a quorum acknowledged a heartbeat so recently that it cannot have elected another leader
 * (thesis §6.4.1).
 *
 * The lease starts when the heartbeat was sent. If it started when the responses arrived, a delayed response
 * would extend it past the time at which the followers vote again. Followers wait `electionTick` ticks, but
 * their first tick may fire immediately, so the lease is one tick shorter.
 */
function hasLease(raft: Raft, leader: Leader): boolean {
  // The target of a transfer is elected without waiting for the lease to expire (thesis §3.10), and can
  // commit writes before this node hears of it. Aborting the transfer does not restore the lease, because
  // MsgTimeoutNow may still be in transit.
  if (raft.options.readOnly !== 'lease-based' || leader.timeoutNowSent) return false
  const start = leader.reads.leaseStart(confirmedRound(raft, leader))
  return start !== null && raft.ticks - start < raft.options.electionTick - 1
}

/** Returns the latest round acknowledged by a quorum. The leader implicitly acknowledges every round. */
function confirmedRound(raft: Raft, leader: Leader): number {
  const { reads } = leader
  return leader.progress.majorityOf(({ id }) => (id === raft.id ? reads.round : reads.acknowledgedRound(id)))
}

function respond(raft: Raft, request: ReadRequest, index: LogIndex): void {
  const { from, context } = request
  if (from === raft.id) raft.readStates.push({ index, context })
  else
    raft.outbox.send({ type: 'MsgReadIndexResp', from: raft.id, to: from, term: raft.term, index, context })
}
