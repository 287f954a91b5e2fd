/** A `Transport` on the simulated network. Messages pass through the real codec. */

import { crc32 } from 'node:zlib'
import { decodeMessage, encodeMessage } from '../../../src/codec/message-codec.ts'
import type { NodeId } from '../../../src/core/types.ts'
import type { ClusterTransport, ClusterTransportHandler } from '../../../src/transport/cluster-transport.ts'
import type { TransportMessage } from '../../../src/transport/transport.ts'
import { Network } from '../common/env/network.ts'
import type { Rng } from '../common/env/rng.ts'
import type { Micros } from '../common/env/scheduler.ts'
import type { VirtualClock } from '../common/env/virtual-clock.ts'
import type { World } from './world.ts'

export type PacketType = TransportMessage['type'] | 'request' | 'response'

interface Packet {
  readonly type: PacketType
  /** The number of the receiving computer. */
  readonly to: number
  /** Whether it shares a connection with the entries, instead of one with the heartbeats. */
  readonly isBulk: boolean
  /** Called for each copy that arrives. */
  readonly arrive: () => void
  /** Called for each copy that is lost. */
  readonly lost: () => void
}

/** The limited bandwidth of the traffic to one computer. */
interface Throttle {
  readonly bytesPerMs: number
  /**
   * The time at which each connection has sent its queue. As with TCP, a large packet delays only its own
   * connection.
   */
  readonly idleAt: Map<string, number>
  bulkBytes: number
  /** The value of `bulkBytes` when a sender was last told that it has lost a message to this computer. */
  suspectBytes: number
}

export const firstPort = 7000
/** The DNS name that the orchestrator maintains. */
export const serviceName = 'service:7000'

export function formatAddress(computer: number, port: number = firstPort): string {
  return `host-${computer}:${port}`
}

export function computerOf(address: string): number {
  return Number.parseInt(address.slice('host-'.length), 10) || 0
}

function isSnapshotPart(bytes: Uint8Array): boolean {
  return Buffer.from(bytes.subarray(0, 300)).includes('"type":"snapshot"')
}

/** The network, and the transports that are listening on it. */
export class Wire {
  readonly network: Network<Packet>
  /** The running transports by address. */
  readonly listeners: Map<string, SimulatedTransport> = new Map()
  /** The type of packet that each computer currently neither sends nor receives. */
  readonly filters: Map<number, PacketType> = new Map()
  /** The names that any node has revoked. */
  readonly revoked: Set<string> = new Set()
  readonly throttles: Map<number, Throttle> = new Map()
  /** Sees each packet as it departs, and returns false to lose it. */
  intercept: ((from: number, to: number, type: PacketType) => boolean) | null = null
  /** Sees each part of a snapshot as it is sent, and returns the milliseconds by which to delay it. */
  onSnapshotPart: ((from: number, to: number) => number) | null = null
  /** Returns the addresses of `serviceName`. */
  service: () => readonly string[] = () => []

  constructor({ time, config, faults }: World) {
    this.network = new Network<Packet>(
      time.scheduler,
      config,
      // The Transport contract rules out misrouted messages.
      { shouldInject: (kind, ...rest) => kind !== 'misroute' && faults.shouldInject(kind, ...rest) },
      { arrive: (_, packet) => packet.arrive(), lost: (packet) => packet.lost() },
    )
  }

  throttle(computer: number, bytesPerMs: number): Throttle {
    const throttle = { bytesPerMs, idleAt: new Map(), bulkBytes: 0, suspectBytes: 0 }
    this.throttles.set(computer, throttle)
    return throttle
  }
}

/** The process that owns a transport. */
interface Endpoint {
  /** The number of the computer. */
  readonly number: number
  readonly address: string
  /** The name that peers authenticate, if the node has one. */
  readonly name: string | undefined
  readonly clock: VirtualClock
  readonly rng: Rng
  readonly observer: MessageObserver | null
  /** Returns whether connections to and from a computer fail. */
  readonly isCutOffFrom?: (computer: number) => boolean
}

/** Checks the Raft messages of a node. */
export interface MessageObserver {
  /** Returns a value that identifies the node's cluster, or `null` if it has none. */
  readonly history: object | null
  /** Reports the id with which the transport starts, and any later one. */
  identified(id: NodeId): void
  /** Observes a message before it is sent. */
  sent(message: TransportMessage): void
  /** Observes a message before it is delivered. */
  /** Reports a message from another cluster, just before it is delivered. */
  mustIgnore(message: TransportMessage, invariant: 'ClusterIsolation'): void
}

export class SimulatedTransport implements ClusterTransport {
  readonly advertisedAddress: string | null
  readonly maxMessageBytes: number
  readonly #world: World
  readonly #wire: Wire
  readonly #endpoint: Endpoint
  readonly #rng: Rng
  /** The addresses from `setPeer`. */
  readonly #configured = new Map<NodeId, string>()
  /** The addresses of the peers that have contacted this node, which TCP learns in its handshake. */
  readonly #advertised = new Map<NodeId, string>()
  /** The signals of the requests that wait for a slow link. */
  readonly #queued = new Set<AbortSignal | undefined>()
  #id: NodeId = 0
  /** `null` unless the transport is running. */
  handler: ClusterTransportHandler | null = null
  /** The fingerprint of the latest message. */
  fingerprint: number | undefined
  revoked: readonly string[] = []

  constructor(world: World, wire: Wire, endpoint: Endpoint) {
    this.advertisedAddress = endpoint.name === undefined ? null : endpoint.address
    this.maxMessageBytes = world.config.maxMessageBytes
    this.#world = world
    this.#wire = wire
    this.#endpoint = endpoint
    this.#rng = endpoint.rng.fork('transport')
  }

  start(self: NodeId, handler: ClusterTransportHandler): Promise<void> {
    if (this.handler !== null) this.#world.cover('new id taken without a restart')
    this.#id = self
    this.handler = handler
    this.#wire.listeners.set(this.#endpoint.address, this)
    this.#endpoint.observer?.identified(self)
    return Promise.resolve()
  }

  setPeer(id: NodeId, address: string): void {
    this.#configured.set(id, address)
  }

  setRevoked(names: readonly string[]): void {
    this.revoked = names
    for (const name of names) this.#wire.revoked.add(name)
  }

  resolve(address: string): Promise<readonly string[]> {
    return Promise.resolve(address === serviceName ? this.#wire.service() : [address])
  }

  send(messages: readonly TransportMessage[]): void {
    const { observer } = this.#endpoint
    const history = observer?.history
    for (const message of messages) {
      const { type, to } = message
      observer?.sent(message)
      this.fingerprint = message.fingerprint
      const bytes = encodeMessage(message)
      this.#post(to, type, type === 'MsgApp', bytes, (peer) => {
        const copy = decodeMessage(bytes)
        const receiver = peer.#endpoint.observer
        if (receiver?.history !== history) receiver?.mustIgnore(copy, 'ClusterIsolation')
        peer.handler?.receive(copy)
      })
    }
  }

  request(to: NodeId, request: Uint8Array, signal?: AbortSignal, isUrgent = false): Promise<Uint8Array> {
    const bytes = request.slice()
    return this.#exchange(this.#addressOf(to), to, bytes, { isBulk: !isUrgent, signal }, (handler) =>
      handler.handleRequest(this.#id, bytes, this.#endpoint.name),
    )
  }

  isInTransit(_: NodeId, signal: AbortSignal): boolean {
    return this.#queued.has(signal)
  }

  discover(address: string, signal?: AbortSignal, isInvitation = false): Promise<Uint8Array> {
    return this.#exchange(address, null, new Uint8Array(), { isBulk: false, signal }, (handler) =>
      Promise.resolve(handler.describe(isInvitation ? this.#endpoint.address : undefined)),
    )
  }

  /** Tells this node after `delayMs` that the process of a peer has ended. */
  hint(peer: NodeId, delayMs: number): void {
    this.#endpoint.clock.setTimer(delayMs, () => this.handler?.exited?.(peer))
  }

  /**
   * Like TCP, gives a hint after each failed redial. With the fault `falseHint`, a hint may be so late that
   * the peer runs again.
   */
  hintExit(): void {
    const { config, faults } = this.#world
    if (this.handler === null) return
    for (const peer of this.#wire.listeners.values()) {
      if (peer === this || !this.#wire.network.isOpen(this.#endpoint.number, peer.#endpoint.number)) continue
      const isLate = faults.rate('falseHint') > 0 && this.#rng.below(4) === 0
      const delayMs = 3 * config.minDelayMs + this.#rng.exponential(isLate ? 1000 : config.meanDelayMs)
      for (const backoffMs of [0, 40, 120]) peer.hint(this.#id, delayMs + backoffMs)
    }
  }

  stop(): Promise<void> {
    if (this.handler !== null) this.#wire.listeners.delete(this.#endpoint.address)
    this.handler = null
    return Promise.resolve()
  }

  /** Like TCP, falls back to the address that a peer has advertised. Nothing listens on computer 0. */
  #addressOf(id: NodeId): string {
    if (this.#endpoint.name === undefined) return formatAddress(id)
    const candidates = [this.#configured.get(id), this.#advertised.get(id)].filter((one) => one !== undefined)
    return (
      candidates.find((one) => this.#listener(one, id) !== undefined) ?? candidates[0] ?? formatAddress(0)
    )
  }

  /**
   * Returns the transport at an address, provided that it runs as node `id` or `id` is `null`, and neither
   * side has revoked the other or is cut off from the other.
   */
  #listener(address: string, id: NodeId | null): SimulatedTransport | undefined {
    const peer = this.#wire.listeners.get(address)
    if (peer === undefined || peer.#id !== (id ?? peer.#id)) return undefined
    const isRevoked =
      peer.revoked.includes(this.#endpoint.name ?? '') || this.revoked.includes(peer.#endpoint.name ?? '')
    const [own, theirs] = [this.#endpoint, peer.#endpoint]
    const isCutOff = own.isCutOffFrom?.(theirs.number) === true || theirs.isCutOffFrom?.(own.number) === true
    return isRevoked || isCutOff ? undefined : peer
  }

  #exchange(
    address: string,
    to: NodeId | null,
    request: Uint8Array,
    { isBulk, signal }: { isBulk: boolean; signal: AbortSignal | undefined },
    handle: (handler: ClusterTransportHandler) => Promise<Uint8Array>,
  ): Promise<Uint8Array> {
    const { number, clock } = this.#endpoint
    const computer = computerOf(address)
    return new Promise((resolve, reject) => {
      const fail = (message: string, mayHaveArrived = true): void =>
        reject(Object.assign(new Error(message), { mayHaveArrived }))
      if (signal?.aborted === true) return fail('the request was aborted')
      const canConnect =
        this.#listener(address, to) !== undefined && this.#wire.network.isOpen(number, computer)
      if (!canConnect && this.#rng.below(2) === 0)
        return clock.schedule(this.#rng.exponential(5_000), () => fail('the connection was refused', false))
      // RaftNode uses a new signal for each request, so the listener need not be removed.
      signal?.addEventListener('abort', () => fail('the request was aborted'))
      const lost = (): void => this.#maybeReport(() => fail('the connection was reset'))
      const respond = (peer: SimulatedTransport, response: Uint8Array): void => {
        const arrive = (): void => clock.dispatch(() => resolve(response))
        this.#transmit(peer.#endpoint, response, {
          type: 'response',
          to: number,
          isBulk: false,
          lost,
          arrive,
        })
      }
      let isDelivered = false
      const deliver = (peer: SimulatedTransport): void => {
        if (isDelivered || peer.handler === null) return
        isDelivered = true
        if (this.#world.faults.shouldInject('cutAfterRequest', this.#rng, number)) this.#disconnect()
        // A violation throws, after the world has recorded it.
        handle(peer.handler)
          .then((response) => (peer.handler === null ? lost() : respond(peer, response)), lost)
          .catch(() => {})
      }
      const arrive = (): void => this.#atPeer(address, to, deliver, lost)
      this.#transmit(this.#endpoint, request, { type: 'request', to: computer, isBulk, lost, arrive }, signal)
    })
  }

  /** Sends a packet that gets no response. */
  #post(
    to: NodeId,
    type: PacketType,
    isBulk: boolean,
    bytes: Uint8Array,
    deliver: (peer: SimulatedTransport) => void,
  ): void {
    const address = this.#addressOf(to)
    const lost = (): void =>
      this.#maybeReport(() => {
        const throttle = this.#wire.throttles.get(computerOf(address))
        if (throttle !== undefined) throttle.suspectBytes = throttle.bulkBytes
        this.handler?.unreachable(to)
      })
    const arrive = (): void => this.#atPeer(address, to, deliver, lost)
    this.#transmit(this.#endpoint, bytes, { type, to: computerOf(address), isBulk, lost, arrive })
  }

  #disconnect(): void {
    const { number } = this.#endpoint
    const ms = this.#rng.exponential(1_500)
    this.#world.note(`node ${number} is disconnected for ${ms} ms, just after its request has arrived`)
    this.#wire.network.isolate(number, true)
    this.#world.after(ms, () => this.#wire.network.isolate(number, false))
  }

  #transmit(
    { number: from, clock }: Endpoint,
    bytes: Uint8Array,
    packet: Packet,
    signal?: AbortSignal,
  ): void {
    // A busy process is ahead of the scheduler. If its packet left at once, a peer would receive a timestamp
    // from the future.
    const sentAt = clock.reached
    this.#world.trace(from, crc32(bytes))
    if (bytes.length > this.maxMessageBytes)
      this.#world.violated('BoundedResources', `node ${from} sent a ${packet.type} of ${bytes.length} bytes`)
    const throttle = this.#wire.throttles.get(packet.to)
    const { onSnapshotPart } = this.#wire
    if (throttle === undefined && onSnapshotPart !== null && isSnapshotPart(bytes))
      return this.#world.after(onSnapshotPart(from, packet.to), () => this.#depart(from, packet, sentAt))
    if (throttle === undefined) return this.#depart(from, packet, sentAt)
    const { now } = this.#world.time
    const connection = `${from} ${packet.isBulk}`
    const idleAt = Math.max(now, throttle.idleAt.get(connection) ?? 0) + bytes.length / throttle.bytesPerMs
    throttle.idleAt.set(connection, idleAt)
    if (packet.isBulk) throttle.bulkBytes += bytes.length
    this.#queued.add(signal)
    this.#world.after(idleAt - now, () => {
      this.#queued.delete(signal)
      this.#depart(from, packet, sentAt)
    })
  }

  #depart(from: number, packet: Packet, sentAt: Micros): void {
    const { network, filters, intercept } = this.#wire
    if (filters.get(from) === packet.type || filters.get(packet.to) === packet.type) packet.lost()
    else if (intercept?.(from, packet.to, packet.type) === false) packet.lost()
    else if (packet.type === 'request' && this.#world.faults.shouldInject('lateRequest', this.#rng, from))
      this.#world.after(this.#rng.exponential(1_000), () => network.send(packet, from, sentAt))
    else network.send(packet, from, sentAt)
  }

  /** Calls `deliver` in the process that is listening at `address`. */
  #atPeer(
    address: string,
    to: NodeId | null,
    deliver: (peer: SimulatedTransport) => void,
    lost: () => void,
  ): void {
    const peer = this.#listener(address, to)
    if (peer === undefined) return lost()
    if (to !== null && this.handler !== null) peer.#advertised.set(this.#id, this.#endpoint.address)
    peer.#endpoint.clock.dispatch(() => deliver(peer))
  }

  /** A transport detects only half of the losses, and with a delay. */
  #maybeReport(report: () => void): void {
    if (this.#rng.below(2) === 0) this.#endpoint.clock.schedule(this.#rng.exponential(30_000), report)
  }
}
