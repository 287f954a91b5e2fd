/** Log replication as a follower does it: the consistency check, and the entries that pass it (§5.3). */

import type { MsgApp } from '../messages.ts'
import type { Entry, LogIndex, NodeId } from '../types.ts'
import { commitTo } from './commit.ts'
import { type Raft, trace } from './state.ts'

/** What is to be known of a MsgApp or a MsgSnap to answer it. */
type Request = Pick<MsgApp, 'from' | 'session'>

/** Takes in a MsgApp of the leader of this term, and answers it. */
export function handleAppend(raft: Raft, m: MsgApp): void {
  const { log } = raft
  if (m.prevLogIndex < log.committed) {
    // Late or repeated: everything up to the commit index is the same in both logs (Leader Completeness, §5.4).
    return acknowledge(raft, m, log.committed)
  }
  if (!log.matches(m.prevLogIndex, m.prevLogTerm)) return reject(raft, m)
  appendMissing(raft, m.entries)
  const lastNew = m.prevLogIndex + m.entries.length
  // Not further than this message vouches for: what follows in our log may yet turn out to be wrong (figure 2).
  commitTo(raft, Math.min(m.commit, lastNew))
  acknowledge(raft, m, lastNew)
}

/**
 * Appends what this log lacks. Only a real conflict cuts it: an old message that comes late must not take away
 * what a later one has brought, and this node has acknowledged (§5.3).
 */
function appendMissing(raft: Raft, entries: readonly Entry[]): void {
  const { log } = raft
  const conflict = log.findConflict(entries)
  if (conflict === null) return
  const { index: first } = entries[0] as Entry
  const { next } = log
  const missing = conflict === first ? entries : from(entries, conflict - first)
  log.append(missing)
  if (raft.options.trace === null) return
  trace(raft, { type: 'entriesAppended', entries: missing, truncatedFrom: conflict < next ? conflict : null })
}

/** The rest of a list that comes from a transport, whose arrays may have methods of their own. */
function from(entries: readonly Entry[], start: number): readonly Entry[] {
  const rest: Entry[] = []
  for (let i = start; i < entries.length; i++) rest.push(entries[i] as Entry)
  return rest
}

/** Vouches for the entries up to `match`, once they are durable: those that were sent, not all that the log holds. */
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

/** Tells the leader how far back it has to go, at the most one round trip for each term in conflict (§5.3). */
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

/** Tells a leader of an earlier term that its time is over: the answer's term makes it step down. */
export function answerStaleLeader(raft: Raft, leader: NodeId): void {
  // Of no session: by now it may lead this term too, and would take it for word of a log that is empty.
  acknowledge(raft, { from: leader, session: raft.options.etcdCompat ? null : 0 }, 0)
}
