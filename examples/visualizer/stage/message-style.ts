/** Message styles. Both shape and color vary, so that color is not the only cue. */

import type { Message, PeerMessage } from 'quorate'

export type Shape = 'triangle' | 'disc' | 'small' | 'square' | 'diamond' | 'star'

export interface MessageStyle {
  readonly shape: Shape
  /** A CSS custom property. */
  readonly colorVar:
    | '--msg-vote'
    | '--msg-append'
    | '--msg-heartbeat'
    | '--msg-snap'
    | '--msg-read'
    | '--msg-other'
  /** Responses are hollow, with a dotted trail. */
  readonly isResponse: boolean
  readonly name: string
}

const styles: Readonly<Record<PeerMessage['type'], MessageStyle>> = {
  MsgVote: { shape: 'triangle', colorVar: '--msg-vote', isResponse: false, name: 'vote request' },
  MsgVoteResp: { shape: 'triangle', colorVar: '--msg-vote', isResponse: true, name: 'vote' },
  MsgPreVote: { shape: 'triangle', colorVar: '--msg-vote', isResponse: false, name: 'pre-vote request' },
  MsgPreVoteResp: { shape: 'triangle', colorVar: '--msg-vote', isResponse: true, name: 'pre-vote' },
  MsgApp: { shape: 'disc', colorVar: '--msg-append', isResponse: false, name: 'append' },
  MsgAppResp: { shape: 'disc', colorVar: '--msg-append', isResponse: true, name: 'append response' },
  MsgHeartbeat: { shape: 'small', colorVar: '--msg-heartbeat', isResponse: false, name: 'heartbeat' },
  MsgHeartbeatResp: {
    shape: 'small',
    colorVar: '--msg-heartbeat',
    isResponse: true,
    name: 'heartbeat response',
  },
  MsgSnap: { shape: 'square', colorVar: '--msg-snap', isResponse: false, name: 'snapshot' },
  MsgProp: { shape: 'diamond', colorVar: '--msg-other', isResponse: false, name: 'forwarded proposal' },
  MsgReadIndex: { shape: 'diamond', colorVar: '--msg-read', isResponse: false, name: 'read request' },
  MsgReadIndexResp: { shape: 'diamond', colorVar: '--msg-read', isResponse: true, name: 'read response' },
  MsgTransferLeader: { shape: 'star', colorVar: '--msg-other', isResponse: false, name: 'transfer request' },
  MsgTimeoutNow: {
    shape: 'star',
    colorVar: '--msg-vote',
    isResponse: false,
    name: 'request to start an election',
  },
}

const unknown: MessageStyle = { shape: 'small', colorVar: '--msg-other', isResponse: false, name: 'message' }

/** Returns a message's style. A heartbeat that confirms a read is styled as a read. */
export function styleOf(message: Message): MessageStyle {
  const style = (styles as Readonly<Record<string, MessageStyle>>)[message.type] ?? unknown
  if ((message.type === 'MsgHeartbeat' || message.type === 'MsgHeartbeatResp') && message.context !== null)
    return { ...style, colorVar: '--msg-read', shape: 'diamond', name: `${style.name} for a read` }
  return style
}
