/**
 * The leader's side of log replication (§5.3).
 *
 * A leader defers its MsgApps, its own acknowledgment and the heartbeat rounds for reads until the next Ready
 * (ADR 0007). A MsgApp that would carry only a new commit index waits for one more Ready. Applications often
 * propose in response to applying an entry, and one message then carries both. There are two exceptions:
 *
 * - The commit of a configuration change is sent immediately, because the leader stops sending to a removed
 *   member once it applies the change.
 * - With `asyncStorageWrites`, the next Ready does not wait for the apply, so the core adds no delay.
 *   `RaftNode` instead holds empty MsgApps for up to one tick.
 *
 * The leader ignores a response with another session (ADR 0005), and accepts one without a session.
 * Heartbeats carry none, so a delayed one can announce a commit index beyond the log of a node that reuses an
 * id with an empty disk, which stops that node with `ERR_LOG_LOST`.
 */

import { payloadsSize } from '../entry-size.ts'
import type { MsgAppResp, MsgAppRespAccept, MsgAppRespReject } from '../messages.ts'
import type { Progress } from '../tracker/progress.ts'
import { emptyArray, type LogIndex } from '../types.ts'
import { acknowledge } from './append-entries.ts'
import { maybeCommit } from './commit.ts'
import { resumeReadsAfterCommit } from './read-index.ts'
import type { Leader } from './role.ts'
import { maybeSendSnapshot } from './snapshot.ts'
import type { Raft } from './state.ts'

/**
 * Sends new entries and the commit index to every peer. With `coalesceAppends`, defers this to the next
 * Ready.
 */
export function broadcastAppend(raft: Raft, leader: Leader): void {
  if (raft.options.deviations.coalesceAppends) {
    leader.appendsDue = true
    return
  }
  for (const progress of leader.progress.all) if (progress.id !== raft.id) maybeSendAppend(raft, progress)
}

/**
 * Sends the appends deferred by `coalesceAppends`, up to each follower's flow control limit.
 * @param announceUpTo - the commit index that followers must learn now, even by an empty MsgApp. It lags one
 * Ready behind, because applying an entry often triggers a new proposal, whose MsgApp carries the newer
 * commit index for free.
 */
export function flushAppends(raft: Raft, leader: Leader, announceUpTo: LogIndex): void {
  // With synchronous writes, `advance` performs the leader's own acknowledgment.
  if (leader.selfAckDue && raft.options.asyncStorageWrites) acknowledgeSelf(raft, leader)
  if (!leader.appendsDue) return
  const { committed } = raft.log
  // Announce a committed configuration change immediately: once it is applied, a removed node receives
  // nothing more.
  const commitToSend = announceUpTo < leader.pendingConfIndex ? committed : announceUpTo
  // If the latest commit index is held back, a later flush must still announce it.
  leader.appendsDue = commitToSend < committed
  for (const progress of leader.progress.all) {
    if (progress.id === raft.id) continue
    // Send an empty MsgApp only if it advances the follower's commit index.
    const isSent = maybeSendAppend(raft, progress, progress.canBumpCommit(commitToSend))
    if (isSent) sendWhilePossible(raft, progress)
  }
}

/**
 * Sends one MsgApp, or a snapshot if the entries are compacted. Returns whether a message was sent.
 * @param sendIfEmpty - send even without entries, to probe the follower or update its commit index
 */
export function maybeSendAppend(raft: Raft, progress: Progress, sendIfEmpty = true): boolean {
  if (progress.paused) return false

  const { log } = raft
  const prevLogIndex = progress.next - 1
  const prevLogTerm = log.term(prevLogIndex)
  if (typeof prevLogTerm === 'string') return maybeSendSnapshot(raft, progress)

  // A probe with 1 MiB of entries takes eight seconds at 1 Mbit/s, and heartbeat responses arrive meanwhile.
  // If each of them repeated the entries, the link would carry little but copies. An empty MsgApp probes just
  // as well: if the entries were lost, the follower accepts it, and the leader resends them in
  // StateReplicate.
  const isRepeatedProbe = progress.hasSentProbe && raft.options.deviations.emptyRepeatedProbe
  // If every message of a full in-flight window is lost, no acknowledgment arrives to free it. An empty
  // MsgApp is still allowed: the follower rejects it, and the leader probes and resends the entries.
  const entries =
    progress.full || isRepeatedProbe ? emptyArray : log.entriesFrom(progress.next, raft.options.maxSizePerMsg)
  if (entries.length === 0 && !sendIfEmpty) return false
  // Storage may have been compacted since the term lookup.
  if (entries === 'compacted') return maybeSendSnapshot(raft, progress)

  const { id: to, session } = progress
  const commit = log.committed
  raft.outbox.send({
    type: 'MsgApp',
    from: raft.id,
    to,
    term: raft.term,
    session,
    prevLogIndex,
    prevLogTerm,
    entries,
    commit,
  })
  progress.sentEntries(entries.length, payloadsSize(entries), commit)
  return true
}

/**
 * Queues the leader's acknowledgment of its own entries, which counts only after they are durable (thesis
 * §10.2.1).
 *
 * The leader writes in parallel with its followers. If it counted itself at once, a single follower of three
 * voters would complete the quorum. A crash before the leader's write would leave the committed entry on that
 * follower alone, and the other two could elect a leader without it (etcd#14370).
 */
export function acknowledgeSelf(raft: Raft, leader: Leader): void {
  leader.selfAckDue = false
  acknowledge(raft, { from: raft.id, session: null }, raft.log.lastIndex)
}

/** Handles a MsgAppResp from a follower or the leader itself. Returns whether replication made progress. */
export function handleAppendResponse(raft: Raft, leader: Leader, progress: Progress, m: MsgAppResp): boolean {
  // Suppose that a follower is removed and added again with an empty log, all in one term. A delayed
  // acknowledgment from before the removal passes the term check, and counting it could commit an entry that
  // no quorum has. Each Progress has its own session, which exposes such a response (ADR 0005).
  if (m.session !== null && m.session !== progress.session) return false
  progress.recentActive = true
  // Detect peers without session support. An acceptance without a session is inconclusive, because it may be
  // the response to a snapshot that the application sent.
  if (m.session !== null || m.reject) progress.echoesSession = m.session !== null
  if (!m.reject) return handleAccept(raft, leader, progress, m)
  handleReject(raft, progress, m)
  return false
}

/** Marks the follower as active and resumes replication, in case earlier messages were lost. */
export function handleHeartbeatResponse(raft: Raft, progress: Progress): void {
  progress.recentActive = true
  progress.resume()
  // Probe even an up-to-date follower, because only a MsgAppResp ends StateProbe.
  if (progress.match < raft.log.lastIndex || progress.state.name === 'StateProbe')
    maybeSendAppend(raft, progress)
}

/** Moves `next` back, skipping whole terms, and probes again (§5.3). */
function handleReject(raft: Raft, progress: Progress, m: MsgAppRespReject): void {
  // The follower's entries up to the hint have at most the hint's term, so local entries of later terms
  // cannot match. Term 0 means that the term at the hint is unknown.
  const hint = m.hint.term > 0 ? raft.log.findConflictByTerm(m.hint.index, m.hint.term).index : m.hint.index
  const hasMovedBack = progress.maybeDecrement(m.rejected, hint)
  if (!hasMovedBack) return
  if (progress.state.name === 'StateReplicate') progress.becomeProbe()
  maybeSendAppend(raft, progress)
}

function handleAccept(raft: Raft, leader: Leader, progress: Progress, m: MsgAppRespAccept): boolean {
  // A follower that is up to date can be in StateProbe, for example after `reportUnreachable`. Its response
  // does not raise the match index, but must still end the probe, or it stays there until the next proposal
  // (etcd-io/raft#52).
  const confirmsMatch = progress.match === m.match && progress.state.name === 'StateProbe'
  const hasAdvanced = progress.maybeUpdate(m.match)
  if (!hasAdvanced && !confirmsMatch) return false
  if (progress.state.name === 'StateProbe') progress.becomeReplicate()
  else if (progress.state.name === 'StateReplicate') progress.freeInflights(m.match)
  // StateSnapshot ends once the follower can continue from the log, whichever snapshot it installed.
  else if (progress.match + 1 >= raft.log.firstIndex) progress.becomeReplicate()

  const isSelf = progress.id === raft.id
  const hasCommitted = maybeCommit(raft, leader)
  if (hasCommitted) {
    resumeReadsAfterCommit(raft, leader)
    broadcastAppend(raft, leader)
  } else if (!isSelf && raft.options.deviations.coalesceAppends) {
    // Nothing new is committed, but this follower may still lack entries or the current commit index.
    leader.appendsDue ||= progress.next < raft.log.next || progress.canBumpCommit(raft.log.committed)
  } else if (!isSelf && progress.canBumpCommit(raft.log.committed)) {
    maybeSendAppend(raft, progress)
  }
  // The acknowledgment may have freed several slots of the in-flight window.
  if (!isSelf && !raft.options.deviations.coalesceAppends) sendWhilePossible(raft, progress)
  return true
}

function sendWhilePossible(raft: Raft, progress: Progress): void {
  while (progress.next < raft.log.next) {
    const isSent = maybeSendAppend(raft, progress, false)
    if (!isSent) break
  }
}
