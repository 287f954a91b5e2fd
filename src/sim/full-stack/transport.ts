/** A `Transport` on the simulated network. Messages pass through the real codec. */

import { crc32 } from 'node:zlib'
import { decodeMessage, encodeMessage } from '../../codec/message-codec.ts'
import type { NodeId } from '../../core/types.ts'
import type { Transport, TransportHandler, TransportMessage } from '../../transport/transport.ts'
import { Network } from '../env/network.ts'
import type { Rng } from '../env/rng.ts'
import type { VirtualClock } from '../env/virtual-clock.ts'
import type { World } from './world.ts'

export type PacketType = TransportMessage['type'] | 'request' | 'response'

interface Packet {
  readonly type: PacketType
  readonly to: NodeId
  /** Called for each copy that arrives. */
  readonly arrive: () => void
  /** Called for each copy that is lost. */
  readonly lost: () => void
}

/** The network, and the transports that are listening on it. */
export class Wire {
  readonly network: Network<Packet>
  readonly listeners: Map<NodeId, SimulatedTransport> = new Map()
  /** The type of packet that each node currently neither sends nor receives. */
  readonly filters: Map<NodeId, PacketType> = new Map()

  constructor({ time, config, faults }: World) {
    this.network = new Network<Packet>(
      time.scheduler,
      config,
      // The Transport contract rules out misrouted messages.
      { shouldInject: (kind, ...rest) => kind !== 'misroute' && faults.shouldInject(kind, ...rest) },
      { arrive: (_, packet) => packet.arrive(), lost: (packet) => packet.lost() },
    )
  }
}

/** The process that owns a transport. */
export interface Endpoint {
  readonly id: NodeId
  readonly clock: VirtualClock
  readonly rng: Rng
  /** Returns a value that identifies the node's cluster, or `null` if it has none. */
  readonly history: object | null
  /** Observes a message before it is sent. */
  sent(message: TransportMessage): void
  /** Reports a message from another cluster, just before it is delivered. */
  mustIgnore(message: TransportMessage, invariant: 'ClusterIsolation'): void
}

export class SimulatedTransport implements Transport {
  readonly #world: World
  readonly #wire: Wire
  readonly #endpoint: Endpoint
  readonly #rng: Rng
  /** `null` unless the transport is running. */
  handler: TransportHandler | null = null
  /** The fingerprint of the latest message. */
  fingerprint: number | undefined

  constructor(world: World, wire: Wire, endpoint: Endpoint) {
    this.#world = world
    this.#wire = wire
    this.#endpoint = endpoint
    this.#rng = endpoint.rng.fork('transport')
  }

  start(self: NodeId, handler: TransportHandler): Promise<void> {
    this.handler = handler
    this.#wire.listeners.set(self, this)
    return Promise.resolve()
  }

  send(messages: readonly TransportMessage[]): void {
    const { id, history } = this.#endpoint
    for (const message of messages) {
      const { to } = message
      this.#endpoint.sent(message)
      this.fingerprint = message.fingerprint
      const bytes = encodeMessage(message)
      const lost = (): void => this.#maybeReport(() => this.handler?.unreachable(to))
      const deliver = (peer: SimulatedTransport): void => {
        const copy = decodeMessage(bytes)
        if (peer.#endpoint.history !== history) peer.#endpoint.mustIgnore(copy, 'ClusterIsolation')
        peer.handler?.receive(copy)
      }
      this.#transmit(id, bytes, {
        type: message.type,
        to,
        lost,
        arrive: () => this.#atPeer(to, deliver, lost),
      })
    }
  }

  request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    const { id, clock } = this.#endpoint
    const bytes = request.slice()
    return new Promise((resolve, reject) => {
      const fail = (message: string, mayHaveArrived = true): void =>
        reject(Object.assign(new Error(message), { mayHaveArrived }))
      const canConnect = this.#wire.listeners.has(to) && this.#wire.network.isOpen(id, to)
      if (!canConnect && this.#rng.below(2) === 0)
        return clock.schedule(this.#rng.exponential(5_000), () => fail('the connection was refused', false))
      // RaftNode uses a new signal for each request, so the listener need not be removed.
      signal?.addEventListener('abort', () => fail('the request was aborted'))
      const lost = (): void => this.#maybeReport(() => fail('the connection was reset'))
      const respond = (response: Uint8Array): void => {
        const arrive = (): void => clock.dispatch(() => resolve(response))
        this.#transmit(to, response, { type: 'response', to: id, lost, arrive })
      }
      let isDelivered = false
      const deliver = (peer: SimulatedTransport): void => {
        if (isDelivered) return
        isDelivered = true
        if (this.#world.faults.shouldInject('cutAfterRequest', this.#rng, id)) this.#disconnect()
        peer.handler
          ?.handleRequest?.(id, bytes)
          .then((response) => (peer.handler === null ? lost() : respond(response)), lost)
      }
      this.#transmit(id, bytes, { type: 'request', to, lost, arrive: () => this.#atPeer(to, deliver, lost) })
    })
  }

  stop(): Promise<void> {
    if (this.handler !== null) this.#wire.listeners.delete(this.#endpoint.id)
    this.handler = null
    return Promise.resolve()
  }

  #disconnect(): void {
    const { id } = this.#endpoint
    const ms = this.#rng.exponential(1_500)
    this.#world.note(`node ${id} is disconnected for ${ms} ms, just after its request has arrived`)
    this.#wire.network.isolate(id, true)
    this.#world.after(ms, () => this.#wire.network.isolate(id, false))
  }

  #transmit(from: NodeId, bytes: Uint8Array, packet: Packet): void {
    this.#world.trace(from, crc32(bytes))
    const { network, filters } = this.#wire
    if (filters.get(from) === packet.type || filters.get(packet.to) === packet.type) packet.lost()
    else if (packet.type === 'request' && this.#world.faults.shouldInject('lateRequest', this.#rng, from))
      this.#world.after(this.#rng.exponential(1_000), () => network.send(packet, from))
    else network.send(packet, from)
  }

  /** Calls `deliver` in the process that is listening as node `to`. */
  #atPeer(to: NodeId, deliver: (peer: SimulatedTransport) => void, lost: () => void): void {
    const peer = this.#wire.listeners.get(to)
    if (peer === undefined) lost()
    else peer.#endpoint.clock.dispatch(() => deliver(peer))
  }

  /** A transport detects only half of the losses, and with a delay. */
  #maybeReport(report: () => void): void {
    if (this.#rng.below(2) === 0) this.#endpoint.clock.schedule(this.#rng.exponential(30_000), report)
  }
}
