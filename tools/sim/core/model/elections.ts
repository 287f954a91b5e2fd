/** Model rules for terms, roles and votes (§5.1, §5.2, §5.4.1, thesis §9.6). */

import type { PeerMessage } from '../../../../src/core/messages.ts'
import type { NodeId } from '../../../../src/core/types.ts'
import { atLeastAsUpToDate, formatEntryId } from './abstract-log.ts'
import { formatConfig, isElectionLost, isQuorum, isVoter } from './configuration.ts'
import { fail, type Server, type ModelState, type TraceEventOf } from './state.ts'

/** Checks that a server changes term only to adopt a message's term or to campaign (§5.1). */
export function termChanged(state: ModelState, s: Server, { from, term }: TraceEventOf<'termChanged'>): void {
  if (from !== s.term || term <= from)
    fail('Term', s.id, `moves from term ${from} to ${term}, but was in term ${s.term} (§5.1)`)
  const m = state.currentMessage(s.id)
  s.term = term
  s.vote = null
  s.leadership = null
  if (m !== null && provesTerm(m as PeerMessage, term)) {
    if (s.role !== 'follower') s.requiredStep = 'follow'
    return
  }
  if (term !== from + 1)
    fail('Term', s.id, `jumps from term ${from} to ${term} with no message of that term (§5.1)`)
  if (s.role === 'leader') fail('Term', s.id, `increments its term while leading term ${from} (§5.2)`)
  s.requiredStep = 'campaign'
  s.campaignedAs = s.role
}

/**
 * Returns whether a message shows that `term` has begun. Pre-vote requests and grants do not
 * (thesis §9.6).
 */
function provesTerm(m: PeerMessage, term: number): boolean {
  if (m.type === 'MsgPreVote' || (m.type === 'MsgPreVoteResp' && !m.reject)) return false
  return ('term' in m && m.term === term) || (m.type === 'MsgSnap' && m.snapshot.term === term)
}

/** Checks a role transition against figure 4. */
export function roleChanged(state: ModelState, s: Server, { from, to }: TraceEventOf<'roleChanged'>): void {
  if (from !== s.role) fail('Role', s.id, `reports its previous role as ${from}, but was ${s.role}`)
  if (to === 'follower') checkBecomeFollower(state, s)
  else if (to === 'candidate') {
    if (s.requiredStep !== 'campaign') fail('Candidate', s.id, `becomes candidate without a new term (§5.2)`)
  } else if (to === 'pre-candidate') {
    if (from === 'leader') fail('PreCandidate', s.id, `starts a pre-vote while leader (thesis §9.6)`)
    if (s.requiredStep !== null) fail('PreCandidate', s.id, `changes its term for a pre-vote (thesis §9.6)`)
  } else if (from !== 'candidate') fail('Leader', s.id, `becomes leader from ${from} (figure 4)`)
  else becomeLeader(state, s)
  if (to !== 'leader') s.leadership = null
  s.role = to
  s.mayBecomeFollower = false
  if (s.requiredStep === 'follow') s.requiredStep = null
}

function checkBecomeFollower(state: ModelState, s: Server): void {
  if (s.requiredStep === 'follow' || s.mayBecomeFollower) return
  // A candidate may withdraw on learning that a membership change has committed.
  if (s.role !== 'leader' && s.log.nextChange(s.applied, s.commit) !== undefined) return
  const m = state.currentMessage(s.id)
  const isFromLeader = m?.type === 'MsgApp' || m?.type === 'MsgHeartbeat' || m?.type === 'MsgSnap'
  if (isFromLeader && m.term === s.term && s.role !== 'leader') return
  fail('Follower', s.id, `changes from ${s.role} to follower in term ${s.term} without cause (figure 4)`)
}

/** Checks the preconditions of an election or pre-vote (§5.2, thesis §9.6). */
export function electionStarted(
  state: ModelState,
  s: Server,
  { preVote, reason }: TraceEventOf<'electionStarted'>,
): void {
  const transition = preVote ? 'PreCandidate' : 'Candidate'
  if (!isVoter(s.config, s.id))
    fail(
      transition,
      s.id,
      `campaigns (${reason}), but is not a voter of ${formatConfig(s.config)} (thesis §4.2.2)`,
    )
  if (s.pendingSnapshot !== null)
    fail(transition, s.id, `campaigns while snapshot ${s.pendingSnapshot} is not installed (§7)`)
  // A change takes effect only when it is applied (ADR 0004). A server that campaigns with committed changes
  // still unapplied counts votes in a configuration that may be two changes old. A quorum of that
  // configuration need not overlap a quorum of the current one, so two servers could win the same term.
  const change = s.log.nextChange(s.applied, s.commit)
  if (change !== undefined)
    fail(transition, s.id, `campaigns while the committed change at ${change.index} is not applied`)
  if (!preVote) startVote(state, s, reason)
  else if (s.role !== 'pre-candidate') fail(transition, s.id, `starts a pre-vote as ${s.role} (thesis §9.6)`)
  s.granted.clear()
  s.rejected.clear()
}

function startVote(state: ModelState, s: Server, reason: TraceEventOf<'electionStarted'>['reason']): void {
  if (s.requiredStep !== 'campaign' || s.role !== 'candidate')
    fail('Candidate', s.id, `campaigns in term ${s.term} as ${s.role} without incrementing its term (§5.2)`)
  s.requiredStep = null
  if (reason === 'transfer') {
    const m = state.currentMessage(s.id)
    if (m?.type !== 'MsgTimeoutNow' || m.term !== s.term - 1)
      fail('Candidate', s.id, `campaigns for a transfer without a MsgTimeoutNow (thesis §3.10)`)
  } else if (state.preVote) {
    if (s.campaignedAs !== 'pre-candidate' || !isQuorum(s.config, (id) => id === s.id || s.granted.has(id)))
      fail(
        'Candidate',
        s.id,
        `campaigns in term ${s.term} as ${s.campaignedAs} with pre-votes only from [${[...s.granted].join(' ')}] of ${formatConfig(s.config)} (thesis §9.6)`,
      )
  }
  s.vote = s.id
  s.votes.set(s.term, s.id)
  s.campaignLogs.set(s.term, s.log.last)
}

/** Checks that a server votes once per term, and only for an up-to-date log (§5.2, §5.4.1). */
export function voteGranted(
  state: ModelState,
  s: Server,
  { preVote, candidate, voteTerm }: TraceEventOf<'voteGranted'>,
): void {
  const transition = preVote ? 'PreVote' : 'Vote'
  const m = state.currentMessage(s.id)
  if (m?.type !== (preVote ? 'MsgPreVote' : 'MsgVote') || m.from !== candidate || m.term !== voteTerm)
    return fail(transition, s.id, `votes for ${candidate} in term ${voteTerm} without a request`)
  const candidateLog = { index: m.lastLogIndex, term: m.lastLogTerm }
  if (!atLeastAsUpToDate(candidateLog, s.log.last))
    fail(
      transition,
      s.id,
      `votes for ${candidate}, whose log ends at ${formatEntryId(candidateLog)}, but its own ends at ${formatEntryId(s.log.last)} (§5.4.1)`,
    )
  if (preVote) {
    if (voteTerm < s.term)
      fail(transition, s.id, `grants a pre-vote for term ${voteTerm} while in term ${s.term} (thesis §9.6)`)
    return
  }
  if (voteTerm !== s.term) fail(transition, s.id, `votes in term ${voteTerm} while in term ${s.term} (§5.2)`)
  if (s.vote !== null && s.vote !== candidate)
    fail(transition, s.id, `votes for ${candidate} in term ${s.term}, but has voted for ${s.vote} (§5.2)`)
  s.vote = candidate
  s.votes.set(s.term, candidate)
}

/** Checks the reason for rejecting a vote. Unjustified rejections could block elections forever. */
export function voteRejected(
  state: ModelState,
  s: Server,
  { candidate, preVote, voteTerm, reason }: TraceEventOf<'voteRejected'>,
): void {
  const m = state.currentMessage(s.id)
  if (m?.type !== 'MsgVote' && m?.type !== 'MsgPreVote') return
  const candidateLog = { index: m.lastLogIndex, term: m.lastLogTerm }
  const isJustified: Partial<Record<typeof reason, boolean>> = {
    'stale-term': voteTerm < s.term,
    'already-voted': s.vote !== null && s.vote !== candidate,
    'stale-log': !atLeastAsUpToDate(candidateLog, s.log.last),
    'lower-priority': !m.transfer && atLeastAsUpToDate(s.log.last, candidateLog),
  }
  if (isJustified[reason] === false)
    fail(
      preVote ? 'PreVote' : 'Vote',
      s.id,
      `rejects candidate ${candidate} (term ${voteTerm}, log ${formatEntryId(candidateLog)}) as '${reason}', but has term ${s.term}, vote ${s.vote ?? '-'} and log ${formatEntryId(s.log.last)} (figure 2)`,
    )
}

/** Records a response to the server's current election or pre-vote. */
export function countVoteResponse(s: Server, m: PeerMessage): void {
  const isVote = m.type === 'MsgVoteResp' && s.role === 'candidate' && m.term === s.term
  const isPreVote =
    m.type === 'MsgPreVoteResp' && s.role === 'pre-candidate' && m.term === (m.reject ? s.term : s.term + 1)
  if (isVote || isPreVote) (m.reject ? s.rejected : s.granted).add(m.from)
}

/** Checks that a candidate concedes only when it can no longer win (§5.2). */
export function electionLost(s: Server): void {
  if (s.role !== 'candidate' && s.role !== 'pre-candidate')
    fail('Lost', s.id, `concedes an election as ${s.role}`)
  if (!isElectionLost(s.config, s.rejected))
    fail(
      'Lost',
      s.id,
      `concedes, but only [${[...s.rejected].join(' ')}] of ${formatConfig(s.config)} rejected it (§5.2)`,
    )
  s.mayBecomeFollower = true
}

/** Checks that a new leader has received votes from a quorum and is the only leader of its term (§5.2). */
function becomeLeader(state: ModelState, s: Server): void {
  const { id, term, config, granted } = s
  const other = state.leaderships.get(term)
  if (other !== undefined)
    fail('Leader', id, `becomes leader of term ${term}, which node ${other.id} has led (§5.2)`)
  // The other voters can form a quorum before the candidate's own vote is durable. If it led then and
  // crashed, it would restart in the previous term, and could campaign in this term again and be granted the
  // same votes. It could then write different entries at the same indexes and term (ADR 0009).
  const hardState = s.disk.durable.hardState
  if (hardState === null || hardState.term !== term || hardState.vote !== id)
    fail('Leader', id, `becomes leader of term ${term}, but its own vote is not durable (figure 2)`)
  const votes = state.grants.get(term)
  const has = (voter: NodeId): boolean => voter === id || (granted.has(voter) && votes?.get(voter) === id)
  if (!isQuorum(config, has))
    fail(
      'Leader',
      id,
      `becomes leader of term ${term} with votes from [${[...granted].join(' ')}], not a quorum of ${formatConfig(config)} (§5.2)`,
    )
  s.leadership = {
    term,
    id,
    match: new Map(),
    highestMatch: new Map(),
    session: new Map(),
    endedSession: new Map(),
    commit: s.commit,
    // True only in term 1, which is the term of the bootstrap snapshot.
    hasCommittedInTerm: s.log.term(s.commit) === term,
    reads: { sent: 0, acknowledged: new Map(), confirmed: 0, configs: [], requests: new WeakMap() },
  }
  state.leaderships.set(term, s.leadership)
  s.needsNoOp = true
}

/** Checks a step-down after quorum loss (thesis §6.2) or removal (thesis §4.2.2). */
export function steppedDown(s: Server, { reason }: TraceEventOf<'steppedDown'>): void {
  if (s.role !== 'leader') fail('StepDown', s.id, `steps down as ${s.role}`)
  if (reason === 'removed') {
    if (isVoter(s.config, s.id))
      fail(
        'StepDown',
        s.id,
        `steps down as removed, but is a voter of ${formatConfig(s.config)} (thesis §4.2.2)`,
      )
    // The leader may be the only server that knows its removal is committed. If it left now, the others would
    // keep the old configuration, in which they may need its vote. A server that stores a later entry also
    // learns the commit index, so the leader waits until one more entry commits (ADR 0004).
    if (s.log.term(s.commit) !== s.term || s.commit <= s.configIndex)
      fail(
        'StepDown',
        s.id,
        `steps down without committing an entry of term ${s.term} after its removal at ${s.configIndex} (thesis §4.2.2)`,
      )
  }
  s.mayBecomeFollower = true
}

/** Checks that a server follows only the elected leader of its term (§5.2). */
export function leaderChanged(state: ModelState, s: Server, { leader }: TraceEventOf<'leaderChanged'>): void {
  if (leader === null) return
  const elected = state.leaderships.get(s.term)?.id
  if (elected !== leader)
    fail('Follower', s.id, `follows ${leader} in term ${s.term}, whose leader is ${elected ?? 'none'} (§5.2)`)
}
