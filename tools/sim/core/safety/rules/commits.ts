/** When an entry is committed, and how followers learn of that (§5.3, §5.4.2). */

import type { MsgHeartbeat } from '../../../../../src/core/messages.ts'
import type { Status } from '../../../../../src/core/status.ts'
import type { Entry, LogIndex, NodeId } from '../../../../../src/core/types.ts'
import { formatVoters, hasQuorum } from '../configuration.ts'
import type { Leadership } from '../leadership.ts'
import { formatEntry, isSameEntry } from '../log-copy.ts'
import type { ObservedNode } from '../observed-node.ts'

/** A leader commits an entry once a quorum has stored it, so that each later election meets a copy. */
export function commitsWithQuorum(node: ObservedNode, leadership: Leadership, index: LogIndex): void {
  const hasEntry = (id: NodeId) =>
    id === node.id ? node.hasStored(node.log, index) : leadership.matchIndex(id) >= index
  if (hasQuorum(node.configuration, hasEntry)) return
  throw node.violation(
    'A commit needs a quorum (§5.3, §6)',
    `commits index ${index} without a quorum of ${formatVoters(node.configuration)}`,
  )
}

/**
 * A leader counts replicas only for entries of its own term. An earlier entry is not safe on a quorum: a
 * server whose log ends in a later term than that entry can still be elected, and would overwrite it.
 */
export function commitsOnlyOwnTerm(node: ObservedNode, index: LogIndex): void {
  const term = node.log.term(index)
  if (term === node.term) return
  throw node.violation(
    'Commit only entries of the current term (§5.4.2, figure 8)',
    `commits ${index}@${term} as the leader of term ${node.term}`,
  )
}

/**
 * A leader commits an entry of its term as soon as a quorum has acknowledged it. In an idle cluster, no later
 * acknowledgment would make up for a commit that was missed.
 */
export function commitsOnceAcknowledged(node: ObservedNode, { commit, progress }: Status): void {
  for (const { match: index } of progress) {
    if (index <= commit || node.log.term(index) !== node.term) continue
    const hasEntry = (id: NodeId) => progress.some((member) => member.id === id && member.match >= index)
    if (!hasQuorum(node.configuration, hasEntry)) continue
    throw node.violation(
      'Commit what a quorum has acknowledged (figure 2)',
      `has commit index ${commit}, although a quorum of ${formatVoters(node.configuration)} has index ${index}`,
    )
  }
}

/** Only a leader decides that an entry is committed, and all servers commit the same entry at an index. */
export function agreesWithCommittedLog(node: ObservedNode, index: LogIndex): void {
  const entry = node.log.entry(index)
  const committed = node.history.committed.entry(index)
  if (entry !== undefined && committed !== undefined && isSameEntry(entry, committed)) return
  throw node.violation(
    'Commit only what a leader has committed (§5.3)',
    `commits ${index}@${entry?.term}, which is not in the committed log`,
  )
}

/** The consistency check covers a log only up to the end of the request. Later entries may be stale. */
export function commitsOnlyVerifiedEntries(node: ObservedNode, index: LogIndex): void {
  const { message } = node
  if (message?.type !== 'MsgApp') return
  const limit = Math.min(message.commit, message.prevLogIndex + message.entries.length)
  if (index <= limit) return
  throw node.violation(
    'Commit at most min(leaderCommit, last new entry) (figure 2)',
    `commits index ${index}, but the request allows only ${limit}`,
  )
}

/**
 * Unlike in the paper, a heartbeat has no consistency check, so it may commit only entries that the follower
 * has acknowledged.
 */
export function heartbeatCommitsOnlyMatch(node: ObservedNode, { term, to, commit }: MsgHeartbeat): void {
  const acknowledged = node.leadershipOf(term)?.acknowledgedIndex(to) ?? 0
  if (commit <= acknowledged) return
  throw node.violation(
    'A heartbeat commits at most the match index (§5.3)',
    `sends commit index ${commit} to server ${to}, which has acknowledged ${acknowledged}`,
  )
}

/** All servers apply the same entry at an index: the committed one. */
export function stateMachineSafety(node: ObservedNode, entry: Entry): void {
  const committed = node.history.committed.entry(entry.index)
  if (committed !== undefined && isSameEntry(entry, committed)) return
  throw node.violation(
    'State Machine Safety (figure 3)',
    `applies ${formatEntry(entry)}, which is not in the committed log`,
  )
}
