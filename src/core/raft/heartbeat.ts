/** Heartbeats suppress elections (§5.2), carry the commit index and confirm leadership for reads. */

import type { MsgHeartbeat, MsgHeartbeatResp, PeerMessage } from '../messages.ts'
import type { Progress } from '../tracker/progress.ts'
import type { NodeId } from '../types.ts'
import { commitTo } from './commit.ts'
import { renewPriority } from './priority.ts'
import type { Follower, Leader } from './role.ts'
import { leaderOf, type Raft, trace } from './state.ts'

/**
 * Sends a heartbeat to every peer. With lease-based reads, each broadcast starts a new round.
 * @param minRound - omit the peers that have not acknowledged this round
 */
export function broadcastHeartbeat(raft: Raft, leader: Leader, minRound = 0): void {
  const { reads } = leader
  const isLease = raft.options.readOnly === 'lease-based'
  if (isLease) {
    reads.nextRound()
    reads.recordSent(raft.ticks, raft.ticks - raft.options.electionTick)
  }
  // Repeat the latest round in every heartbeat, so that a lost heartbeat only delays a read.
  const context = isLease || reads.isWaiting ? reads.round : null
  for (const progress of leader.progress.all)
    if (progress.id !== raft.id && reads.acknowledgedRound(progress.id) >= minRound)
      sendHeartbeat(raft, progress, context)
}

/** Handles a heartbeat from the current leader and queues the response. */
export function handleHeartbeat(raft: Raft, m: MsgHeartbeat): void {
  commitTo(raft, m.commit)
  const { from, context } = m
  const response: MsgHeartbeatResp = {
    type: 'MsgHeartbeatResp',
    from: raft.id,
    to: from,
    term: raft.term,
    context,
  }
  if (context === null || raft.options.readOnly === 'safe' || !raft.options.deviations.followerLease)
    return raft.outbox.send(response)
  // The response extends the leader's lease, so this node must not vote until an election timeout has passed
  // (thesis §6.4.1). Otherwise a new leader could commit writes while the old one still serves reads from its
  // lease. The deadline cannot depend on the known leader, because any message with a higher term, such as a
  // delayed pre-vote rejection, makes this node forget its leader.
  raft.leaseExpiresAt = raft.ticks + raft.options.electionTick
  // A restarted node honors a lease only if it finds a HardState. If this node responded and then crashed
  // before its first write, it would restart without one and vote during the lease. The response therefore
  // waits for pending writes, unless a durable entry of this term proves that the term is durable. Term 1 is
  // excluded because a bootstrap snapshot has that term without a HardState.
  const { snapshot, stableTerm } = raft.log.unstable
  if (raft.term > 1 && snapshot === null && stableTerm === raft.term) raft.outbox.send(response)
  else raft.outbox.sendAfterPersist(response)
}

/**
 * Returns the sender if the message proves that it is the leader of that term (§5.2), otherwise null. A
 * snapshot without a replication session proves nothing, because an application can send one from any node.
 */
export function leaderImpliedBy(raft: Raft, m: PeerMessage): NodeId | null {
  if (m.type === 'MsgApp' || m.type === 'MsgHeartbeat') return m.from
  return m.type === 'MsgSnap' && (m.session !== null || !raft.options.deviations.replicationSessions)
    ? m.from
    : null
}

/** Resets the election timer and records the current leader (§5.2). */
export function recordLeaderContact(raft: Raft, self: Follower, m: PeerMessage): void {
  renewPriority(raft)
  raft.electionElapsed = 0
  const leader = leaderImpliedBy(raft, m) ?? self.leader
  if (self.leader === leader) return
  self.leader = leader
  trace(raft, { type: 'leaderChanged', leader: leaderOf(raft) })
}

function sendHeartbeat(raft: Raft, progress: Progress, context: number | null): void {
  // A heartbeat has no consistency check. Past its match index, the follower may have entries from a deposed
  // leader, or none at all. With the leader's full commit index it would apply those entries, or conclude
  // that it has lost its log (etcd#10166).
  const commit = Math.min(progress.match, raft.log.committed)
  raft.outbox.send({ type: 'MsgHeartbeat', from: raft.id, to: progress.id, term: raft.term, commit, context })
  progress.sentCommit(commit)
}
