/** Converts network activity to cluster events. */

import type { Entry, HeartbeatContext, NodeId, PeerMessage } from 'quorate-raft'
import type { EventFeed, EventBase } from './events.ts'
import type { NetworkObserver } from './network.ts'

/** Returns an observer that publishes message events. `eventBase` supplies the current tick and term. */
export function networkPublisher(feed: EventFeed, eventBase: (node: NodeId) => EventBase): NetworkObserver {
  return {
    sent({ id, sender, message: m }) {
      const { type: message, to } = m
      feed.publish({ type: 'messageSent', ...eventBase(sender), id, to, message, detail: formatMessage(m) })
    },
    received({ id, sender: from, message: m }) {
      const { type: message, to } = m
      feed.publish({ type: 'messageReceived', ...eventBase(to), id, from, message, detail: formatMessage(m) })
    },
    lost({ id, sender, message: { type: message, to } }, reason) {
      feed.publish({ type: 'messageLost', ...eventBase(sender), id, to, message, reason })
    },
  }
}

/** Summarizes a message's payload. */
export function formatMessage(m: PeerMessage): string {
  switch (m.type) {
    case 'MsgApp':
      return `${formatEntries(m.entries)} after index ${m.prevLogIndex} (term ${m.prevLogTerm}), commit ${m.commit}`
    case 'MsgAppResp':
      return m.reject ? `rejected at index ${m.rejected}, hint ${m.hint.index}` : `match index ${m.match}`
    case 'MsgVote':
    case 'MsgPreVote':
      return `term ${m.term}, last log index ${m.lastLogIndex}, last log term ${m.lastLogTerm}`
    case 'MsgVoteResp':
    case 'MsgPreVoteResp':
      return m.reject ? 'rejected' : `granted for term ${m.term}`
    case 'MsgHeartbeat':
      return `commit ${m.commit}${formatRound(m.context)}`
    case 'MsgHeartbeatResp':
      return `acknowledged${formatRound(m.context)}`
    case 'MsgSnap':
      return `snapshot at index ${m.snapshot.index}`
    case 'MsgProp':
      return m.entries.length === 1 ? 'a proposal' : `${m.entries.length} proposals`
    case 'MsgReadIndex':
      return 'read index request'
    case 'MsgReadIndexResp':
      return `read index ${m.index}`
    case 'MsgTransferLeader':
      return `transfer leadership to node ${m.from}`
    case 'MsgTimeoutNow':
      return 'start an election now'
    default:
      return m satisfies never
  }
}

/** Returns `no entries`, `entry 2` or `entries 2-4`. */
export function formatEntries(entries: readonly Entry[]): string {
  const [first] = entries
  if (first === undefined) return 'no entries'
  return entries.length === 1 ? `entry ${first.index}` : `entries ${first.index}-${entries.at(-1)?.index}`
}

/** Formats the heartbeat round that confirms pending reads (thesis §6.4). */
function formatRound(round: HeartbeatContext): string {
  return typeof round !== 'number' ? '' : `, read round ${round}`
}
