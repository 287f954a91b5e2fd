/** The JSON format of the event feed. See README.md. */

import type { Entry, NodeId } from 'quorate-raft'
import type { NodeEvent, NodeStatus } from 'quorate-raft/cluster'

/** The format version. It increases when a field is removed or changes meaning, but not for additions. */
export const feedVersion = 1

/**
 * The events that the feed publishes. The list is fixed, because a minor release of the library may add event
 * types, and an upgrade must not change what the readers receive.
 */
const eventTypes = [
  'termChanged',
  'roleChanged',
  'electionStarted',
  'voteGranted',
  'leaderElected',
  'messageSent',
  'messageReceived',
  'logAppended',
  'logCommitted',
  'applied',
  'snapshotTaken',
  'snapshotInstalled',
  'membershipChanged',
  'healthChanged',
  'removed',
  'clusterMismatch',
  'stateMismatch',
  'clockChanged',
  'fatal',
] as const satisfies readonly NodeEvent['type'][]

type PublishedEvent = Extract<NodeEvent, { readonly type: (typeof eventTypes)[number] }>

/** Returns whether the feed publishes the node's events of this type. */
export function isPublished(type: string): boolean {
  return eventTypes.some((published) => published === type)
}

/** A byte array: its full length, and its first `maxBytes` bytes in base64. */
interface BytesJson {
  readonly length: number
  readonly base64: string
}

/** An error: its name, the first 1,000 characters of its message, and its `code` if it has one. */
interface ErrorJson {
  readonly name: string
  readonly message: string
  readonly code?: string
}

/** The JSON form of `T`. Entry lists may be truncated; `entryCount` holds the original length. */
export type FeedJson<T> = T extends string | number | boolean | null | undefined
  ? T
  : T extends Uint8Array
    ? BytesJson
    : T extends Error
      ? ErrorJson
      : T extends readonly (infer Item)[]
        ? readonly FeedJson<Item>[]
        : { readonly [Key in keyof T]: FeedJson<T[Key]> } & (T extends {
            readonly entries: readonly unknown[]
          }
            ? { readonly entryCount: number }
            : unknown)

/** The fields common to all lines. */
interface FeedHeader {
  readonly v: typeof feedVersion
  readonly node: NodeId
}

/**
 * One event of a node: {@link NodeEvent} in JSON, with the node's id in place of its name, as in messages.
 */
type FeedEvent<Event = PublishedEvent> = Event extends NodeEvent
  ? FeedHeader & FeedJson<Omit<Event, 'node'>>
  : never

/** The first line sent to a reader. */
interface FeedHello extends FeedHeader {
  readonly type: 'hello'
  /** Identifies this run of the node. Sequence numbers restart with each incarnation. */
  readonly incarnation: string
  /** Whether the feed continues from the reader's cursor without a gap. */
  readonly resumed: boolean
  /** Monotonic time in milliseconds, on the same clock as the `at` of events. */
  readonly at: number
  /** Unix time in milliseconds at the same instant as `at`. */
  readonly time: number
}

/**
 * The node's current state, sent to a new reader, after each gap, and when a new node has bootstrapped or
 * joined a cluster. It reflects all events up to `sequence` and possibly some later ones. Events are
 * idempotent, so the reader can apply those again.
 */
export interface FeedState extends FeedHeader {
  readonly type: 'state'
  /** The sequence number of the latest buffered event, or `null` if there is none. */
  readonly sequence: number | null
  readonly at: number
  /** `null` if the node's storage has failed. */
  readonly status: FeedJson<NodeStatus> | null
  /** The last entries that the node has appended since it started, in log order. */
  readonly entries: readonly FeedJson<Entry>[]
}

/** Summarizes events that a slow or reconnecting reader missed. */
interface FeedSummary extends FeedHeader {
  readonly type: 'summary'
  /** The sequence number of the first missed event. */
  readonly from: number
  /** The sequence number of the last missed event. */
  readonly to: number
}

/** One line of the feed. */
export type FeedLine = FeedHello | FeedState | FeedSummary | FeedEvent

/** Payloads are truncated to this many bytes, and entry lists to this many entries. */
const [maxBytes, maxEntries] = [512, 64]

/** Converts bytes and errors to plain objects, and truncates payloads and entry lists. */
export function toJson<T>(value: T): FeedJson<T> {
  return convert(value) as FeedJson<T>
}

function convert(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof Uint8Array) return bytesJson(value)
  if (value instanceof Error) return errorJson(value)
  if (Array.isArray(value)) return value.map(convert)
  const json: Record<string, unknown> = {}
  for (const [key, item] of Object.entries(value)) {
    if (key === 'entries' && Array.isArray(item)) {
      json['entries'] = item.slice(0, maxEntries).map(convert)
      json['entryCount'] = item.length
    } else json[key] = convert(item)
  }
  return json
}

function bytesJson(bytes: Uint8Array): BytesJson {
  let text = ''
  for (const byte of bytes.subarray(0, maxBytes)) text += String.fromCharCode(byte)
  return { length: bytes.length, base64: btoa(text) }
}

function errorJson(error: Error): ErrorJson {
  const { code } = error as { readonly code?: unknown }
  return {
    name: error.name,
    message: error.message.slice(0, 1000),
    ...(typeof code === 'string' ? { code } : {}),
  }
}

/** The result of {@link parseFeedLine}. */
export type ParsedFeedLine =
  /** A line with a known version and type. Only the header fields are validated. */
  | { readonly kind: 'line'; readonly line: FeedLine }
  /** A line with an unknown type, which the reader can ignore. */
  | { readonly kind: 'unknown'; readonly type: string; readonly raw: Readonly<Record<string, unknown>> }
  /** A line in a newer format, which the reader must not interpret. */
  | { readonly kind: 'newer'; readonly version: number; readonly raw: Readonly<Record<string, unknown>> }
  /** Malformed input. */
  | { readonly kind: 'invalid'; readonly reason: string }

/** The line types of the current version. */
export const feedTypes: ReadonlySet<string> = new Set(['hello', 'state', 'summary', ...eventTypes])

/** Parses and classifies a line of the feed. Never throws. */
export function parseFeedLine(text: string): ParsedFeedLine {
  let raw: unknown
  try {
    raw = JSON.parse(text)
  } catch {
    return { kind: 'invalid', reason: 'the line is not valid JSON' }
  }
  if (!isRecord(raw)) return { kind: 'invalid', reason: 'the line is not a JSON object' }
  const { v, type, node } = raw
  if (typeof v !== 'number' || !Number.isSafeInteger(v) || v < 1)
    return { kind: 'invalid', reason: '`v` is not a positive integer' }
  if (v > feedVersion) return { kind: 'newer', version: v, raw }
  if (typeof type !== 'string') return { kind: 'invalid', reason: '`type` is not a string' }
  if (!feedTypes.has(type)) return { kind: 'unknown', type, raw }
  if (!Number.isSafeInteger(node)) return { kind: 'invalid', reason: '`node` is not an integer' }
  return { kind: 'line', line: raw as unknown as FeedLine }
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
