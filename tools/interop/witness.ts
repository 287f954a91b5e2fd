/** What went over the wire between the implementations, as the nodes on quorate have seen it. */

import type { NodeId, PeerMessage } from 'quorate'

type MessageType = PeerMessage['type']

/** Which way: from quorate to the other implementation, or from that. */
export type Way = 'sent' | 'received'

const both: readonly MessageType[] = [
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
/** A node on quorate asks the leader itself, and does not pass these on. */
const onlyReceived: readonly MessageType[] = ['MsgProp', 'MsgTransferLeader']

export class Witness {
  readonly #isForeign: (id: NodeId) => boolean
  readonly #show: (line: string) => void
  readonly #counts = new Map<string, number>()
  readonly #votes = new Set<string>()

  /** @param show - is told every message, in one line each */
  constructor(isForeign: (id: NodeId) => boolean, show: (line: string) => void) {
    this.#isForeign = isForeign
    this.#show = show
  }

  /** To be called with every message that leaves or reaches a node on quorate. */
  readonly see = (message: PeerMessage): void => {
    const { type, from, to } = message
    this.#show(`${from} -> ${to}  ${type}${'term' in message ? `, term ${message.term}` : ''}`)
    if (type === 'MsgVoteResp' && !message.reject) this.#votes.add(`${from} ${to} ${message.term}`)
    if (this.#isForeign(to)) this.#count('sent', type)
    if (this.#isForeign(from)) this.#count('received', type)
  }

  /** Has a vote been given in this term? */
  hasVoted(from: NodeId, to: NodeId, term: number): boolean {
    return this.#votes.has(`${from} ${to} ${term}`)
  }

  /** How many of each type went which way. */
  table(): readonly { readonly type: MessageType; readonly sent: number; readonly received: number }[] {
    return [...both, ...onlyReceived].map((type) => ({
      type,
      sent: this.#of('sent', type),
      received: this.#of('received', type),
    }))
  }

  /** What should have been seen and was not. */
  missing(): readonly string[] {
    const table = this.table()
    const notSent = table.filter(({ type, sent }) => sent === 0 && both.includes(type))
    const notReceived = table.filter(({ received }) => received === 0)
    return [
      ...notSent.map(({ type }) => `${type} from quorate`),
      ...notReceived.map(({ type }) => `${type} to quorate`),
    ]
  }

  #of(way: Way, type: MessageType): number {
    return this.#counts.get(`${way} ${type}`) ?? 0
  }

  #count(way: Way, type: MessageType): void {
    this.#counts.set(`${way} ${type}`, this.#of(way, type) + 1)
  }
}
