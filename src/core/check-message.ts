/**
 * The gate for what comes from outside. Nothing has changed yet when a message is turned down here, and behind it nobody
 * asks again whether a term is a number. A wrong message is the sender's mistake; the receiver goes on unharmed.
 */

import { describeValue, isRaftError, MessageError } from './errors.ts'
import type {
  Message,
  MsgApp,
  MsgAppResp,
  MsgHeartbeat,
  MsgHeartbeatResp,
  MsgPreVote,
  MsgProp,
  MsgSnap,
  MsgVote,
  StorageResponse,
} from './messages.ts'
import { leaderOf, type Raft } from './raft/state.ts'
import { isMember } from './conf-state.ts'
import { lastOf } from './list-parts.ts'
import type { EntryId, Term } from './types.ts'
import {
  contentFlaw,
  validateEntries,
  isBytes,
  isCount,
  isNodeId,
  isObject,
  snapshotFlaw,
  wholeFrom,
} from './validity.ts'

/** What all messages that belong to a term have, before it is looked at. */
type Envelope = MessageWith<'from' | 'to' | 'term'>

/** A message with parts that nobody has looked at yet. */
type MessageWith<Part extends string> = { readonly type: string } & { readonly [Name in Part]?: unknown }

/** What `step` never takes, whoever sends it: these are said within one node. */
const localType = /^Msg(Hup|Beat|CheckQuorum|Unreachable|SnapStatus|ForgetLeader|StorageAppend|StorageApply)$/

const lookAtSender = 'Look at its sender'
const onlyResponses = 'Step the responses as they are'

/** Throws {@link MessageError} unless `value` is a message that a correct peer, or this node's own storage, may have sent. */
export function checkMessage(raft: Raft, value: unknown): asserts value is Message {
  try {
    checkParts(raft, value)
  } catch (error) {
    if (isRaftError(error)) throw error
    // A getter or a proxy that throws: to look at it has changed nothing.
    throw new MessageError(
      'ERR_INVALID_MESSAGE',
      'Expected a message that can be read',
      'Pass plain objects',
      value,
      error,
    )
  }
}

function checkParts(raft: Raft, value: unknown): void {
  if (!isObject(value)) throw unexpected('a message to be an object', value)
  const m = value as Message
  switch (m.type) {
    case 'MsgApp':
      checkRequest(raft, m)
      checkAppend(m)
      return checkOnlyLeader(raft, m)
    case 'MsgAppResp':
      checkResponse(raft, m)
      return checkAppendResponse(raft, m)
    case 'MsgHeartbeat':
      checkRequest(raft, m)
      checkCount(m, 'commit', m.commit)
      checkRound(m)
      return checkOnlyLeader(raft, m)
    case 'MsgHeartbeatResp':
      checkResponse(raft, m)
      return checkHeartbeatResponse(raft, m)
    case 'MsgStorageAppendResp':
    case 'MsgStorageApplyResp':
      return checkStorageResponse(raft, m)
    case 'MsgProp':
      checkEnds(raft, m)
      return checkProposal(m)
    case 'MsgReadIndex':
      checkEnds(raft, m)
      if (m.requireQuorum !== undefined) checkFlag(m, 'requireQuorum')
      return checkContext(m)
    case 'MsgVote':
    case 'MsgPreVote':
      checkRequest(raft, m)
      return checkVoteRequest(m)
    case 'MsgVoteResp':
    case 'MsgPreVoteResp':
      checkResponse(raft, m)
      if (m.committed !== null) checkEntryId(m, 'committed')
      return checkFlag(m, 'reject')
    case 'MsgSnap':
      checkEnds(raft, m)
      if (!raft.options.etcdCompat) checkIsOther(raft, m)
      checkSnapshot(raft, m)
      return m.session === null ? undefined : checkOnlyLeader(raft, m)
    case 'MsgTimeoutNow':
    case 'MsgTransferLeader':
      return checkRequest(raft, m)
    case 'MsgReadIndexResp':
      // The leader that was asked may be a member whom this node has yet to apply.
      if (m.from === leaderOf(raft)) checkRequest(raft, m)
      else checkResponse(raft, m)
      checkCount(m, 'index', m.index)
      return checkContext(m)
    default:
      return refuseType(m)
  }
}

function checkProposal(m: MsgProp): void {
  const { entries } = m
  if (!Array.isArray(entries)) throw improper(m, 'entries', 'an array')
  if (entries.length === 0)
    throw new MessageError(
      'ERR_EMPTY_PROPOSAL',
      'Expected at least one entry, got none',
      lookAtSender,
      entries,
    )
  for (let i = 0; i < entries.length; i++) {
    const flaw = contentFlaw(entries[i])
    if (flaw !== null) throw improper(m, `entries[${i}]`, `proper, but ${flaw}`, entries[i])
  }
}

function refuseType(m: { readonly type: unknown }): never {
  if (localType.test(String(m.type)))
    throw new MessageError(
      'ERR_LOCAL_MESSAGE',
      `Expected a message from a peer, got the local ${String(m.type)}`,
      'Call RawNode for it, like tick()',
      m.type,
    )
  throw unexpected('a message of a known type', m.type)
}

function checkEnds(raft: Raft, m: Omit<Envelope, 'term'>): void {
  if (!isNodeId(m.from)) throw improper(m, 'from', wholeFrom(1))
  if (m.to !== raft.id)
    throw new MessageError(
      'ERR_INVALID_MESSAGE',
      `Expected a ${m.type} for node ${raft.id}, got one for ${describeValue(m.to)}`,
      'Look at the transport',
      m.to,
    )
}

/** Nobody asks anything in term 0: it is the one before the first election. */
function checkRequest(raft: Raft, m: Envelope): void {
  checkEnds(raft, m)
  checkTerm(m, raft.options.etcdCompat ? 0 : 1)
  // Only who leadership is to go to may be named to itself, as the target of a transfer.
  if (m.type !== 'MsgTransferLeader') checkIsOther(raft, m)
}

/** A node would follow itself. */
function checkIsOther(raft: Raft, m: Omit<Envelope, 'term'>): void {
  if (m.from === raft.id) throw improper(m, 'from', 'another node than this one')
}

/** Requests are taken from anyone: who joins is known to nobody (thesis §4.2.2). Answers only from whom we may have asked. */
function checkResponse(raft: Raft, m: Envelope): void {
  checkEnds(raft, m)
  checkTerm(m, 0)
  const from = m.from as number
  if (from === raft.id && !raft.options.etcdCompat) return checkOwnResponse(raft, m)
  const known =
    raft.role.name === 'leader' ? raft.role.progress.get(from) !== undefined : isMember(raft.config, from)
  if (!known)
    throw new MessageError(
      'ERR_UNKNOWN_PEER',
      `Expected a ${m.type} from a member of the configuration, got one from node ${from}`,
      'Drop it: it is late',
      from,
    )
}

/** With asynchronous writes a node's own answers come in here, also after it has been removed. Without, it keeps them to itself. */
function checkOwnResponse(raft: Raft, m: Envelope & { readonly reject?: unknown }): void {
  const isKnown = m.type === 'MsgAppResp' || m.type === 'MsgVoteResp' || m.type === 'MsgPreVoteResp'
  // A grant to ask around carries the term that was asked about.
  const latest = m.type === 'MsgPreVoteResp' ? raft.term + 1 : raft.term
  // It never refuses itself anything, and asks itself nothing else.
  const term = m.term as Term
  const isProper = isKnown && m.reject === false && term <= latest
  if (raft.options.asyncStorageWrites && isProper) return
  throw new MessageError(
    'ERR_LOCAL_MESSAGE',
    `Expected a ${m.type} from another node, got one from this node itself`,
    onlyResponses,
    m.from,
  )
}

/** §5.2: a term has one leader at most. Who hears of a second one is the last who can tell that a vote was given twice. */
function checkOnlyLeader(raft: Raft, m: MsgApp | MsgHeartbeat | MsgSnap): void {
  const leader = leaderOf(raft)
  if (leader === null || leader === m.from || m.term !== raft.term || raft.options.etcdCompat) return
  throw new MessageError(
    'ERR_INVALID_MESSAGE',
    `Expected a ${m.type} of term ${m.term} from its leader, node ${leader}, got one from node ${m.from}`,
    'Two nodes have one id, or a disk has lost a vote',
    m.from,
  )
}

function checkTerm(m: MessageWith<'term'>, min: 0 | 1): void {
  if (!isCount(m.term) || m.term < min) throw improper(m, 'term', wholeFrom(min))
}

// With the value, and not to be looked up by its name: what has another name each time is slow to find.
function checkCount<Part extends string>(m: MessageWith<Part>, part: Part, value: unknown): void {
  if (!isCount(value)) throw improper(m, part, wholeFrom(0))
}

function checkFlag<Part extends string>(m: MessageWith<Part>, part: Part): void {
  if (typeof m[part] !== 'boolean') throw improper(m, part, 'true or false')
}

function checkRound(m: MessageWith<'term' | 'context'>): void {
  checkTerm(m, 0)
  if (m.context !== null && !isCount(m.context) && !isBytes(m.context))
    throw improper(m, 'context', 'null, a number or a Uint8Array')
}

function checkContext(m: MessageWith<'context'>): void {
  if (!isBytes(m.context)) throw improper(m, 'context', 'a Uint8Array')
}

function checkSession(m: MessageWith<'session'>): void {
  if (m.session !== null && !isCount(m.session)) throw improper(m, 'session', 'null or a safe integer >= 0')
}

/** An entry by its index and term. */
function checkEntryId<Part extends string>(m: MessageWith<Part>, part: Part): void {
  const id = m[part] as Partial<EntryId> | null | undefined
  if (!isCount(id?.index) || !isCount(id.term)) throw improper(m, part, 'an index and a term')
}

function checkAppend(m: MsgApp): void {
  checkSession(m)
  checkCount(m, 'prevLogIndex', m.prevLogIndex)
  checkCount(m, 'prevLogTerm', m.prevLogTerm)
  checkCount(m, 'commit', m.commit)
  if (m.prevLogTerm > m.term) throw beyondItsTerm(m, 'prevLogTerm')
  checkProper(m, 'entries', validateEntries(m.entries, m.prevLogTerm, m.prevLogIndex + 1))
  const term = lastOf(m.entries)?.term ?? 0
  if (term > m.term) throw beyondItsTerm(m, 'entries', term)
}

/** Nobody holds what is of a later term than its own. */
function beyondItsTerm(m: MessageWith<'term'>, part: string, found?: unknown): MessageError {
  return improper(m, part, `of its term ${String(m.term)} or before`, found)
}

function checkVoteRequest(m: MsgVote | MsgPreVote): void {
  checkCount(m, 'lastLogIndex', m.lastLogIndex)
  checkCount(m, 'lastLogTerm', m.lastLogTerm)
  checkFlag(m, 'transfer')
  // No log is of a term beyond that of its owner, and nothing is committed beyond it.
  if (m.lastLogTerm > m.term) throw beyondItsTerm(m, 'lastLogTerm')
  if (m.committed !== null) {
    checkEntryId(m, 'committed')
    if (m.committed.index > m.lastLogIndex || m.committed.term > m.lastLogTerm)
      throw improper(m, 'committed', 'in its log')
  }
  if (!Number.isSafeInteger(m.priority)) throw improper(m, 'priority', wholeFrom(Number.MIN_SAFE_INTEGER))
}

function checkAppendResponse(raft: Raft, m: MsgAppResp): void {
  checkSession(m)
  checkFlag(m, 'reject')
  if (m.reject) {
    checkCount(m, 'rejected', m.rejected)
    return checkEntryId(m, 'hint')
  }
  checkCount(m, 'match', m.match)
  // Believed, it would commit what nobody holds.
  if (raft.role.name === 'leader' && m.term === raft.term && m.match >= raft.log.next)
    throw improper(m, 'match', `in this log, up to ${raft.log.next - 1}`)
}

function checkHeartbeatResponse(raft: Raft, m: MsgHeartbeatResp): void {
  checkRound(m)
  const { role } = raft
  // Believed, it would confirm reads that nobody has been asked about yet.
  if (
    m.context !== null &&
    role.name === 'leader' &&
    m.term === raft.term &&
    (typeof m.context !== 'number' || m.context > role.reads.round)
  )
    throw improper(m, 'context', `a round up to ${role.reads.round}`)
}

function checkSnapshot(raft: Raft, m: MsgSnap): void {
  // An application may send the snapshot it starts a group with, before there was any election.
  checkTerm(m, 0)
  checkSession(m)
  checkProper(m, 'snapshot', snapshotFlaw(m.snapshot))
  const { index, term, confState } = m.snapshot
  if (m.term > 0 && term > m.term) throw beyondItsTerm(m, 'snapshot', term)
  // Restored, the next change of the membership would be all of it, and this node might elect itself.
  if (index > 0 && confState.voters.length === 0 && !raft.options.etcdCompat)
    throw improper(m, 'snapshot', 'one that names a voter', confState)
}

/** These come from this node's own threads or from nowhere: a peer that sends them would make us forget what is not durable. */
function checkStorageResponse(raft: Raft, m: StorageResponse): void {
  const thread = m.type === 'MsgStorageAppendResp' ? 'AppendThread' : 'ApplyThread'
  if (m.from !== thread || m.to !== raft.id || !raft.options.asyncStorageWrites)
    throw new MessageError(
      'ERR_LOCAL_MESSAGE',
      `Expected a ${m.type} from this node's own ${thread}, with asyncStorageWrites, got one from ${describeValue(m.from)} to ${describeValue(m.to)}`,
      onlyResponses,
      m.from,
    )
  if (m.type === 'MsgStorageApplyResp') {
    checkProper(m, 'entries', validateEntries(m.entries))
    if ((lastOf(m.entries)?.index ?? 0) > raft.log.applying)
      throw improper(m, 'entries', `what was handed out, up to ${raft.log.applying}`)
    return
  }
  checkTerm(m, 0)
  if (m.lastEntry !== null) checkEntryId(m, 'lastEntry')
  if (!isCount(m.commit) || m.commit > raft.log.committed)
    throw improper(m, 'commit', `what was handed out, up to ${raft.log.committed}`)
  if (m.snapshot !== null) checkProper(m, 'snapshot', snapshotFlaw(m.snapshot))
}

function checkProper<Part extends string>(m: MessageWith<Part>, part: Part, flaw: string | null): void {
  if (flaw !== null) throw improper(m, part, `proper, but ${flaw}`)
}

function improper(
  m: { readonly type: string },
  part: string,
  expected: string,
  value?: unknown,
): MessageError {
  const found = value === undefined ? (m as unknown as Record<string, unknown>)[part] : value
  return unexpected(`\`${part}\` of a ${m.type} to be ${expected}`, found)
}

function unexpected(expected: string, value: unknown): MessageError {
  return new MessageError(
    'ERR_INVALID_MESSAGE',
    `Expected ${expected}, got ${describeValue(value)}`,
    lookAtSender,
    value,
  )
}
