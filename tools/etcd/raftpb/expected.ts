/** The expected decoding of the cases in test/codec/golden/etcd.jsonl, by name. */

import type { ConfChangeV2, Entry, MsgAppResp, PeerMessage, Snapshot } from 'quorate-raft'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

const route = { from: 1, to: 2 }
const payload = bytes('x=1')
const empty = new Uint8Array(0)
const maxSafe = Number.MAX_SAFE_INTEGER
const session = null

/** Uses every change type. */
export const jointChange: ConfChangeV2 = {
  version: 2,
  transition: 'explicit',
  changes: [
    { type: 'AddNode', nodeId: 4 },
    { type: 'RemoveNode', nodeId: 1 },
    { type: 'UpdateNode', nodeId: 2 },
    { type: 'AddLearnerNode', nodeId: 300 },
  ],
  context: bytes('why'),
}

/** A snapshot with a joint configuration. */
export const snapshot: Snapshot = {
  index: 1000,
  term: 4,
  confState: {
    voters: [1, 2, 300],
    votersOutgoing: [1, 2, 3],
    learners: [7],
    learnersNext: [3],
    autoLeave: true,
  },
  data: payload,
}

const entries: readonly Entry[] = [
  { type: 'EntryNormal', term: 4, index: 301, data: null },
  { type: 'EntryNormal', term: 4, index: 302, data: empty },
  { type: 'EntryNormal', term: 5, index: 303, data: payload },
  {
    type: 'EntryConfChange',
    term: 5,
    index: 304,
    change: { version: 1, type: 'AddNode', nodeId: 4, context: null },
  },
  {
    type: 'EntryConfChange',
    term: 5,
    index: 305,
    change: { version: 1, type: 'RemoveNode', nodeId: 4, context: empty },
  },
  {
    type: 'EntryConfChange',
    term: 5,
    index: 306,
    change: { version: 1, type: 'UpdateNode', nodeId: 0, context: payload },
  },
  { type: 'EntryConfChangeV2', term: 5, index: 307, change: jointChange },
  {
    type: 'EntryConfChangeV2',
    term: 5,
    index: 308,
    change: {
      version: 2,
      transition: 'implicit',
      changes: [{ type: 'AddNode', nodeId: 5 }],
      context: null,
    },
  },
  {
    type: 'EntryConfChangeV2',
    term: 5,
    index: 309,
    change: { version: 2, transition: 'auto', changes: [], context: null },
  },
  { type: 'EntryConfChangeV2', term: 5, index: 310, change: null },
]

const change = { version: 1, type: 'AddLearnerNode', nodeId: 4, context: payload } as const
const accept = (match: number): MsgAppResp => ({
  type: 'MsgAppResp',
  ...route,
  term: 5,
  session,
  reject: false,
  match,
})
const vote = { ...route, term: 5, lastLogIndex: 303, lastLogTerm: 4, priority: 0, committed: null }

/** Messages that quorate encodes byte for byte as etcd/raft does. */
export const canonical: Readonly<Record<string, PeerMessage>> = {
  MsgProp: { type: 'MsgProp', ...route, entries: [{ type: 'EntryNormal', data: payload }] },
  'MsgProp without and with empty data': {
    type: 'MsgProp',
    ...route,
    entries: [
      { type: 'EntryNormal', data: null },
      { type: 'EntryNormal', data: empty },
    ],
  },
  'MsgProp with a conf change': {
    type: 'MsgProp',
    ...route,
    entries: [{ type: 'EntryConfChange', change }],
  },
  'MsgProp that leaves a joint configuration': {
    type: 'MsgProp',
    ...route,
    entries: [{ type: 'EntryConfChangeV2', change: null }],
  },
  'MsgApp without entries': {
    type: 'MsgApp',
    ...route,
    term: 5,
    session,
    prevLogIndex: 0,
    prevLogTerm: 0,
    entries: [],
    commit: 0,
  },
  MsgApp: {
    type: 'MsgApp',
    ...route,
    term: 5,
    session,
    prevLogIndex: 300,
    prevLogTerm: 4,
    entries,
    commit: 299,
  },
  'MsgApp with the largest safe integers': {
    type: 'MsgApp',
    ...route,
    term: maxSafe,
    session,
    prevLogIndex: maxSafe - 2,
    prevLogTerm: maxSafe,
    entries: [{ type: 'EntryNormal', term: maxSafe, index: maxSafe - 1, data: payload }],
    commit: maxSafe - 2,
  },
  MsgAppResp: accept(303),
  'MsgAppResp that rejects': {
    type: 'MsgAppResp',
    ...route,
    term: 5,
    session,
    reject: true,
    rejected: 303,
    hint: { term: 3, index: 200 },
  },
  MsgVote: { type: 'MsgVote', ...vote, transfer: false },
  'MsgVote for a transfer': { type: 'MsgVote', ...vote, transfer: true },
  MsgVoteResp: { type: 'MsgVoteResp', ...route, term: 5, reject: false, committed: null },
  'MsgVoteResp that rejects': { type: 'MsgVoteResp', ...route, term: 5, reject: true, committed: null },
  MsgPreVote: { type: 'MsgPreVote', ...vote, transfer: false },
  MsgPreVoteResp: { type: 'MsgPreVoteResp', ...route, term: 5, reject: false, committed: null },
  'MsgPreVoteResp that rejects': { type: 'MsgPreVoteResp', ...route, term: 5, reject: true, committed: null },
  MsgSnap: { type: 'MsgSnap', ...route, term: 5, session, snapshot },
  'MsgSnap without data': {
    type: 'MsgSnap',
    ...route,
    term: 5,
    session,
    snapshot: {
      index: 1,
      term: 1,
      confState: { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
      data: empty,
    },
  },
  MsgHeartbeat: { type: 'MsgHeartbeat', ...route, term: 5, commit: 299, context: null },
  'MsgHeartbeat with a numeric context': {
    type: 'MsgHeartbeat',
    ...route,
    term: 5,
    commit: 299,
    context: 258,
  },
  'MsgHeartbeat with a context of 2^53': {
    type: 'MsgHeartbeat',
    ...route,
    term: 5,
    commit: 299,
    context: Uint8Array.of(0, 0x20, 0, 0, 0, 0, 0, 0),
  },
  MsgHeartbeatResp: { type: 'MsgHeartbeatResp', ...route, term: 5, context: null },
  'MsgHeartbeatResp with a context': { type: 'MsgHeartbeatResp', ...route, term: 5, context: bytes('ctx') },
  MsgTransferLeader: { type: 'MsgTransferLeader', ...route, term: 5 },
  MsgTimeoutNow: { type: 'MsgTimeoutNow', ...route, term: 5 },
  MsgReadIndex: { type: 'MsgReadIndex', ...route, context: bytes('read') },
  MsgReadIndexResp: { type: 'MsgReadIndexResp', ...route, term: 5, index: 300, context: bytes('read') },
}

/** Messages that re-encode differently, because the original has unused fields or omits zero values. */
export const nonCanonical: Readonly<Record<string, PeerMessage>> = {
  'MsgVote with another context': { type: 'MsgVote', ...vote, transfer: false },
  'MsgAppResp with every field, as written before 3.7': accept(303),
  'MsgAppResp without an index': accept(0),
  'MsgHeartbeat with responses and a vote': {
    type: 'MsgHeartbeat',
    ...route,
    term: 5,
    commit: 299,
    context: null,
  },
  'MsgSnap without a snapshot': {
    type: 'MsgSnap',
    ...route,
    term: 5,
    session,
    snapshot: {
      index: 0,
      term: 0,
      confState: { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
      data: empty,
    },
  },
}
