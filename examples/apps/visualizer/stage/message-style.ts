/** The color, name and label of each message. */

import type { Message, PeerMessage } from 'quorate-raft'
import { slotOf } from '../trace/log.ts'

export interface MessageStyle {
  /** Determines the color. */
  readonly kind: 'vote' | 'append' | 'heartbeat' | 'snapshot' | 'read' | 'other'
  readonly name: string
  /** What the message says, in a few words. Without a label, it is drawn as a dot. */
  readonly label: string | null
  /** Responses are hollow, with a dotted arrow. */
  readonly isResponse: boolean
}

type Style = readonly [kind: MessageStyle['kind'], name: string, label: string | null]

const styles: Readonly<Record<PeerMessage['type'], Style>> = {
  MsgVote: ['vote', 'vote request', 'vote for me?'],
  MsgVoteResp: ['vote', 'vote response', 'yes'],
  MsgPreVote: ['vote', 'pre-vote request', 'would you vote?'],
  MsgPreVoteResp: ['vote', 'pre-vote response', 'I would'],
  MsgApp: ['append', 'append', null],
  MsgAppResp: ['append', 'append response', 'stored'],
  MsgHeartbeat: ['heartbeat', 'heartbeat', 'heartbeat'],
  MsgHeartbeatResp: ['heartbeat', 'heartbeat response', null],
  MsgSnap: ['snapshot', 'snapshot', 'snapshot'],
  MsgProp: ['other', 'forwarded proposal', 'command'],
  MsgReadIndex: ['read', 'read request', 'read'],
  MsgReadIndexResp: ['read', 'read response', 'read index'],
  MsgTransferLeader: ['other', 'transfer request', 'transfer'],
  MsgTimeoutNow: ['vote', 'request to start an election', 'take over'],
}

function styleOfType(type: string): Style {
  return (styles as Partial<Record<string, Style>>)[type] ?? ['other', 'message', null]
}

/** Returns the name of a message type, such as `vote request` for `MsgVote`. */
export function messageName(type: string): string {
  return styleOfType(type)[1]
}

export function styleOf(message: Message): MessageStyle {
  const [kind, name, label] = styleOfType(message.type)
  const style = { kind, name, label, isResponse: message.type.endsWith('Resp') }
  if ('reject' in message && message.reject) return { ...style, label: kind === 'vote' ? 'no' : 'rejected' }
  if (message.type === 'MsgApp') {
    const [first, second] = message.entries
    if (first === undefined) return { ...style, label: `commit ${message.commit}` }
    return {
      ...style,
      label: second === undefined ? slotOf(first).text.slice(0, 16) : `${message.entries.length} entries`,
    }
  }
  // A heartbeat with a context confirms the leadership for a read (thesis §6.4).
  if ((message.type === 'MsgHeartbeat' || message.type === 'MsgHeartbeatResp') && message.context !== null) {
    return {
      ...style,
      kind: 'read',
      name: `${name} for a read`,
      label: style.isResponse ? 'yes' : 'still leader?',
    }
  }
  return style
}
