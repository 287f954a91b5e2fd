/** Validates feed lines and responses, so that malformed network input cannot break rendering. */

import type { Overview } from '../../kv/api.ts'
import type { FeedLine } from '../../kv/feed/format.ts'

/**
 * `0` matches a non-negative integer, `''` a string, `true` a boolean, `[s]` an array, and `[s, null]` a
 * nullable value.
 */
type Shape = 0 | '' | true | readonly [Shape] | readonly [Shape, null] | { readonly [name: string]: Shape }

const entryId = { term: 0, index: 0 } as const
const entries = [{ type: '', ...entryId }] as const
const confState = {
  voters: [0],
  votersOutgoing: [0],
  learners: [0],
  learnersNext: [0],
  autoLeave: true,
} as const
const status = {
  role: '',
  term: 0,
  vote: [0, null],
  leaderId: [0, null],
  commit: 0,
  applied: 0,
  firstIndex: 0,
  lastIndex: 0,
  confState,
  electionElapsed: 0,
  randomizedElectionTimeout: 0,
  progress: [{ id: 0, state: '', match: 0, next: 0, recentActive: true, inflight: { count: 0 } }],
} as const
const message = { message: { type: '', from: 0, to: 0 } } as const

const lineShapes: Readonly<Record<FeedLine['type'], Shape>> = {
  hello: { incarnation: '', resumed: true },
  state: {
    sequence: [0, null],
    status: [status, null],
    entries,
  },
  summary: { from: 0, to: 0 },
  termChanged: { from: 0, term: 0 },
  roleChanged: { from: '', to: '', term: 0 },
  electionStarted: { preVote: true },
  voteGranted: { to: 0, term: 0, preVote: true },
  leaderElected: { leaderId: 0, term: 0 },
  messageSent: message,
  messageReceived: message,
  logAppended: { from: 0, to: 0, truncatedFrom: [0, null], entries },
  logCommitted: { index: 0 },
  applied: { index: 0 },
  snapshotTaken: { index: 0 },
  snapshotInstalled: { index: 0 },
  membershipChanged: { index: 0, confState },
  healthChanged: {},
  clockChanged: {},
  removed: {},
  clusterMismatch: { message: '' },
  stateMismatch: { peer: '', index: 0 },
  fatal: { error: { message: '' } },
}

/** Additional required fields by message type. */
const messageShapes: Readonly<Record<string, Shape>> = {
  MsgApp: { term: 0, prevLogIndex: 0, prevLogTerm: 0, commit: 0, entries },
  MsgSnap: { term: 0, snapshot: { ...entryId, confState } },
}

/** Returns whether a line has the fields that the page needs for its type. */
export function isValidLine(line: FeedLine): boolean {
  if (!matches(line, lineShapes[line.type]) || !matches('sequence' in line ? (line.sequence ?? 0) : 0, 0))
    return false
  if (line.type !== 'messageSent' && line.type !== 'messageReceived') return true
  return matches(line.message, messageShapes[line.message.type] ?? {})
}

const overview: Shape = {
  applied: 0,
  keys: 0,
  items: [{ key: '', version: 0, length: 0, base64: '' }],
  more: true,
  members: [{ id: 0, name: '', http: ['', null] }],
}

export function isOverview(body: unknown): body is Overview {
  return matches(body, overview)
}

function matches(value: unknown, shape: Shape): boolean {
  if (shape === 0) return Number.isSafeInteger(value) && (value as number) >= 0
  if (typeof shape !== 'object') return typeof value === typeof shape
  if (isList(shape)) {
    if (shape.length === 2) return value === null || matches(value, shape[0])
    return Array.isArray(value) && value.every((item) => matches(item, shape[0]))
  }
  if (typeof value !== 'object' || value === null) return false
  return Object.entries(shape).every(([name, fieldShape]) =>
    matches((value as Record<string, unknown>)[name], fieldShape),
  )
}

function isList(shape: object): shape is readonly [Shape] | readonly [Shape, null] {
  return Array.isArray(shape)
}
