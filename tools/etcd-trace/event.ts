/** The TracingEvent format of etcd-io/raft. Node ids are strings, and '0' means none. */

import type { PeerMessage } from '../../src/core/messages.ts'
import type { ConfChangeEntry, ConfChangeSingle, LogIndex, NodeId, Term } from '../../src/core/types.ts'

export type EtcdEventName =
  | 'InitState'
  | 'BecomeCandidate'
  | 'BecomeFollower'
  | 'BecomeLeader'
  | 'Commit'
  | 'Replicate'
  | 'ChangeConf'
  | 'ApplyConfChange'
  | 'Ready'
  | 'SendAppendEntriesRequest'
  | 'ReceiveAppendEntriesRequest'
  | 'SendAppendEntriesResponse'
  | 'ReceiveAppendEntriesResponse'
  | 'SendRequestVoteRequest'
  | 'ReceiveRequestVoteRequest'
  | 'SendRequestVoteResponse'
  | 'ReceiveRequestVoteResponse'

/** The message fields that the specification reads. */
export interface EtcdMessage {
  readonly type: string
  readonly term: Term
  readonly from: string
  readonly to: string
  /** The number of entries, or the index of a snapshot. */
  readonly entries: number
  readonly logTerm: Term
  readonly index: LogIndex
  readonly commit: LogIndex
  readonly vote: string
  readonly reject: boolean
  readonly rejectHint: LogIndex
}

/** A proposed membership change, or the resulting voters. */
export interface EtcdConfChange {
  readonly changes?: readonly { readonly nid: string; readonly action: string }[]
  readonly newconf?: readonly string[]
}

/** An event with the node's state: the state before a Receive event, and after any other event. */
export interface EtcdEvent {
  readonly name: EtcdEventName
  readonly nid: string
  readonly state: { readonly term: Term; readonly vote: string; readonly commit: LogIndex }
  readonly role: string
  /** The last index of the log. */
  readonly log: LogIndex
  /** The incoming and outgoing voters. */
  readonly conf: readonly [readonly string[], readonly string[]]
  readonly msg?: EtcdMessage
  readonly prop?: { readonly cc: EtcdConfChange }
}

/** The messages that the specification models. The trace omits all others. */
export type ModeledMessage = Extract<
  PeerMessage,
  {
    readonly type:
      | 'MsgApp'
      | 'MsgAppResp'
      | 'MsgVote'
      | 'MsgVoteResp'
      | 'MsgHeartbeat'
      | 'MsgHeartbeatResp'
      | 'MsgSnap'
  }
>

type Kind = 'AppendEntriesRequest' | 'AppendEntriesResponse' | 'RequestVoteRequest' | 'RequestVoteResponse'

const kinds: Readonly<Record<ModeledMessage['type'], Kind>> = {
  MsgApp: 'AppendEntriesRequest',
  MsgHeartbeat: 'AppendEntriesRequest',
  MsgSnap: 'AppendEntriesRequest',
  MsgAppResp: 'AppendEntriesResponse',
  MsgHeartbeatResp: 'AppendEntriesResponse',
  MsgVote: 'RequestVoteRequest',
  MsgVoteResp: 'RequestVoteResponse',
}

export function isModeled(m: { readonly type: string }): m is ModeledMessage {
  return m.type in kinds
}

export function sendEventName(m: Pick<ModeledMessage, 'type'>): EtcdEventName {
  return `Send${kinds[m.type]}`
}

export function receiveEventName(m: Pick<ModeledMessage, 'type'>): EtcdEventName {
  return `Receive${kinds[m.type]}`
}

export function toEtcdId(id: NodeId | null): string {
  return `${id ?? 0}`
}

export function emptyMessage(
  type: ModeledMessage['type'],
  term: Term,
  from: NodeId,
  to: NodeId,
): EtcdMessage {
  return {
    type,
    term,
    from: toEtcdId(from),
    to: toEtcdId(to),
    entries: 0,
    logTerm: 0,
    index: 0,
    commit: 0,
    vote: '0',
    reject: false,
    rejectHint: 0,
  }
}

/** Converts a message, setting unused fields to zero. */
export function toEtcdMessage(m: ModeledMessage): EtcdMessage {
  const base = emptyMessage(m.type, m.term, m.from, m.to)
  switch (m.type) {
    case 'MsgApp': {
      const { prevLogIndex: index, prevLogTerm: logTerm, entries } = m
      // The specification caps the commit index at the message's last entry. This is equivalent, because a
      // follower applies the same cap (§5.3).
      const commit = Math.min(m.commit, index + entries.length)
      return { ...base, entries: entries.length, logTerm, index, commit }
    }
    case 'MsgAppResp':
      if (m.reject) {
        const { rejected: index, hint } = m
        return { ...base, index, logTerm: hint.term, reject: true, rejectHint: hint.index }
      }
      // The specification models the response to a stale leader as a rejection.
      return { ...base, index: m.match, reject: m.match === 0 && (m.session ?? 0) === 0 }
    case 'MsgVote':
      return { ...base, index: m.lastLogIndex, logTerm: m.lastLogTerm }
    case 'MsgVoteResp':
      return { ...base, reject: m.reject }
    case 'MsgHeartbeat':
      return { ...base, commit: m.commit }
    case 'MsgSnap':
      return { ...base, entries: m.snapshot.index }
    case 'MsgHeartbeatResp':
      return base
  }
}

const actions: Readonly<Record<ConfChangeSingle['type'], string | null>> = {
  AddNode: 'AddNewServer',
  RemoveNode: 'RemoveServer',
  AddLearnerNode: 'AddLearner',
  UpdateNode: null,
}

/** Converts a membership change. Returns null if it has no steps, as when leaving a joint configuration. */
export function toEtcdConfChange({ change }: ConfChangeEntry): EtcdConfChange | null {
  if (change === null) return null
  const steps: readonly ConfChangeSingle[] = change.version === 1 ? [change] : change.changes
  const changes = steps.flatMap(({ type, nodeId }) => {
    const action = actions[type]
    return action === null ? [] : [{ nid: toEtcdId(nodeId), action }]
  })
  return changes.length === 0 ? null : { changes }
}

/** Returns a key for a vote rejection or an append acknowledgment, and '' for other messages. */
export function responseKey(m: ModeledMessage): string {
  if (m.type === 'MsgVoteResp') return m.reject ? `refused ${m.from} ${m.to} ${m.term}` : ''
  if (m.type !== 'MsgAppResp' || m.reject) return ''
  return `accepted ${m.from} ${m.to} ${m.term} ${m.match}`
}
