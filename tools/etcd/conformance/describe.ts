/** Formats values the way etcd/raft's Describe functions and String methods do. */

import type {
  ConfState,
  Entry,
  EntryId,
  HardState,
  LogIndex,
  Message,
  MsgStorageAppend,
  MsgStorageApply,
  NodeId,
  ProgressStatus,
  ProposedEntry,
  Ready,
  RoleName,
  Snapshot,
  Term,
} from 'quorate-raft'
import type { StorageThread } from '../../../src/core/messages.ts'
import { goQuote } from './go-quote.ts'

/** Any message that appears in script output, including requests to the storage threads. */
export type AnyMessage = Message | MsgStorageAppend | MsgStorageApply

const roleNames: Readonly<Record<RoleName, string>> = {
  follower: 'StateFollower',
  'pre-candidate': 'StatePreCandidate',
  candidate: 'StateCandidate',
  leader: 'StateLeader',
}

/** Returns etcd/raft's name for a role. */
export function describeRole(role: RoleName): string {
  return roleNames[role]
}

/** Formats a Ready. The result ends with a newline unless the Ready is empty. */
export function describeReady(ready: Ready): string {
  const { softState, hardState, readStates, entries, snapshot, committedEntries, mustSync } = ready
  const lines: string[] = []
  if (softState !== null) lines.push(`Lead:${softState.leader ?? 0} State:${describeRole(softState.role)}`)
  if (hardState !== null) lines.push(`HardState ${describeHardState(hardState)}`)
  if (readStates.length > 0) {
    const states = readStates.map(({ index, context }) => `{${index} [${context.join(' ')}]}`)
    lines.push(`ReadStates [${states.join(' ')}]`)
  }
  if (entries.length > 0) lines.push('Entries:', ...entries.map(describeEntry))
  if (snapshot !== null) lines.push(`Snapshot ${describeSnapshot(snapshot)}`)
  if (committedEntries.length > 0) lines.push('CommittedEntries:', ...committedEntries.map(describeEntry))
  const messages = messagesOf(ready)
  if (messages.length > 0) lines.push('Messages:', ...messages.map((m) => describeMessage(m)))
  if (lines.length === 0) return '<empty Ready>'
  return `Ready MustSync=${mustSync}:\n${lines.join('\n')}\n`
}

/** Returns the messages of a Ready in etcd/raft's order. */
function messagesOf({ messages, persistedMessages, storageAppend, storageApply }: Ready): AnyMessage[] {
  const all: AnyMessage[] = [...messages, ...persistedMessages]
  if (storageAppend !== null) all.push(storageAppend)
  if (storageApply !== null) all.push(storageApply)
  return all
}

function describeHardState({ term, vote, commit }: HardState): string {
  return `Term:${term}${vote === null ? '' : ` Vote:${vote}`} Commit:${commit}`
}

/** Formats an entry as `term/index EntryNormal "data"`. A proposed entry has position 0/0. */
export function describeEntry(entry: Entry | ProposedEntry): string {
  const position = 'index' in entry ? `${entry.term}/${entry.index}` : '0/0'
  const content = describeContent(entry)
  return `${position} ${entry.type}${content === '' ? '' : ` ${content}`}`
}

function describeContent(entry: Entry | ProposedEntry): string {
  if (entry.type === 'EntryNormal') return goQuote(entry.data ?? new Uint8Array())
  if (entry.type === 'EntryConfChange') return describeChange(entry.change)
  return entry.change?.changes.map(describeChange).join(' ') ?? ''
}

const changeLetters = { AddNode: 'v', AddLearnerNode: 'l', RemoveNode: 'r', UpdateNode: 'u' } as const

function describeChange({ type, nodeId }: { type: keyof typeof changeLetters; nodeId: NodeId }): string {
  return `${changeLetters[type]}${nodeId}`
}

function describeSnapshot({ index, term, confState }: Snapshot): string {
  return `Index:${index} Term:${term} ConfState:${describeConfState(confState)}`
}

function describeConfState(config: ConfState): string {
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = config
  return (
    `Voters:[${voters.join(' ')}] VotersOutgoing:[${votersOutgoing.join(' ')}] ` +
    `Learners:[${learners.join(' ')}] LearnersNext:[${learnersNext.join(' ')}] AutoLeave:${autoLeave}`
  )
}

/** Formats a message. Multiple entries, a snapshot and responses go on separate, indented lines. */
export function describeMessage(m: AnyMessage, indent = ''): string {
  const fields = fieldsOf(m)
  const {
    term = 0,
    log = zeroEntryId,
    hint,
    commit = 0,
    vote = 0,
    entries = [],
    snapshot,
    responses,
  } = fields
  let text = `${indent}${describeTarget(m.from)}->${describeTarget(m.to)} ${m.type} Term:${term} Log:${log.term}/${log.index}`
  if (hint !== undefined) text += ` Rejected (Hint: ${hint})`
  if (commit !== 0) text += ` Commit:${commit}`
  if (vote !== 0) text += ` Vote:${vote}`
  if (entries.length === 1) text += ` Entries:[${entries.map(describeEntry).join('')}]`
  if (entries.length > 1)
    text += ` Entries:[${entries.map((e) => `\n${indent}  ${describeEntry(e)}`).join('')}\n${indent}]`
  if (snapshot !== undefined && snapshot !== null && snapshot.index !== 0)
    text += `\n${indent}  Snapshot: ${describeSnapshot(snapshot)}`
  if (responses !== undefined && responses.length > 0)
    text += ` Responses:[${responses.map((r) => `\n${describeMessage(r, `${indent}  `)}`).join('')}\n${indent}]`
  return text
}

/** The printed fields of raftpb.Message. Absent fields are zero. */
interface MessageFields {
  readonly term?: Term
  readonly log?: EntryId
  /** Set if the message is a rejection. */
  readonly hint?: LogIndex
  readonly commit?: LogIndex
  readonly vote?: NodeId
  readonly entries?: readonly (Entry | ProposedEntry)[]
  readonly snapshot?: Snapshot | null
  readonly responses?: readonly AnyMessage[]
}

const zeroEntryId: EntryId = { term: 0, index: 0 }

function fieldsOf(m: AnyMessage): MessageFields {
  switch (m.type) {
    case 'MsgProp':
      return { entries: m.entries }
    case 'MsgApp': {
      const { term, prevLogTerm, prevLogIndex: index, commit, entries } = m
      return { term, log: { term: prevLogTerm, index }, commit, entries }
    }
    case 'MsgAppResp':
      if (!m.reject) return { term: m.term, log: { term: 0, index: m.match } }
      return { term: m.term, log: { term: m.hint.term, index: m.rejected }, hint: m.hint.index }
    case 'MsgVote':
    case 'MsgPreVote':
      return { term: m.term, log: { term: m.lastLogTerm, index: m.lastLogIndex } }
    case 'MsgVoteResp':
    case 'MsgPreVoteResp':
      return m.reject ? { term: m.term, hint: 0 } : { term: m.term }
    case 'MsgHeartbeat':
      return { term: m.term, commit: m.commit }
    case 'MsgSnap':
      return { term: m.term, snapshot: m.snapshot }
    case 'MsgHeartbeatResp':
    case 'MsgTransferLeader':
    case 'MsgTimeoutNow':
      return { term: m.term }
    case 'MsgReadIndex':
      return { entries: [{ type: 'EntryNormal', data: m.context }] }
    case 'MsgReadIndexResp': {
      const { term, index, context } = m
      return { term, log: { term: 0, index }, entries: [{ type: 'EntryNormal', data: context }] }
    }
    case 'MsgStorageAppend':
    case 'MsgStorageAppendResp':
    case 'MsgStorageApply':
    case 'MsgStorageApplyResp':
      return storageFields(m)
    default:
      return m satisfies never
  }
}

type StorageMessage = Extract<AnyMessage, { type: `MsgStorage${string}` }>

function storageFields(m: StorageMessage): MessageFields {
  switch (m.type) {
    case 'MsgStorageAppend': {
      const { hardState, entries, snapshot, responses } = m
      const state = hardState ?? { term: 0, vote: null, commit: 0 }
      return { ...state, vote: state.vote ?? 0, entries, snapshot, responses }
    }
    case 'MsgStorageAppendResp':
      return { term: m.term, log: m.lastEntry ?? zeroEntryId, snapshot: m.snapshot }
    case 'MsgStorageApply':
      return { entries: m.entries, responses: m.responses }
    case 'MsgStorageApplyResp':
      return { entries: m.entries }
    default:
      return m satisfies never
  }
}

/** Formats a sender or recipient. */
function describeTarget(target: NodeId | StorageThread): string {
  if (typeof target === 'string') return target
  return target === 0 ? 'None' : target.toString(16)
}

/** The printed fields of a Progress. */
export type ProgressView = Omit<ProgressStatus, 'session' | 'inflight'> & {
  readonly inflight: { readonly count: number; readonly full: boolean }
}

/** Formats one line per member, in ascending order of id. */
export function describeProgressMap(all: readonly ProgressView[]): string {
  const sorted = all.toSorted((a, b) => a.id - b.id)
  return sorted.map((progress) => `${progress.id}: ${describeProgress(progress)}\n`).join('')
}

function describeProgress(progress: ProgressView): string {
  const { state, match, next, isLearner, paused, pendingSnapshot, recentActive, inflight } = progress
  let text = `${state} match=${match} next=${next}`
  if (isLearner) text += ' learner'
  if (paused) text += ' paused'
  if (pendingSnapshot !== null && pendingSnapshot > 0) text += ` pendingSnap=${pendingSnapshot}`
  if (!recentActive) text += ' inactive'
  if (inflight.count > 0) text += ` inflight=${inflight.count}${inflight.full ? '[full]' : ''}`
  return text
}

/**
 * Formats a configuration as `voters=(1 2)&&(1) learners=(3) learners_next=(4) autoleave`, omitting empty
 * parts.
 */
export function describeConfig(config: ConfState): string {
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = config
  let text = `voters=${describeIds(voters)}`
  if (votersOutgoing.length > 0) text += `&&${describeIds(votersOutgoing)}`
  if (learners.length > 0) text += ` learners=${describeIds(learners)}`
  if (learnersNext.length > 0) text += ` learners_next=${describeIds(learnersNext)}`
  return autoLeave ? `${text} autoleave` : text
}

function describeIds(ids: readonly NodeId[]): string {
  const sorted = ids.toSorted((a, b) => a - b)
  return `(${sorted.map((id) => id.toString(16)).join(' ')})`
}
