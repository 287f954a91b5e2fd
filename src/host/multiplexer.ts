/**
 * Shares one transport among the catalog and all replicas of a host (docs/reference/transport.md#hosts).
 *
 * The catalog's node owns the transport: its id is the host's id, and its membership provides the addresses. The traffic of
 * groups travels in requests. A replica id is unique across groups, so it also identifies the group.
 */

import { ByteReader, ByteWriter } from '../codec/bytes.ts'
import { MessageCodec } from '../codec/message-codec.ts'
import type { TransportMessage } from '../core/messages.ts'
import type { NodeId } from '../core/types.ts'
import { RefusedError } from '../node/api/errors.ts'
import {
  type CatalogNode,
  decodeRequest,
  decodeResponse,
  encodeErrorResponse,
  encodeRequest,
  encodeResponse,
  type Membership,
  membersOf,
  nodeRequests,
  type RpcRequest,
} from '../node/embedding.ts'
import { detached } from '../node/util/async-context.ts'
import { promiseTry } from '../node/util/async.ts'
import { randomId } from '../node/util/clock.ts'
import type { Transport, TransportHandler } from '../transport/transport.ts'
import type { HostConfig } from './config.ts'
import { type HostPeerMetrics, itemType, Link } from './link.ts'
import type { ReplicaMessage, ReplicaTicker } from './replica-ticker.ts'
import { type HostQuery, type HostRequest, hostRequests, type HostResponses } from './requests.ts'

const requests = { ...nodeRequests, ...hostRequests }

/** An upper bound of what the multiplexer adds to a request. */
const maxHeaderBytes = 160

type Answer = (query: HostQuery) => unknown

/** A started replica. */
interface Endpoint {
  readonly handler: TransportHandler
  readonly ticker: ReplicaTicker
  /** The name of each peer's host. */
  readonly routes: Map<NodeId, string>
}

export class Multiplexer {
  /** Counter: the messages and requests for a replica that is not running here. */
  undeliverable = 0
  readonly #options: HostConfig
  readonly #transport: Transport
  readonly #batchBytes: number
  readonly #codec = new MessageCodec()
  readonly #endpoints = new Map<NodeId, Endpoint>()
  readonly #links = new Map<string, Link>()
  /** The signals of the requests that wait in the queue of a link. */
  readonly #queued = new Set<AbortSignal | undefined>()
  #catalog: CatalogNode | null = null
  #answer: Answer = () => Promise.reject(new Error('not started'))
  #hosts: { readonly membership: Membership | null; readonly ids: Map<string, NodeId> } = {
    membership: null,
    ids: new Map(),
  }

  /** @param options - with the host's own transport */
  constructor(options: HostConfig) {
    this.#options = options
    this.#transport = options.transport
    this.#batchBytes = Math.min(options.limits.linkBatchBytes, Math.floor(options.maxMessageBytes / 8))
  }

  /** The limit for one message or request of a node. It may be added to a batch that is almost full. */
  get maxMessageBytes(): number {
    return this.#options.maxMessageBytes - this.#batchBytes - maxHeaderBytes
  }

  /** Returns the transport for the catalog's node. Stopping it stops the host's transport. */
  catalogTransport(): Transport {
    const transport = this.#transport
    return {
      discover: (...args) => transport.discover?.(...args) as Promise<Uint8Array>,
      resolve: (address) => transport.resolve?.(address) ?? Promise.resolve([address]),
      setRevoked: (names) => transport.setRevoked?.(names),
      setPeer: (id, address, name) => transport.setPeer?.(id, address, name),
      validateAddress: (id, address) => transport.validateAddress?.(id, address),
      releasePeer: (id) => transport.releasePeer?.(id),
      get advertisedAddress() {
        return transport.advertisedAddress ?? null
      },
      start: (self, handler) =>
        transport.start(self, {
          ...handler,
          unreachable: (peer) => {
            handler.unreachable(peer)
            this.#links.get(this.#catalog?.view.applied.membership.names.get(peer) ?? '')?.reportLoss()
          },
          handleRequest: (peer, request, peerName) =>
            detached(() => this.#serve(handler, peer, request, peerName)).catch(encodeErrorResponse),
        }),
      send: (messages) => transport.send(messages),
      request: (...args) => transport.request?.(...args) as Promise<Uint8Array>,
      isInTransit: (to, signal) => transport.isInTransit?.(to, signal) ?? false,
      stop: () => transport.stop(),
    }
  }

  /** Starts to carry the traffic of groups. */
  start(catalog: CatalogNode, answer: Answer): void {
    this.#catalog = catalog
    this.#answer = answer
    this.#options.scheduler.add(this.#tick, false)
  }

  stop(): void {
    this.#catalog = null
    this.#options.scheduler.remove(this.#tick)
    for (const link of this.#links.values()) link.close()
  }

  /** Returns the transport for a replica. It takes the name of a peer's host as its address. */
  replicaTransport(self: NodeId): ReplicaTransport {
    return new ReplicaTransport(this, self)
  }

  /** Returns whether a host responds. One that has not been contacted yet is presumed to. */
  isReachable(host: string): boolean {
    return host === this.#options.name || this.#link(host)?.isUp === true
  }

  /** Returns whether a host has responded and still does. From then on, any loss of its messages causes an interruption. */
  hasContact(host: string): boolean {
    const link = this.#link(host)
    return link !== null && link.isUp && link.hasResponded
  }

  isRunning(replica: NodeId): boolean {
    return this.#endpoints.has(replica)
  }

  /** Sends a request to another host, and resolves with its response. */
  async ask<Query extends HostQuery>(
    host: string,
    query: Query,
    timeoutMs: number,
  ): Promise<HostResponses[Query['type']]> {
    const controller = new AbortController()
    const cancel = this.#options.clock.setTimer(timeoutMs, () => controller.abort())
    const response = await promiseTry(() => this.#send(host, this.#encode(query), controller.signal)).finally(
      cancel,
    )
    return decodeResponse(response, host, hostRequests[query.type].response) as HostResponses[Query['type']]
  }

  metrics(): readonly HostPeerMetrics[] {
    return Array.from(this.#links, ([name, link]) => link.metrics(name)).sort((a, b) =>
      a.name < b.name ? -1 : 1,
    )
  }

  // For ReplicaTransport.

  attach(id: NodeId, endpoint: Endpoint): void {
    this.#endpoints.set(id, endpoint)
  }

  detach(id: NodeId): void {
    this.#endpoints.delete(id)
  }

  /** Tells a peer that the keepalives of this host no longer cover replica `from`. */
  withdraw(from: NodeId, to: NodeId, host: string): void {
    this.#link(host)?.sendUrgent(itemType.withdrawn, new ByteWriter(16).uvarint(from).uvarint(to).view())
  }

  send(from: NodeId, host: string | undefined, message: TransportMessage, isCovered: boolean): void {
    const link = host === undefined ? null : this.#link(host)
    if (link === null) return
    const { type, to } = message
    const bytes = this.#codec.encode(message)
    if (type !== 'MsgApp') return link.sendUrgent(isCovered ? itemType.covered : itemType.message, bytes)
    const probed = message.entries.length === 0 ? to : undefined
    link.sendBulk({ from, bytes, probed, fail: () => this.#endpoints.get(from)?.handler.unreachable(to) })
  }

  request(
    from: NodeId,
    to: NodeId,
    host: string | undefined,
    request: Uint8Array,
    signal?: AbortSignal,
  ): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const fail = (): void => {
        this.#queued.delete(signal)
        reject(undelivered(`host ${host ?? 'unknown'} is unreachable or its queue is full`))
      }
      const link = host === undefined ? null : this.#link(host)
      if (link === null || host === undefined) return fail()
      const bytes = this.#encode({ type: 'relay', from, to }, request)
      const send = (): Promise<void> => {
        this.#queued.delete(signal)
        return promiseTry(() => this.#send(host, bytes, signal)).then(resolve, reject)
      }
      this.#queued.add(signal)
      link.sendBulk({ from, bytes, send, fail })
    })
  }

  isInTransit(host: string | undefined, signal: AbortSignal): boolean {
    if (this.#queued.has(signal)) return true
    const id = host === undefined ? undefined : this.#hostIds().get(host)
    return id !== undefined && this.#transport.isInTransit?.(id, signal) === true
  }

  // Outbound.

  readonly #tick = (): void => {
    const ids = this.#hostIds()
    for (const [name, link] of this.#links) {
      link.tick()
      if (ids.has(name) || link.state !== 'silent') continue
      link.close()
      this.#links.delete(name)
    }
  }

  #link(host: string): Link | null {
    let link = this.#links.get(host)
    if (link !== undefined) return link
    if (this.#catalog === null || host === this.#options.name || !this.#hostIds().has(host)) return null
    const { random, raft, log } = this.#options
    let isReportedLost = false
    link = new Link({
      request: async (body, signal, isUrgent) => {
        const response = await this.#send(host, this.#encode({ type: 'batch' }, body), signal, isUrgent)
        return decodeResponse(response, host, hostRequests.batch.response) as number
      },
      notify:
        this.#transport.notify === undefined ? null : (body, isUrgent) => this.#notify(host, body, isUrgent),
      onInterrupted: () => {
        // A host that has just joined is refused until the others have learned of it.
        const isLost = link?.isUp === false && link.hasResponded
        const id = this.#hostIds().get(host)
        if (isLost && !isReportedLost && id !== undefined && this.#catalog?.reports.hasStopped(id) === true)
          log('info', `host ${host} has stopped`, { peer: host })
        else if (isLost !== isReportedLost)
          log(isLost ? 'warn' : 'info', `${isLost ? 'lost' : 'regained'} contact with host ${host}`, {
            peer: host,
          })
        isReportedLost = isLost
        for (const { ticker, routes } of this.#endpoints.values())
          for (const [peer, route] of routes)
            if (route === host) ticker.peerInterrupted(peer, (link as Link).state)
      },
      initialEpoch: randomId(random),
      timeoutTicks: Math.ceil(raft.electionTick / raft.heartbeatTick),
      batchBytes: this.#batchBytes,
      windowBytes: this.#options.limits.linkWindowBytes,
      maxQueuedBytes: () => this.#options.limits.maxQueuedBytes / Math.max(2, this.#links.size),
    })
    this.#links.set(host, link)
    return link
  }

  /** Returns the ids of the hosts by name. */
  #hostIds(): ReadonlyMap<string, NodeId> {
    const membership = this.#catalog?.view.applied.membership ?? null
    if (membership !== this.#hosts.membership) {
      const members = membership === null ? [] : membersOf(membership)
      this.#hosts = { membership, ids: new Map(members.map(({ name, id }) => [name, id])) }
    }
    return this.#hosts.ids
  }

  /** Another cluster assigns the same replica ids, so each request names its cluster. */
  #encode(request: HostRequest, ...payloads: Uint8Array[]): Uint8Array {
    const { clusterId, token } = this.#catalog?.view.identity ?? {}
    return encodeRequest({ request, fingerprint: clusterId, incarnation: token, payloads })
  }

  #send(host: string, request: Uint8Array, signal?: AbortSignal, isUrgent = false): Promise<Uint8Array> {
    const id = this.#hostIds().get(host)
    if (id === undefined) throw undelivered(`host ${host} is not a member`)
    // A connection that this request opens outlives the caller.
    return detached(() => this.#transport.request?.(id, request, signal, isUrgent) as Promise<Uint8Array>)
  }

  #notify(host: string, body: Uint8Array, isUrgent: boolean): void {
    const id = this.#hostIds().get(host)
    if (id !== undefined)
      detached(() => this.#transport.notify?.(id, this.#encode({ type: 'batch' }, body), isUrgent))
  }

  // Inbound.

  async #serve(
    catalog: TransportHandler,
    peer: NodeId,
    bytes: Uint8Array,
    peerName?: string,
  ): Promise<Uint8Array> {
    const { request, fingerprint, incarnation, payloads } = decodeRequest<RpcRequest | HostRequest>(
      bytes,
      requests,
    )
    if (!isHostRequest(request)) return catalog.handleRequest?.(peer, bytes, peerName) as Promise<Uint8Array>
    const host = this.#catalog?.view.applied.membership.names.get(peer)
    const link =
      host === undefined || fingerprint !== this.#catalog?.view.identity.clusterId ? null : this.#link(host)
    if (link === null || host === undefined)
      throw new RangeError(`Node ${peer} is not known as a host of this cluster`)
    if (this.#catalog?.checkIncarnation(peer, incarnation) === false)
      throw new RefusedError(
        'unknown-sender',
        `Host ${this.#options.name} knows another process of host ${host}`,
      )
    if (request.type === 'balance' || request.type === 'positions')
      return encodeResponse(await this.#answer(request))
    const [payload = new Uint8Array()] = payloads
    if (request.type === 'batch') return encodeResponse(this.#receiveBatch(host, link, payload))
    const { from, to } = request
    const endpoint = this.#endpoint(to, from, host)
    if (endpoint === undefined)
      throw new RefusedError('stopped', `Host ${this.#options.name} is not running replica ${to}`)
    endpoint.ticker.requestReceived(from)
    return endpoint.handler.handleRequest?.(from, payload) as Promise<Uint8Array>
  }

  /** Delivers the items of a batch, and returns the epoch of the link. */
  #receiveBatch(host: string, link: Link, batch: Uint8Array): number {
    const reader = new ByteReader(batch, RangeError)
    const { epoch, isCurrent } = link.receive(reader)
    while (!reader.isAtEnd) {
      const type = reader.byte()
      const bytes = reader.bytes()
      if (type === itemType.withdrawn) {
        const ids = new ByteReader(bytes, RangeError)
        const [from, to] = [ids.uvarint(), ids.uvarint()]
        this.#endpoints.get(to)?.ticker.peerInterrupted(from, 'up')
        continue
      }
      const message = this.#codec.decode(bytes)
      // In a forwarded read, `from` is the originator, which may be on another host.
      const endpoint = this.#endpoint(message.to, message.type === 'MsgReadIndex' ? null : message.from, host)
      const delivered: ReplicaMessage =
        type === itemType.covered && isCurrent ? { covered: true, ...message } : message
      endpoint?.handler.receive(delivered)
    }
    return epoch
  }

  /** Returns a replica, which learns the sender's host. A replica that is behind may not know its leader. */
  #endpoint(to: NodeId, from: NodeId | null, host: string): Endpoint | undefined {
    const endpoint = this.#endpoints.get(to)
    if (endpoint === undefined) this.undeliverable++
    else if (from !== null && !endpoint.routes.has(from)) endpoint.routes.set(from, host)
    return endpoint
  }
}

export class ReplicaTransport implements Transport {
  readonly #multiplexer: Multiplexer
  readonly #self: NodeId
  readonly #routes = new Map<NodeId, string>()
  #ticker!: ReplicaTicker

  constructor(multiplexer: Multiplexer, self: NodeId) {
    this.#multiplexer = multiplexer
    this.#self = self
  }

  /** Sets the ticker that observes the replica's traffic. It exists before the node starts its transport. */
  setTicker(ticker: ReplicaTicker): void {
    this.#ticker = ticker
  }

  start(self: NodeId, handler: TransportHandler): Promise<void> {
    this.#multiplexer.attach(self, { handler, ticker: this.#ticker, routes: this.#routes })
    return Promise.resolve()
  }

  send(messages: readonly TransportMessage[]): void {
    for (const message of messages)
      this.#multiplexer.send(
        this.#self,
        this.#routes.get(message.to),
        message,
        this.#ticker.beforeSend(message),
      )
  }

  request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    return this.#multiplexer.request(this.#self, to, this.#routes.get(to), request, signal)
  }

  isInTransit(to: NodeId, signal: AbortSignal): boolean {
    return this.#multiplexer.isInTransit(this.#routes.get(to), signal)
  }

  setPeer(id: NodeId, host: string): void {
    this.#routes.set(id, host)
  }

  /** A leader sends nothing more to a member that it has removed, which would go on relying on it. */
  releasePeer(id: NodeId): void {
    const host = this.#routes.get(id)
    if (host !== undefined) this.#multiplexer.withdraw(this.#self, id, host)
  }

  withdraw(): void {
    for (const [peer, host] of this.#routes) this.#multiplexer.withdraw(this.#self, peer, host)
  }

  stop(): Promise<void> {
    this.#multiplexer.detach(this.#self)
    return Promise.resolve()
  }
}

function isHostRequest(request: RpcRequest | HostRequest): request is HostRequest {
  return Object.hasOwn(hostRequests, request.type)
}

function undelivered(problem: string): Error {
  return Object.assign(new Error(problem), { mayHaveArrived: false })
}
