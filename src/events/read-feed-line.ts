/** The other end of the feed: what came in as a line, told apart into what this version knows, what it does not, and what is no line. */

import { type FeedLine, feedVersion } from './event-json.ts'

/** What a line is. */
export type ReadLine =
  /** Of this version, and of a type that this version has: its other fields are as the sender has put them. */
  | { readonly kind: 'line'; readonly line: FeedLine }
  /** Of a type that came later: leave it aside, or show it as it is. */
  | { readonly kind: 'unknown'; readonly type: string; readonly raw: Readonly<Record<string, unknown>> }
  /** Of a later version, in which fields may mean something else. */
  | { readonly kind: 'newer'; readonly version: number; readonly raw: Readonly<Record<string, unknown>> }
  /** No line of a feed at all. */
  | { readonly kind: 'broken'; readonly why: string }

/** All types of lines of this version. */
export const feedTypes: Readonly<Record<FeedLine['type'], true>> = {
  hello: true,
  state: true,
  summary: true,
  termChanged: true,
  roleChanged: true,
  electionStarted: true,
  voteGranted: true,
  leaderElected: true,
  messageSent: true,
  messageReceived: true,
  logAppended: true,
  logCommitted: true,
  applied: true,
  snapshotTaken: true,
  snapshotInstalled: true,
  membershipChanged: true,
  fatal: true,
}

/** Reads one line. Never throws: what comes from a network may be anything. */
export function readFeedLine(text: string): ReadLine {
  let raw: unknown
  try {
    raw = JSON.parse(text)
  } catch {
    return { kind: 'broken', why: 'it is no JSON' }
  }
  if (!isRecord(raw)) return { kind: 'broken', why: 'it is no object' }
  const { v, type, node } = raw
  if (typeof v !== 'number' || !Number.isSafeInteger(v) || v < 1)
    return { kind: 'broken', why: '`v` is no version' }
  if (v > feedVersion) return { kind: 'newer', version: v, raw }
  if (typeof type !== 'string') return { kind: 'broken', why: '`type` is no text' }
  if (!Object.hasOwn(feedTypes, type)) return { kind: 'unknown', type, raw }
  if (!Number.isSafeInteger(node)) return { kind: 'broken', why: '`node` is no id' }
  return { kind: 'line', line: raw as unknown as FeedLine }
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
