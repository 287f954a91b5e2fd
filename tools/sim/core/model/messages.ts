/**
 * Model rules for outgoing messages: they must match the sender's state, and that state must be durable
 * (figure 2, "before responding to RPCs").
 */

import { unreachable } from '../../../../src/core/errors.ts'
import type {
  MsgApp,
  MsgAppRespAccept,
  MsgHeartbeat,
  MsgSnap,
  MsgTimeoutNow,
  MsgVote,
  PeerMessage,
} from '../../../../src/core/messages.ts'
import type { EntryId, LogIndex, NodeId, Term } from '../../../../src/core/types.ts'
import { formatEntryId } from './abstract-log.ts'
import { isSameConfig } from './configuration.ts'
import { checkReadResponse, roundSent } from './reads.ts'
import { fail, type Leadership, type Server, type ModelState } from './state.ts'

export function sent(state: ModelState, s: Server, m: PeerMessage): void {
  if ('committed' in m && m.committed !== null) checkCommitted(state, s, m.committed)
  switch (m.type) {
    case 'MsgApp':
      return checkAppend(s, m, requireLeadership(state, s, m))
    case 'MsgHeartbeat':
      return checkHeartbeat(s, m, requireLeadership(state, s, m))
    case 'MsgSnap':
      return checkSnapshot(state, s, m, requireLeadership(state, s, m))
    case 'MsgTimeoutNow':
      return checkTimeoutNow(s, m, requireLeadership(state, s, m))
    case 'MsgReadIndexResp':
      return checkReadResponse(state, s, requireLeadership(state, s, m), m)
    case 'MsgVote':
      return checkVoteRequest(state, s, m)
    case 'MsgVoteResp':
      checkSenderAndTerm(s, m)
      return m.reject ? undefined : checkVote(state, s, m.to, m.term)
    case 'MsgAppResp':
      checkSenderAndTerm(s, m)
      return m.reject || m.match === 0 ? undefined : checkAcknowledgment(state, s, m)
    case 'MsgHeartbeatResp':
    case 'MsgPreVote':
    case 'MsgPreVoteResp': // These need no durable state (thesis §9.6).
    case 'MsgProp':
    case 'MsgReadIndex':
    case 'MsgTransferLeader': // Forwarded client requests.
      return undefined
    default:
      return unreachable(m)
  }
}

/** Checks the committed entry that a vote message reports. */
function checkCommitted(state: ModelState, s: Server, { index, term }: EntryId): void {
  const committedTerm = state.committedTerm(index)
  // Index 0 means that nothing is committed.
  if (index > s.commit || (index > 0 && committedTerm !== term))
    fail(
      'Send',
      s.id,
      `reports ${term}/${index} as committed, but its commit index is ${s.commit} and the committed term there is ${committedTerm ?? 'none'} (figure 3)`,
    )
}

/** Checks a response that a node sends itself with asynchronous writes (thesis §10.2.1). */
export function checkSelfResponse(s: Server, m: PeerMessage): void {
  if (m.type === 'MsgVoteResp' && !m.reject) checkVoteIsDurable(s, s.id, m.term)
  else if (m.type === 'MsgAppResp' && !m.reject && m.match > 0)
    checkEntryIsDurable(s, m.match, m.term, 'Acknowledge')
}

type MessageWithTerm = Extract<PeerMessage, { readonly term: Term }>

/** Checks the sender's id, and that the message's term is durable (figure 2). */
function checkSenderAndTerm(s: Server, m: MessageWithTerm): void {
  if (m.from !== s.id) fail('Send', s.id, `sends a ${m.type} as node ${m.from}`)
  const durable = s.disk.durable.hardState?.term ?? 0
  if (m.term > s.term || m.term > durable)
    fail(
      'Send',
      s.id,
      `sends a ${m.type} of term ${m.term} with current term ${s.term} and durable term ${durable} (figure 2)`,
    )
}

/** Checks that the sender was elected for the message's term, and returns that leadership (§5.2). */
function requireLeadership(state: ModelState, s: Server, m: MessageWithTerm): Leadership {
  checkSenderAndTerm(s, m)
  const leadership = state.leaderships.get(m.term)
  if (leadership?.id !== s.id)
    return fail(
      'Send',
      s.id,
      `sends a ${m.type} in term ${m.term}, whose leader is ${leadership?.id ?? 'none'} (§5.2)`,
    )
  return leadership
}

/** Checks that a MsgApp matches the leader's log and commit index (§5.3). */
function checkAppend(s: Server, m: MsgApp, { commit, session }: Leadership): void {
  if (m.commit > commit)
    fail('SendAppend', s.id, `sends commit index ${m.commit} to ${m.to}, but has committed ${commit} (§5.3)`)
  if (m.session !== null) session.set(m.to, Math.max(m.session, session.get(m.to) ?? 0))
  // A deposed leader's log may have changed since it created the message.
  if (s.role !== 'leader' || s.term !== m.term) return
  const { log } = s
  const prev = log.term(m.prevLogIndex)
  if (prev !== m.prevLogTerm && m.prevLogIndex >= log.baseIndex)
    fail(
      'SendAppend',
      s.id,
      `sends previous entry ${m.prevLogTerm}/${m.prevLogIndex}, but has term ${prev ?? '-'} there (§5.3)`,
    )
  const last = m.entries.at(-1)
  if (last === undefined) return
  if (last.index !== m.prevLogIndex + m.entries.length || log.term(last.index) !== last.term)
    fail(
      'SendAppend',
      s.id,
      `sends ${formatEntryId(last)} as the last of ${m.entries.length} entries after ${m.prevLogIndex}, which does not match its log (§5.3)`,
    )
}

/**
 * Checks that the follower has acknowledged the commit index, which it adopts without a log check
 * (§5.3).
 */
function checkHeartbeat(s: Server, m: MsgHeartbeat, leadership: Leadership): void {
  const { commit, highestMatch } = leadership
  const acknowledged = highestMatch.get(m.to) ?? 0
  if (m.commit > commit || m.commit > acknowledged)
    fail(
      'SendHeartbeat',
      s.id,
      `sends commit index ${m.commit} when it has committed ${commit} and ${m.to} has acknowledged ${acknowledged} (§5.3)`,
    )
  roundSent(leadership, m)
}

/** Checks that a snapshot covers only committed entries and has the configuration at its index (§7). */
function checkSnapshot(
  state: ModelState,
  s: Server,
  { to, session, snapshot }: MsgSnap,
  leadership: Leadership,
): void {
  if (session !== null) leadership.session.set(to, Math.max(session, leadership.session.get(to) ?? 0))
  if (snapshot.index > leadership.commit || state.committedTerm(snapshot.index) !== snapshot.term)
    fail(
      'SendSnapshot',
      s.id,
      `sends a snapshot at ${formatEntryId(snapshot)}, but has committed ${leadership.commit} (§7)`,
    )
  const config = state.configAt(snapshot.index)
  if (config !== null && !isSameConfig(config, snapshot.confState))
    fail('SendSnapshot', s.id, `sends a snapshot at ${snapshot.index} with the wrong configuration (§7)`)
}

/** Checks that the transferee is up to date (thesis §3.10). */
function checkTimeoutNow(s: Server, { to, term }: MsgTimeoutNow, { highestMatch }: Leadership): void {
  if (s.role === 'leader' && s.term === term && (highestMatch.get(to) ?? 0) < s.commit)
    fail(
      'Transfer',
      s.id,
      `sends MsgTimeoutNow to ${to}, which has acknowledged ${highestMatch.get(to) ?? 0} of ${s.commit} (thesis §3.10)`,
    )
}

/** Checks that a vote request reports the candidate's log and that its own vote is durable (§5.2). */
function checkVoteRequest(state: ModelState, s: Server, m: MsgVote): void {
  checkSenderAndTerm(s, m)
  const lastEntry = s.campaignLogs.get(m.term)
  if (lastEntry?.index !== m.lastLogIndex || lastEntry.term !== m.lastLogTerm)
    return fail(
      'RequestVote',
      s.id,
      `requests votes in term ${m.term} with last entry ${m.lastLogTerm}/${m.lastLogIndex}, but ${lastEntry === undefined ? 'did not campaign' : 'had ' + formatEntryId(lastEntry)} (§5.4.1)`,
    )
  checkVote(state, s, s.id, m.term)
  // Voters judge a candidate by the last entry in its request. If the candidate crashes before that entry and
  // its term are durable, it can restart and campaign in the same term with a shorter log. Delayed votes for
  // the first request would then elect a leader that may lack committed entries (ADR 0008).
  if (s.role === 'candidate' && s.term === m.term && !s.disk.durable.holds(lastEntry.index, lastEntry.term))
    fail(
      'RequestVote',
      s.id,
      `requests votes with last entry ${formatEntryId(lastEntry)}, which is not durable (figure 2)`,
    )
}

function checkVote(state: ModelState, s: Server, candidate: NodeId, term: Term): void {
  checkVoteIsDurable(s, candidate, term)
  if (s.votes.get(term) !== candidate && term === s.term)
    fail(
      'Vote',
      s.id,
      `sends a vote for ${candidate} in term ${term}, but its vote is ${s.vote ?? 'none'} (§5.2)`,
    )
  state.recordGrant(term, s.id, candidate)
}

function checkVoteIsDurable(s: Server, candidate: NodeId, term: Term): void {
  const { hardState } = s.disk.durable
  if (
    hardState !== null &&
    (hardState.term > term || (hardState.term === term && hardState.vote === candidate))
  )
    return
  fail('Vote', s.id, `sends a vote for ${candidate} in term ${term} that is not durable (figure 2)`)
}

/** Checks that an acknowledged entry is durable and matches the leader's log (§5.3). */
function checkAcknowledgment(state: ModelState, s: Server, m: MsgAppRespAccept): void {
  const leadership = state.leaderships.get(m.term)
  if (leadership?.id !== m.to)
    fail(
      'Acknowledge',
      s.id,
      `acknowledges ${m.match} to ${m.to} in term ${m.term}, whose leader is ${leadership?.id ?? 'none'} (§5.2)`,
    )
  checkEntryIsDurable(s, m.match, m.term, 'Acknowledge')
  const leader = state.server(m.to)
  if (leader === undefined || leader.leadership !== leadership || s.term !== m.term) return
  const [localTerm, leaderTerm] = [s.log.term(m.match), leader.log.term(m.match)]
  if (localTerm !== null && leaderTerm !== null && localTerm !== leaderTerm)
    fail(
      'Acknowledge',
      s.id,
      `acknowledges ${m.match} with term ${localTerm} there, where leader ${m.to} has ${leaderTerm} (§5.3)`,
    )
}

/** Checks that an acknowledged entry is durable, unless a later term may have overwritten it. */
function checkEntryIsDurable(s: Server, index: LogIndex, term: Term, transition: string): void {
  if (s.term !== term) return
  if (index > s.log.lastIndex)
    fail(transition, s.id, `acknowledges ${index}, but its log ends at ${s.log.lastIndex} (§5.3)`)
  const localTerm = s.log.term(index)
  if (localTerm !== null && !s.disk.durable.holds(index, localTerm))
    fail(transition, s.id, `acknowledges ${localTerm}/${index}, which is not durable (figure 2)`)
}
