/**
 * The events of a node as JSON, for whoever watches it from outside: docs/reference/events.md. Versioned, and of a bounded size: of bytes the
 * beginning is shown, of entries the first ones.
 */

import type { Status } from '../core/status.ts'
import type { Entry, EntryId, LogIndex, NodeId } from '../core/types.ts'
import type { NodeEvent } from '../node/events.ts'

/** The version of the form: raised when something changes its meaning or goes, not when something is added. */
export const feedVersion = 1

/** Bytes: how many there are, and the first of them in base64. */
export interface BytesJson {
  readonly length: number
  readonly base64: string
}

/** An error: its name, the first 1,000 characters of its message, and its `code` if it has one. */
export interface ErrorJson {
  readonly name: string
  readonly message: string
  readonly code?: string
}

/** What becomes of a value in JSON. Lists of entries may be cut: `entryCount` says how many there were. */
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

/** What every line has. */
export interface FeedHead {
  readonly v: typeof feedVersion
  readonly node: NodeId
}

/** One event of a node: {@link NodeEvent} in JSON. */
export type FeedEvent = FeedHead & FeedJson<NodeEvent>

/** The first line that a reader gets. */
export interface FeedHello extends FeedHead {
  readonly type: 'hello'
  /** Names this run of the node: with another one, sequence numbers begin again. */
  readonly life: string
  /** Does it go on where the reader said it had stopped, without a gap? */
  readonly resumed: boolean
  /** The clock that all `at` are read from, and the time of day, both in milliseconds, at the same moment. */
  readonly at: number
  readonly time: number
}

/**
 * What the node is now: at the beginning, unless it resumes, and after each gap. It holds all events up to `sequence`, and may hold some of
 * those that follow; to take them in again does no harm.
 */
export interface FeedState extends FeedHead {
  readonly type: 'state'
  /** The last event before it; `null` if there was none yet since somebody listens. */
  readonly sequence: number | null
  readonly at: number
  /** `null` if the node's storage has failed and nothing can be said. */
  readonly status: FeedJson<Status> | null
  /** The end of the log, as far as it is durable; `null` if the feed was not given the log. */
  readonly log: FeedLog | null
}

/** The end of a log. */
export interface FeedLog {
  /** What stands before the first entry that the log still has: the end of a snapshot, or `{ index: 0, term: 0 }`. */
  readonly compacted: EntryId
  readonly lastIndex: LogIndex
  /** The last ones, by ascending index. */
  readonly entries: readonly FeedJson<Entry>[]
}

/** Events that the reader does not get, because it was too slow or came too late. */
export interface FeedSummary extends FeedHead {
  readonly type: 'summary'
  /** The sequence numbers of the first and the last of them. */
  readonly from: number
  readonly to: number
  /** How many of each type. */
  readonly missed: Readonly<Record<string, number>>
  /** How many more there were of which not even the type is known. */
  readonly unseen: number
}

/** One line of the feed. */
export type FeedLine = FeedHello | FeedState | FeedSummary | FeedEvent

/** How much of what is long is shown. */
export interface JsonLimits {
  /** Bytes of each payload. */
  readonly maxBytes: number
  /** Entries of each list. */
  readonly maxEntries: number
}

/** An event as a line of the feed. */
export function eventLine(event: NodeEvent, limits: JsonLimits): FeedEvent {
  return { v: feedVersion, ...toJson(event, limits) }
}

/** A value with what JSON has no words for put into others. */
export function toJson<T>(value: T, limits: JsonLimits): FeedJson<T> {
  return convert(value, limits) as FeedJson<T>
}

function convert(value: unknown, limits: JsonLimits): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof Uint8Array) return bytesJson(value, limits.maxBytes)
  if (value instanceof Error) return errorJson(value)
  if (Array.isArray(value)) return value.map((item) => convert(item, limits))
  const json: Record<string, unknown> = {}
  for (const [key, item] of Object.entries(value)) {
    if (key === 'entries' && Array.isArray(item)) {
      json['entries'] = item.slice(0, limits.maxEntries).map((entry) => convert(entry, limits))
      json['entryCount'] = item.length
    } else json[key] = convert(item, limits)
  }
  return json
}

function bytesJson(bytes: Uint8Array, maxBytes: number): BytesJson {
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
