import type { NodeId, PeerMessage, TransportHandler } from 'quorate-raft'
import type { Network } from '../replica.ts'

/** The network's view of one process. */
interface Endpoint {
  readonly id: NodeId
  /** As with TcpTransport, a process reaches a node if it has its address, or has heard from that node. */
  readonly peers: Set<NodeId>
  handler?: TransportHandler
}

/** A network that delays, reorders and loses messages. */
export class SimulatedNetwork {
  /** All messages from and to these nodes are lost. */
  readonly disconnected = new Set<NodeId>()
  readonly #endpoints = new Map<NodeId, Endpoint>()
  readonly #delaysMs: number[]
  #sent = 0

  /** The messages take the delays in turn, so a message can overtake an earlier one. */
  constructor(delaysMs: number[]) {
    this.#delaysMs = delaysMs
  }

  /** Returns the transport for a new process. The node's previous process can no longer send or receive. */
  open(id: NodeId, onSend: (message: PeerMessage) => void): Network {
    const endpoint: Endpoint = { id, peers: new Set() }
    this.#endpoints.set(id, endpoint)

    return {
      start(_, handler) {
        endpoint.handler = handler
        return Promise.resolve()
      },
      send: (messages) => {
        if (this.#endpoints.get(id) !== endpoint) return
        for (const message of messages) {
          onSend(message)
          const delayMs = this.#delaysMs[this.#sent++ % this.#delaysMs.length]
          setTimeout(() => this.#deliver(endpoint, message), delayMs)
        }
      },
      setPeer: (peer) => void endpoint.peers.add(peer),
      releasePeer() {},
      validateAddress() {},
      stop: () => Promise.resolve(),
    }
  }

  #deliver(sender: Endpoint, message: PeerMessage): void {
    const { type, to } = message
    const receiver = this.#endpoints.get(to)
    const isConnected = !this.disconnected.has(sender.id) && !this.disconnected.has(to)
    const arrives = receiver !== undefined && isConnected && sender.peers.has(to)

    if (arrives) {
      receiver.peers.add(sender.id)
      receiver.handler?.receive(message)
    } else {
      sender.handler?.unreachable(to)
    }
    if (type === 'MsgSnap') sender.handler?.snapshotSent(to, arrives ? 'finish' : 'failure')
  }
}
