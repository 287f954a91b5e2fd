/**
 * Configuration changes (thesis §4.1). As in etcd/raft, a change takes effect when it is applied. In the
 * paper it takes effect when it is appended (ADR 0004). Two rules follow:
 *
 * - A leader accepts no change while an earlier one may be unapplied (`pendingConfIndex`).
 * - A node with a committed but unapplied change does not campaign (`hup`). It still votes, forgets its
 *   leader at its election timeout, and does not use its priority. Otherwise a slow state machine could block
 *   every election that needs its vote.
 *
 * A leader that removes itself stays leader until one more entry commits, because it may be the only node
 * that knows the change is committed. If it is partitioned or restarts before then, it becomes a follower and
 * may have a longer log than the remaining voters. It must still reject their vote requests, because a leader
 * that had not applied the change may have counted its acknowledgments. Granting the vote could lose a
 * committed entry.
 *
 * The cluster recovers without that vote. In any majority of the remaining voters, the one with the most
 * up-to-date log has every entry that the removed node knows to be committed. That voter requests the removed
 * node's vote, learns the commit index from the rejection (commit-by-vote.ts), applies the change, and no
 * longer needs the vote.
 *
 * The commit index is normally written without a sync, because a restarted node relearns it. However, an
 * operator stops a removed node once the remaining nodes show the change, and a power loss must not make them
 * depend on it again. The write that precedes applying a change therefore sets `mustSync`. With asynchronous
 * writes, the change is withheld until a commit index that covers it is durable (`RaftLog.barrier`).
 */

import { canonicalConfState, isVoter } from '../conf-state.ts'
import { changeConfig } from '../confchange/changer.ts'
import type { ByteCount, ConfChangeEntry, ConfState, LogIndex } from '../types.ts'
import { maybeCommit } from './commit.ts'
import { appendNoOp, proposeOnLeader } from './proposal.ts'
import { confirmReads, resumeReadsAfterCommit } from './read-index.ts'
import { broadcastAppend, maybeSendAppend } from './replication.ts'
import type { Leader } from './role.ts'
import { type Raft, trace } from './state.ts'
import { abortTransfer } from './transfer.ts'
import { becomeFollower } from './transitions.ts'

/**
 * Applies a committed configuration change. Throws ConfChangeError, with no effect, if the change is invalid.
 */
export function applyConfChange(raft: Raft, entry: ConfChangeEntry): ConfState {
  // Suppose that a Ready commits this change, and a newer snapshot is installed before the application
  // applies it. The snapshot includes this change and later ones. Applying the change now could, for example,
  // add back a node that a later change removed (etcd#11510).
  if (entry.index <= raft.appliedConfigIndex) return raft.appliedConfig
  const { config, fresh } = changeConfig(raft.appliedConfig, entry.change)
  raft.appliedConfig = config
  raft.appliedConfigIndex = entry.index
  // A pending snapshot has already activated a newer configuration. Still return the configuration as of this
  // entry, because the application may store it in a snapshot.
  if (entry.index <= raft.configIndex) return config
  raft.configIndex = entry.index
  switchConfig(raft, config, fresh)
  return config
}

/** Marks a committed configuration change as applied without changing the configuration. */
export function skipConfChange(raft: Raft, entry: ConfChangeEntry): ConfState {
  raft.configIndex = Math.max(raft.configIndex, entry.index)
  raft.appliedConfigIndex = Math.max(raft.appliedConfigIndex, entry.index)
  return raft.appliedConfig
}

/** Activates the configuration of a received snapshot. */
export function restoreConfig(raft: Raft, confState: ConfState, index: LogIndex): void {
  raft.configIndex = index
  switchConfig(raft, canonicalConfState(confState), new Set())
}

/** Updates the applied configuration after the application has installed a snapshot. */
export function installConfig(raft: Raft, confState: ConfState, index: LogIndex): void {
  if (index <= raft.appliedConfigIndex) return
  raft.appliedConfig = canonicalConfState(confState)
  raft.appliedConfigIndex = index
}

/**
 * Records that the entries up to `index` are applied.
 * @param size - their encoded size, counted against `maxCommittedSizePerReady`
 * @param payload - their payload size, counted against `maxUncommittedSize`
 */
export function appliedTo(raft: Raft, index: LogIndex, size: ByteCount, payload: ByteCount): void {
  const { log, role } = raft
  log.appliedTo(Math.max(index, log.applied), size)
  if (role.name !== 'leader') return
  // Clamp at 0: entries from earlier terms were never counted.
  role.uncommittedSize = Math.max(0, role.uncommittedSize - payload)
  maybeLeaveJoint(raft, role)
}

/**
 * Proposes to leave an applied joint configuration that has `autoLeave` set (thesis §4.3).
 *
 * The proposal can be dropped, for example during a leadership transfer. Every later apply retries it
 * (etcd#12136). An idle cluster applies nothing more and would stay joint, so the leader also retries once
 * per election timeout.
 */
export function maybeLeaveJoint(raft: Raft, leader: Leader): void {
  if (raft.config.autoLeave && raft.log.applied >= leader.pendingConfIndex)
    proposeOnLeader(raft, leader, [{ type: 'EntryConfChangeV2', change: null }])
}

function switchConfig(raft: Raft, config: ConfState, fresh: ReadonlySet<number>): void {
  raft.config = config
  trace(raft, { type: 'configChanged', confState: config })
  if (raft.role.name === 'leader') reconfigureLeader(raft, raft.role, fresh)
}

/** Updates the leader's state for a new configuration. */
function reconfigureLeader(raft: Raft, leader: Leader, fresh: ReadonlySet<number>): void {
  const { config } = raft
  // New members are probed from the end of the log. They start as active, so that they cannot fail the next
  // quorum check.
  leader.progress.reconfigure(config, fresh, Math.max(raft.log.lastIndex, 1), true)
  if (leader.transferee !== null && !isVoter(config, leader.transferee))
    abortTransfer(raft, leader, 'removed')
  const isRemovedOrDemoted = leader.progress.get(raft.id)?.isLearner ?? true
  // A removed leader manages the cluster without counting itself until it steps down (thesis §4.2.2).
  if (isRemovedOrDemoted && raft.options.stepDownOnRemoval) startStepDownOnRemoval(raft, leader)
  if (isRemovedOrDemoted && !raft.options.deviations.deferredStepDown) return
  // A smaller quorum may be enough to confirm pending reads and commit pending entries.
  confirmReads(raft, leader)
  const hasCommitted = maybeCommit(raft, leader)
  if (hasCommitted) {
    resumeReadsAfterCommit(raft, leader)
    return broadcastAppend(raft, leader)
  }
  // Probe new members now instead of at the next heartbeat.
  for (const progress of leader.progress.all)
    if (progress.id !== raft.id) maybeSendAppend(raft, progress, false)
}

/**
 * Starts stepping down after the leader has applied its own removal or demotion (thesis §4.2.2).
 *
 * Suppose that the leader of {1,2} removes itself, steps down at once and is shut down. Node 2 may not know
 * that the change is committed, so it still needs the vote of node 1 and can never be elected. The leader
 * therefore commits one more entry first. Followers persist that entry atomically with the commit index, so
 * once it commits, a quorum of the new configuration durably knows of the change.
 */
export function startStepDownOnRemoval(raft: Raft, leader: Leader): void {
  if (!raft.options.deviations.deferredStepDown) return stepDownOnRemoval(raft)
  if (leader.stepDownIndex !== null) return
  leader.stepDownIndex = raft.log.lastIndex + 1
  appendNoOp(raft, leader)
}

/** Steps down if this leader was removed and its final entry is committed. */
export function maybeStepDownOnRemoval(raft: Raft, { stepDownIndex }: Leader): void {
  if (stepDownIndex !== null && raft.log.committed >= stepDownIndex) stepDownOnRemoval(raft)
}

function stepDownOnRemoval(raft: Raft): void {
  trace(raft, { type: 'steppedDown', reason: 'removed' })
  becomeFollower(raft, raft.term, null)
}
