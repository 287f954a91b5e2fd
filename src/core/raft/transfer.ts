/**
 * Leadership transfer: the leader brings the target up to date, then sends it MsgTimeoutNow (thesis §3.10).
 *
 * The leader drops proposals in the meantime. Otherwise the other voters could receive an entry that the
 * target lacks and reject it, after its higher term has already deposed the leader. A transfer is aborted
 * after an election timeout, so that a failed target cannot block proposals forever.
 */

import type { Progress } from '../tracker/progress.ts'
import type { NodeId } from '../types.ts'
import { maybeSendAppend } from './replication.ts'
import type { Leader } from './role.ts'
import { type Raft, trace } from './state.ts'

/** The reason why a leadership transfer was not started. */
export type TransferRefusal = 'no-leader' | 'not-a-voter' | 'already-leader' | 'in-progress'

/** Starts a transfer to `target` and returns null, or returns the reason why it was not started. */
export function startTransfer(raft: Raft, leader: Leader, target: NodeId): TransferRefusal | null {
  const progress = leader.progress.get(target)
  if (progress === undefined || progress.isLearner) return 'not-a-voter'
  if (leader.transferee === target) return 'in-progress'
  if (leader.transferee !== null) abortTransfer(raft, leader, 'replaced')
  if (target === raft.id) return 'already-leader'
  leader.transferee = target
  leader.transferElapsed = 0
  if (!raft.options.deviations.separateTransferTimer) raft.electionElapsed = 0
  trace(raft, { type: 'transferStarted', target })
  if (progress.match === raft.log.lastIndex) sendTimeoutNow(raft, leader, target)
  else maybeSendAppend(raft, progress)
  return null
}

/** Sends MsgTimeoutNow if this follower is the transfer target and has caught up. */
export function continueTransfer(raft: Raft, leader: Leader, progress: Progress): void {
  if (leader.transferee === progress.id && progress.match === raft.log.lastIndex)
    sendTimeoutNow(raft, leader, progress.id)
}

/**
 * Repeats MsgTimeoutNow after a heartbeat response from the transfer target.
 *
 * A response in this term shows that the target has not campaigned. The first message may be lost, or the
 * target may have ignored it because it had yet to apply a configuration change, such as its own promotion,
 * or to install a snapshot. Without a repetition, the leader would drop proposals until the transfer times
 * out, although the target is ready a moment later. A duplicate is harmless: once the target has campaigned,
 * the message has a stale term.
 */
export function repeatTimeoutNow(raft: Raft, leader: Leader, progress: Progress): void {
  if (raft.options.deviations.repeatTransferMessages) continueTransfer(raft, leader, progress)
}

/** Aborts the transfer in progress, so that the leader accepts proposals again. */
export function abortTransfer(raft: Raft, leader: Leader, reason: 'timeout' | 'replaced' | 'removed'): void {
  if (leader.transferee === null) return
  trace(raft, { type: 'transferAborted', target: leader.transferee, reason })
  leader.transferee = null
}

function sendTimeoutNow(raft: Raft, leader: Leader, to: NodeId): void {
  leader.timeoutNowSent = true
  raft.outbox.send({ type: 'MsgTimeoutNow', from: raft.id, to, term: raft.term })
}
