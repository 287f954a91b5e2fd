/** Model rules for appending and committing entries (§5.3, §5.4.2). */

import type {
  Message,
  MsgApp,
  MsgAppResp,
  MsgPreVote,
  MsgPreVoteResp,
  MsgVote,
  MsgVoteResp,
} from '../../../../src/core/messages.ts'
import type { Entry, LogIndex, NodeId } from '../../../../src/core/types.ts'
import { applyChange, formatConfig, isMember, isJoint, isLeaveJoint, isQuorum } from './configuration.ts'
import { fail, type Leadership, type Server, type ModelState, type TraceEventOf } from './state.ts'

export function entriesAppended(state: ModelState, s: Server, event: TraceEventOf<'entriesAppended'>): void {
  if (s.role === 'leader') leaderAppends(state, s, event)
  else followerAppends(state, s, event)
  const { entries, truncatedFrom } = event
  if (truncatedFrom !== null) s.log.truncate(truncatedFrom)
  s.log.append(entries)
  s.tails.push(s.log.last)
}

/** Checks that a leader only appends entries of its own term (figure 3, Leader Append-Only). */
function leaderAppends(
  state: ModelState,
  s: Server,
  { entries, truncatedFrom }: TraceEventOf<'entriesAppended'>,
): void {
  const last = s.log.lastIndex
  if (truncatedFrom !== null)
    fail('Propose', s.id, `truncates its log at ${truncatedFrom} while leader (figure 3)`)
  entries.forEach(({ index, term }, i) => {
    if (index !== last + 1 + i || term !== s.term)
      fail('Propose', s.id, `appends ${term}/${index} after ${last + i} as leader of term ${s.term} (§5.3)`)
  })
  const [first] = entries
  if (s.needsNoOp && (entries.length !== 1 || !isNoOp(first)))
    fail('Propose', s.id, `does not start term ${s.term} with a no-op entry (§8)`)
  if (!s.needsNoOp && !isMember(s.config, s.id) && !entries.every(isNoOp))
    fail(
      'Propose',
      s.id,
      `accepts a proposal, but is not a member of ${formatConfig(s.config)} (thesis §4.2.2)`,
    )
  s.needsNoOp = false
  checkChanges(state, s, entries)
}

function isNoOp(entry: Entry | undefined): boolean {
  return entry?.type === 'EntryNormal' && entry.data === null
}

/** Checks that membership changes are valid and proposed one at a time (thesis §4.1, thesis §4.3). */
function checkChanges(state: ModelState, s: Server, entries: readonly Entry[]): void {
  let pending: LogIndex | null = null
  for (const entry of entries) {
    if (entry.type === 'EntryNormal') continue
    pending ??= s.log.nextChange(s.applied, s.log.lastIndex)?.index ?? null
    if (pending !== null)
      fail(
        'ProposeChange',
        s.id,
        `proposes a change at ${entry.index}, but the one at ${pending} is not applied (thesis §4.1)`,
      )
    pending = entry.index
    // Without validation, an invalid change may be appended and is skipped when applied.
    if (!state.validates) continue
    if (isJoint(s.config) !== isLeaveJoint(entry.change))
      fail(
        'ProposeChange',
        s.id,
        `proposes a change at ${entry.index} that does not match the joint state of ${formatConfig(s.config)} (thesis §4.3)`,
      )
    if (applyChange(s.config, entry.change) === null)
      fail(
        'ProposeChange',
        s.id,
        `proposes a change at ${entry.index} that is invalid in ${formatConfig(s.config)} (thesis §4.1)`,
      )
  }
}

/** Checks that a follower appends exactly the leader's new entries and truncates only on conflict (§5.3). */
function followerAppends(
  state: ModelState,
  s: Server,
  { entries, truncatedFrom }: TraceEventOf<'entriesAppended'>,
): void {
  const m = state.currentMessage(s.id)
  if (m?.type !== 'MsgApp' || m.term !== s.term)
    return fail('Append', s.id, `appends as ${s.role} without a MsgApp of term ${s.term} (§5.1)`)
  if (s.log.term(m.prevLogIndex) !== m.prevLogTerm)
    fail(
      'Append',
      s.id,
      `appends after ${m.prevLogTerm}/${m.prevLogIndex}, where it has term ${s.log.term(m.prevLogIndex) ?? '-'} (§5.3)`,
    )
  const kept = countMatching(s, m)
  const from = m.prevLogIndex + kept + 1
  if (from <= s.commit)
    fail('Append', s.id, `overwrites index ${from}, but ${s.commit} is committed (figure 3)`)
  const conflict = kept < m.entries.length && from <= s.log.lastIndex ? from : null
  if (truncatedFrom !== conflict)
    fail(
      'Append',
      s.id,
      `truncates at ${truncatedFrom ?? '-'}, but the first conflict is at ${conflict ?? '-'} (§5.3)`,
    )
  const isNewSuffix =
    entries.length === m.entries.length - kept &&
    entries.every(({ index, term }, i) => {
      const sent = m.entries[kept + i] as Entry
      return index === sent.index && term === sent.term
    })
  if (!isNewSuffix)
    fail(
      'Append',
      s.id,
      `appends ${entries.length} entries at ${entries[0]?.index ?? '-'}, expected the ${m.entries.length - kept} new entries of the MsgApp at ${from} (§5.3)`,
    )
}

/** Returns how many leading entries of the message are already in the log. */
function countMatching(s: Server, { entries }: MsgApp): number {
  let count = 0
  for (const { index, term } of entries) {
    if (s.log.term(index) !== term) break
    count++
  }
  return count
}

/** Checks that a follower rejects only appends that fail the consistency check (§5.3). */
export function appendRejected(
  state: ModelState,
  s: Server,
  { prevLogIndex }: TraceEventOf<'appendRejected'>,
): void {
  const m = state.currentMessage(s.id)
  if (m?.type !== 'MsgApp' || m.term !== s.term || m.prevLogIndex !== prevLogIndex)
    return fail('Reject', s.id, `rejects an append after ${prevLogIndex} that it has not received (§5.3)`)
  if (prevLogIndex <= s.commit || s.log.term(prevLogIndex) === m.prevLogTerm)
    fail('Reject', s.id, `rejects an append after ${m.prevLogTerm}/${prevLogIndex}, which it has (§5.3)`)
}

export function committed(state: ModelState, s: Server, { from, to }: TraceEventOf<'committed'>): void {
  if (from !== s.commit || to <= from || to > s.log.lastIndex)
    fail(
      'Commit',
      s.id,
      `commits from ${from} to ${to} with commit index ${s.commit} and last index ${s.log.lastIndex} (§5.3)`,
    )
  if (s.role === 'leader') leaderCommits(state, s, to)
  else followerCommits(state, s, to)
  const committedTerm = state.committedTerm(to)
  if (committedTerm !== s.log.term(to))
    fail(
      'Commit',
      s.id,
      `commits ${s.log.term(to) ?? '-'}/${to}, but a leader committed term ${committedTerm ?? '-'} there (figure 3)`,
    )
  s.commit = to
}

/** Checks that a leader commits only an entry of its term that a quorum has persisted (§5.3, §5.4.2). */
function leaderCommits(state: ModelState, s: Server, to: LogIndex): void {
  const { id, term, config, leadership } = s
  if (leadership === null) return
  if (s.log.term(to) !== term)
    fail('Commit', id, `commits ${s.log.term(to) ?? '-'}/${to} in term ${term} by counting replicas (§5.4.2)`)
  const { match } = leadership
  const has = (voter: NodeId): boolean =>
    voter === id ? s.disk.durable.holds(to, term) : (match.get(voter) ?? 0) >= to
  if (!isQuorum(config, has))
    fail(
      'Commit',
      id,
      `commits ${to} in term ${term} without a quorum of ${formatConfig(config)}: ${formatMatches(s, leadership)} (§5.3)`,
    )
  leadership.commit = to
  leadership.hasCommittedInTerm = true
  state.recordCommit(s.log, to)
}

function formatMatches(s: Server, { match }: Leadership): string {
  const others = [...match].map(([id, index]) => `${id}:${index}`)
  return [`${s.id}:${s.disk.durable.lastIndex}`, ...others].join(' ')
}

/** Checks that a follower commits no further than the current message justifies (figure 2). */
function followerCommits(state: ModelState, s: Server, to: LogIndex): void {
  const m = state.currentMessage(s.id)
  if (m?.type === 'MsgApp' && m.term === s.term) {
    const end = m.entries.at(-1) ?? { index: m.prevLogIndex, term: m.prevLogTerm }
    if (to > m.commit || to > end.index)
      fail(
        'Commit',
        s.id,
        `commits ${to}, but received commit index ${m.commit} with entries up to ${end.index} (figure 2)`,
      )
    if (s.log.term(end.index) !== end.term)
      fail('Commit', s.id, `commits ${to}, but its log differs from the leader's at ${end.index} (§5.3)`)
  } else if (m?.type === 'MsgHeartbeat' && m.term === s.term) {
    if (to > m.commit) fail('Commit', s.id, `commits ${to}, but received commit index ${m.commit} (§5.3)`)
  } else if (m?.type === 'MsgSnap' && m.term === s.term) {
    if (to !== m.snapshot.index || s.log.term(to) !== m.snapshot.term)
      fail('Commit', s.id, `commits ${to}, but received a snapshot at ${m.snapshot.index} (§7)`)
  } else if (isVoteMessage(m)) {
    // By Log Matching (§5.3), a server may commit an entry it holds if any peer reports it committed.
    if (to !== m.committed?.index || s.log.term(to) !== m.committed.term)
      fail('Commit', s.id, `commits ${to}, but the ${m.type} reported ${m.committed?.index ?? '-'} (§5.3)`)
  } else
    fail(
      'Commit',
      s.id,
      `commits ${to} as ${s.role} without a message from the leader of term ${s.term} (§5.3)`,
    )
}

type VoteMessage = MsgVote | MsgVoteResp | MsgPreVote | MsgPreVoteResp

function isVoteMessage(m: Message | null): m is VoteMessage {
  const type = m?.type
  return type === 'MsgVote' || type === 'MsgVoteResp' || type === 'MsgPreVote' || type === 'MsgPreVoteResp'
}

/**
 * Records an acknowledgment, unless it belongs to an ended replication session
 * (docs/internals/adr/0005).
 */
export function acknowledged({ leadership, term }: Server, m: MsgAppResp): void {
  if (leadership === null || m.reject || m.term !== term) return
  const { match, highestMatch, endedSession } = leadership
  if (m.session !== null && m.session <= (endedSession.get(m.from) ?? 0)) return
  if (m.match > (match.get(m.from) ?? 0)) match.set(m.from, m.match)
  if (m.match > (highestMatch.get(m.from) ?? 0)) highestMatch.set(m.from, m.match)
}

/** Ends the replication session of a node that joins or leaves the configuration. */
export function resetSession({ match, session, endedSession }: Leadership, id: NodeId): void {
  match.delete(id)
  const newest = session.get(id)
  if (newest !== undefined) endedSession.set(id, newest)
}
