/** The follower's side of log replication (§5.3). */

import type { MsgApp } from '../messages.ts'
import type { Entry, LogIndex, NodeId } from '../types.ts'
import { commitTo } from './commit.ts'
import { type Raft, trace } from './state.ts'

/** The fields of a MsgApp or MsgSnap that its response needs. */
type Request = Pick<MsgApp, 'from' | 'session'>

/** Handles a MsgApp from the current leader and queues the response. */
export function handleAppend(raft: Raft, m: MsgApp): void {
  const { log } = raft
  if (m.prevLogIndex < log.committed) {
    // A delayed or duplicate message. Both logs agree up to the commit index (Leader Completeness, §5.4).
    return acknowledge(raft, m, log.committed)
  }
  if (!log.matches(m.prevLogIndex, m.prevLogTerm)) return reject(raft, m)
  appendMissing(raft, m.entries)
  const lastNew = m.prevLogIndex + m.entries.length
  // Local entries after `lastNew` may still conflict with the leader's log, so they cannot be committed (figure 2).
  commitTo(raft, Math.min(m.commit, lastNew))
  acknowledge(raft, m, lastNew)
}

/**
 * Appends the entries that the log lacks. Truncates only on a conflict, so that a delayed message cannot remove
 * entries that this node has already acknowledged (§5.3).
 */
function appendMissing(raft: Raft, entries: readonly Entry[]): void {
  const { log } = raft
  const conflict = log.findConflict(entries)
  if (conflict === null) return
  const { index: first } = entries[0] as Entry
  const { next } = log
  const missing = conflict === first ? entries : entries.slice(conflict - first)
  log.append(missing)
  if (raft.options.trace === null) return
  trace(raft, { type: 'entriesAppended', entries: missing, truncatedFrom: conflict < next ? conflict : null })
}

/** Acknowledges the entries up to `match` once they are durable. */
export function acknowledge(raft: Raft, { from: to, session }: Request, match: LogIndex): void {
  raft.outbox.sendAfterPersist({
    type: 'MsgAppResp',
    from: raft.id,
    to,
    term: raft.term,
    session,
    reject: false,
    match,
  })
}

/** Rejects a MsgApp with a hint that limits probing to one round trip per conflicting term (§5.3). */
function reject(raft: Raft, m: MsgApp): void {
  const { from: to, session, prevLogIndex: rejected } = m
  const hint = raft.log.findConflictByTerm(Math.min(rejected, raft.log.lastIndex), m.prevLogTerm)
  raft.outbox.sendAfterPersist({
    type: 'MsgAppResp',
    from: raft.id,
    to,
    term: raft.term,
    session,
    reject: true,
    rejected,
    hint,
  })
  trace(raft, { type: 'appendRejected', leader: to, prevLogIndex: rejected })
}

/** Sends the current term to a leader of an earlier term, which makes it step down. */
export function respondToStaleLeader(raft: Raft, leader: NodeId): void {
  // The recipient may have won the current term by now. Session 0 matches no Progress, so it cannot mistake this
  // response for the acknowledgment of an empty log.
  acknowledge(raft, { from: leader, session: raft.options.deviations.replicationSessions ? 0 : null }, 0)
}
