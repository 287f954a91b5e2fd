/** Formats messages and entries for display. */

import type { Entry, PeerMessage } from 'quorate'
import { slotOf } from '../trace/log.ts'
import { nodeName } from '../trace/names.ts'

/** Returns a one-line summary of a message. */
export function formatMessage(message: PeerMessage): string {
  switch (message.type) {
    case 'MsgVote':
    case 'MsgPreVote':
      return `term ${message.term}: last log index ${message.lastLogIndex}, last log term ${message.lastLogTerm}`
    case 'MsgVoteResp':
    case 'MsgPreVoteResp':
      return `term ${message.term}: ${message.reject ? 'rejected' : 'granted'}`
    case 'MsgApp':
      return `term ${message.term}: ${formatEntries(message.entries)} after index ${message.prevLogIndex} (term ${message.prevLogTerm}), commit index ${message.commit}`
    case 'MsgAppResp':
      return message.reject
        ? `term ${message.term}: rejected at index ${message.rejected}, hint ${message.hint.index}`
        : `term ${message.term}: log matches and is durable up to index ${message.match}`
    case 'MsgHeartbeat':
      return `term ${message.term}: commit index ${message.commit}`
    case 'MsgHeartbeatResp':
      return `term ${message.term}: acknowledged`
    case 'MsgSnap':
      return `term ${message.term}: snapshot at index ${message.snapshot.index}`
    case 'MsgProp':
      return message.entries.length === 1
        ? 'forwarded proposal'
        : `${message.entries.length} forwarded proposals`
    case 'MsgReadIndex':
      return 'read index request'
    case 'MsgReadIndexResp':
      return `term ${message.term}: read index ${message.index}`
    case 'MsgTransferLeader':
      return `transfer leadership to ${nodeName(message.from)}`
    case 'MsgTimeoutNow':
      return `term ${message.term}: start an election now`
    default:
      return JSON.stringify(message)
  }
}

/** Returns the message's fields as rows for the inspector. */
export function messageFields(message: PeerMessage): readonly (readonly [string, string])[] {
  return Object.entries(message)
    .filter(([name]) => name !== 'type' && name !== 'from' && name !== 'to')
    .map(([name, value]) => [name, formatField(value)] as const)
}

export function formatEntries(entries: readonly Entry[]): string {
  const [first] = entries
  if (first === undefined) return 'no entries'
  const slot = slotOf(first)
  if (entries.length === 1) return `entry ${first.index} (${slot.text})`
  return `entries ${first.index}–${first.index + entries.length - 1}`
}

function formatField(value: unknown): string {
  if (value === null) return '–'
  if (value instanceof Uint8Array) return `${value.length} bytes`
  if (Array.isArray(value))
    return value.length === 0
      ? 'none'
      : value
          .map((entry) => formatEntry(entry))
          .join(', ')
          .slice(0, 400)
  if (typeof value === 'object')
    return Object.entries(value)
      .map(([name, part]) => `${name} ${formatField(part)}`)
      .join(', ')
      .slice(0, 400)
  return typeof value === 'string' ? value : JSON.stringify(value)
}

function formatEntry(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value)
  if (!('index' in value) || !('term' in value)) return formatField({ ...value })
  const slot = slotOf(value as Entry)
  return `entry ${slot.index} of term ${slot.term} (${slot.text})`
}
