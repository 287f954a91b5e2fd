/** Records the messages that quorate nodes exchange with the other implementation. */

import type { NodeId, PeerMessage } from 'quorate'

type MessageType = PeerMessage['type']

/** Relative to the quorate nodes. */
type Direction = 'sent' | 'received'

const bidirectional: readonly MessageType[] = [
  'MsgPreVote',
  'MsgPreVoteResp',
  'MsgVote',
  'MsgVoteResp',
  'MsgApp',
  'MsgAppResp',
  'MsgHeartbeat',
  'MsgHeartbeatResp',
  'MsgSnap',
  'MsgReadIndex',
  'MsgReadIndexResp',
  'MsgTimeoutNow',
]
/** RaftNode never sends these types. It forwards proposals and transfers through `Transport.request`. */
const onlyReceived: readonly MessageType[] = ['MsgProp', 'MsgTransferLeader']

export class MessageMonitor {
  readonly #isForeign: (id: NodeId) => boolean
  readonly #log: (line: string) => void
  readonly #counts = new Map<string, number>()
  readonly #votes = new Set<string>()

  constructor(isForeign: (id: NodeId) => boolean, log: (line: string) => void) {
    this.#isForeign = isForeign
    this.#log = log
  }

  /** Records a message that a quorate node sent or received. */
  readonly record = (message: PeerMessage): void => {
    const { type, from, to } = message
    this.#log(`${from} -> ${to}  ${type}${'term' in message ? `, term ${message.term}` : ''}`)
    if (type === 'MsgVoteResp' && !message.reject) this.#votes.add(`${from} ${to} ${message.term}`)
    if (this.#isForeign(to)) this.#increment('sent', type)
    if (this.#isForeign(from)) this.#increment('received', type)
  }

  hasVoted(from: NodeId, to: NodeId, term: number): boolean {
    return this.#votes.has(`${from} ${to} ${term}`)
  }

  counts(): readonly { readonly type: MessageType; readonly sent: number; readonly received: number }[] {
    return [...bidirectional, ...onlyReceived].map((type) => ({
      type,
      sent: this.#countOf('sent', type),
      received: this.#countOf('received', type),
    }))
  }

  /** Lists the expected message types that were never observed, with their direction. */
  missing(): readonly string[] {
    const counts = this.counts()
    const notSent = counts.filter(({ type, sent }) => sent === 0 && bidirectional.includes(type))
    const notReceived = counts.filter(({ received }) => received === 0)
    return [
      ...notSent.map(({ type }) => `${type} from quorate`),
      ...notReceived.map(({ type }) => `${type} to quorate`),
    ]
  }

  #countOf(direction: Direction, type: MessageType): number {
    return this.#counts.get(`${direction} ${type}`) ?? 0
  }

  #increment(direction: Direction, type: MessageType): void {
    this.#counts.set(`${direction} ${type}`, this.#countOf(direction, type) + 1)
  }
}
