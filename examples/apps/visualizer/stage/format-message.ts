/** Formats messages and entries for display. */

import type { Entry, PeerMessage } from 'quorate-raft'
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

export function formatEntries(entries: readonly Entry[]): string {
  const [first] = entries
  if (first === undefined) return 'no entries'
  const slot = slotOf(first)
  if (entries.length === 1) return `entry ${first.index} (${slot.text})`
  return `entries ${first.index}–${first.index + entries.length - 1}`
}
