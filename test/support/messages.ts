/** Message builders. The defaults match a log that holds only the bootstrap snapshot (index 1, term 1). */

import type { LogIndex, Message, NodeId, Snapshot, Term } from 'quorate-raft'
import { bytes, entry, snapshotAt } from './entries.ts'

type MessageType = Message['type']
export type MessageOf<T extends MessageType> = Extract<Message, { type: T }>

const route = { from: 2, to: 1 } as const
const voteFields = {
  term: 1,
  lastLogIndex: 1,
  lastLogTerm: 1,
  transfer: false,
  priority: 0,
  committed: null,
} as const

const defaults: { readonly [T in MessageType]: MessageOf<T> } = {
  MsgProp: { type: 'MsgProp', ...route, entries: [{ type: 'EntryNormal', data: bytes('x') }] },
  MsgApp: {
    type: 'MsgApp',
    ...route,
    term: 1,
    session: 1,
    prevLogIndex: 1,
    prevLogTerm: 1,
    entries: [entry(2, 1)],
    commit: 1,
  },
  MsgAppResp: { type: 'MsgAppResp', ...route, term: 1, session: 1, reject: false, match: 1 },
  MsgVote: { type: 'MsgVote', ...route, ...voteFields },
  MsgVoteResp: { type: 'MsgVoteResp', ...route, term: 1, reject: false, committed: null },
  MsgPreVote: { type: 'MsgPreVote', ...route, ...voteFields },
  MsgPreVoteResp: { type: 'MsgPreVoteResp', ...route, term: 1, reject: false, committed: null },
  MsgHeartbeat: { type: 'MsgHeartbeat', ...route, term: 1, commit: 1, context: null },
  MsgHeartbeatResp: { type: 'MsgHeartbeatResp', ...route, term: 1, context: null },
  MsgSnap: { type: 'MsgSnap', ...route, term: 1, session: 1, snapshot: snapshotAt(5, 1) },
  MsgTransferLeader: { type: 'MsgTransferLeader', ...route, term: 1 },
  MsgTimeoutNow: { type: 'MsgTimeoutNow', ...route, term: 1 },
  MsgReadIndex: { type: 'MsgReadIndex', ...route, context: bytes('r') },
  MsgReadIndexResp: { type: 'MsgReadIndexResp', ...route, term: 1, index: 1, context: bytes('r') },
  MsgStorageAppendResp: {
    type: 'MsgStorageAppendResp',
    from: 'AppendThread',
    to: 1,
    term: 1,
    lastEntry: null,
    snapshot: null,
    commit: 0,
  },
  MsgStorageApplyResp: { type: 'MsgStorageApplyResp', from: 'ApplyThread', to: 1, entries: [] },
}

/** Every type that `RawNode.step` accepts. */
export const messageTypes = Object.keys(defaults) as readonly MessageType[]

/** Returns a valid message from node 2 to node 1 in term 1, with `fields` overridden. */
export function message<T extends MessageType>(type: T, fields: Partial<MessageOf<T>> = {}): MessageOf<T> {
  return { ...defaults[type], ...fields }
}

/** Returns a MsgAppResp from node 2 to node 1 that rejects index `rejected`. */
export function rejection(rejected: number, hint: { term: number; index: number }, term = 1): Message {
  return { type: 'MsgAppResp', ...route, term, session: null, reject: true, rejected, hint }
}

// Shorthands for cluster tests, where the sender, recipient and term vary.

type Header = readonly [from: NodeId, to: NodeId, term: Term]

export const msgApp = ([from, to, term]: Header, fields: Partial<MessageOf<'MsgApp'>> = {}) =>
  message('MsgApp', { from, to, term, session: null, entries: [], commit: 0, ...fields })

export const msgAppResp = ([from, to, term]: Header, match: LogIndex, session: number | null = null) =>
  message('MsgAppResp', { from, to, term, session, match })

export const msgHeartbeat = ([from, to, term]: Header, fields: Partial<MessageOf<'MsgHeartbeat'>> = {}) =>
  message('MsgHeartbeat', { from, to, term, commit: 0, ...fields })

export const msgHeartbeatResp = ([from, to, term]: Header, context: number | null = null) =>
  message('MsgHeartbeatResp', { from, to, term, context })

export const msgVote = ([from, to, term]: Header, fields: Partial<MessageOf<'MsgVote'>> = {}) =>
  message('MsgVote', { from, to, term, ...fields })

export const msgVoteResp = ([from, to, term]: Header, { reject = false } = {}) =>
  message('MsgVoteResp', { from, to, term, reject })

export const msgPreVote = ([from, to, term]: Header, fields: Partial<MessageOf<'MsgPreVote'>> = {}) =>
  message('MsgPreVote', { from, to, term, ...fields })

export const msgPreVoteResp = ([from, to, term]: Header, { reject = false } = {}) =>
  message('MsgPreVoteResp', { from, to, term, reject })

export const msgSnap = ([from, to, term]: Header, snapshot: Snapshot, session: number | null = null) =>
  message('MsgSnap', { from, to, term, session, snapshot })
