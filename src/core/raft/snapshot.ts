/**
 * The leader's side of snapshot transfer (§7), and the transport's delivery reports.
 *
 * etcd/raft and raft-rs reject a snapshot whose configuration does not include them. A quorate follower
 * accepts one that carries a session (ADR 0005), since the change that adds it follows in the log. The leader
 * therefore withholds such a snapshot from a peer that responds without a session, and `RaftNode` takes a
 * newer one.
 */

import { isMember } from '../conf-state.ts'
import { invalidStorageResult } from '../log/checked-reader.ts'
import type { Progress } from '../tracker/progress.ts'
import type { NodeId } from '../types.ts'
import type { Leader } from './role.ts'
import { type Raft, trace } from './state.ts'

/** Sends a snapshot to a follower that needs compacted entries. Returns whether it was sent. */
export function maybeSendSnapshot(raft: Raft, progress: Progress): boolean {
  // Snapshots are expensive, and an inactive follower is unlikely to receive one.
  if (!progress.recentActive) return false
  const snapshot = raft.log.snapshot()
  if (snapshot === 'temporarily-unavailable') return false

  // With a gap between the snapshot and the log, the follower could never catch up.
  if (snapshot.index + 1 < raft.log.firstIndex) {
    throw invalidStorageResult(
      'snapshot()',
      `the snapshot ends at index ${snapshot.index} and the log starts at ${raft.log.firstIndex}`,
      snapshot,
    )
  }
  // The receiver would apply the next configuration change to an empty configuration and could elect itself.
  if (snapshot.index > 0 && snapshot.confState.voters.length === 0) {
    throw invalidStorageResult(
      'snapshot()',
      `the snapshot at index ${snapshot.index} has no voters`,
      snapshot,
    )
  }

  const { id: to, session } = progress
  // A peer that does not echo its session runs etcd/raft or raft-rs. Those reject a snapshot that does not
  // list them as a member, so it would be resent forever (ADR 0005).
  if (session !== null && !progress.echoesSession && !isMember(snapshot.confState, to)) {
    trace(raft, { type: 'snapshotWithheld', to, index: snapshot.index })
    return false
  }

  progress.becomeSnapshot(snapshot.index)
  raft.outbox.send({ type: 'MsgSnap', from: raft.id, to, term: raft.term, session, snapshot })
  trace(raft, { type: 'snapshotSent', to, index: snapshot.index })
  return true
}

/** Returns the follower to StateProbe after the application reports the result of a snapshot transfer. */
export function handleSnapshotStatus(leader: Leader, id: NodeId, outcome: 'finish' | 'failure'): void {
  const progress = leader.progress.get(id)
  if (progress?.state.name !== 'StateSnapshot') return
  if (outcome === 'finish') progress.becomeProbe()
  else progress.snapshotFailed()
  // Wait for the MsgAppResp after a success, or for the next heartbeat response after a failure.
  progress.pause()
}

/** Stops pipelining to a follower that the transport cannot reach. */
export function handleUnreachable(leader: Leader, id: NodeId): void {
  const progress = leader.progress.get(id)
  if (progress?.state.name === 'StateReplicate') progress.becomeProbe()
}
