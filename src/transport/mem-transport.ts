import { defer } from '../base/defer.ts'
import { describeValue, OptionsError, UsageError } from '../base/errors.ts'
import { isNodeId } from '../base/validate.ts'
import type { NodeId } from '../core/types.ts'
import type { ClusterTransport, ClusterTransportHandler } from './cluster-transport.ts'
import type { Transport, TransportHandler, TransportMessage } from './transport.ts'

/** Options of a {@link MemNetwork}. */
export interface MemNetworkOptions {
  /**
   * Schedules the delivery of a message, request or response. Must not invoke the callback synchronously.
   * Use `setTimeout` to add latency; varying delays reorder messages.
   * @defaultValue `setImmediate` if available, otherwise `setTimeout`
   */
  readonly schedule?: ((callback: () => void) => void) | undefined
  /**
   * Maximum number of messages in flight from one node to another, at least 1. Further messages are dropped
   * and the peer is reported as unreachable.
   * @defaultValue 10000
   */
  readonly maxQueued?: number | undefined
}

/** Options of a {@link MemTransport}. */
export interface MemTransportOptions {
  /** Any string that is unique on the network, such as the member's name. Named nodes require an address. */
  readonly address?: string | undefined
}

/**
 * An in-process network for tests and examples, shared by all nodes of a cluster. It passes messages by
 * reference and can simulate partitions, in which a node is identified by its id or its address.
 *
 * @example
 * ```ts
 * import { MemNetwork, MemTransport } from 'quorate-raft'
 *
 * const network = new MemNetwork()
 * const transport = new MemTransport(network) // one per node
 * // After the nodes have started:
 * network.isolate(1)
 * network.heal()
 * ```
 */
export class MemNetwork {
  /**
   * The running transports of each node id. A cloned node has several. The one that started last receives the
   * node's messages, unless the sender knows the address of an earlier one.
   */
  readonly #running = new Map<NodeId, readonly MemTransport[]>()
  readonly #addresses = new Map<string, MemTransport>()
  readonly #cuts: (readonly [from: NodeId | string, to: NodeId | string])[] = []
  readonly #dnsRecords = new Map<string, readonly string[]>()
  readonly #isolated = new Set<NodeId | string>()
  readonly #schedule: (callback: () => void) => void
  /** See {@link MemNetworkOptions.maxQueued}. */
  readonly maxQueued: number

  /** @throws OptionsError if an option is out of range */
  constructor(options: MemNetworkOptions = {}) {
    const { schedule = defer, maxQueued = 10_000 } = options
    if (typeof schedule !== 'function') throw new OptionsError('schedule', 'a function', schedule)
    if (!Number.isSafeInteger(maxQueued) || maxQueued < 1)
      throw new OptionsError('maxQueued', 'an integer >= 1', maxQueued)
    this.#schedule = schedule
    this.maxQueued = maxQueued
  }

  /** Silently drops all traffic in one direction, including requests and responses, until {@link heal}. */
  cut(from: NodeId | string, to: NodeId | string): void {
    this.#cuts.push([from, to])
  }

  /** Cuts the links between a node and every other node, in both directions, until {@link heal}. */
  isolate(node: NodeId | string): void {
    this.#isolated.add(node)
  }

  /** Restores all links. */
  heal(): void {
    this.#cuts.length = 0
    this.#isolated.clear()
  }

  /**
   * Makes `name` stand for these addresses in `join`, like a DNS name with several records.
   * @internal
   */
  setRecords(name: string, addresses: readonly string[]): void {
    this.#dnsRecords.set(name, [...addresses])
  }

  /** @internal */
  resolve(name: string): readonly string[] {
    return this.#dnsRecords.get(name) ?? [name]
  }

  /** @internal */
  schedule(callback: () => void): void {
    this.#schedule(callback)
  }

  /** @internal */
  isCut(from: NodeId | string, to: NodeId | string): boolean {
    if (this.#cuts.length === 0 && this.#isolated.size === 0) return false
    const [sender, receiver] = [this.#aliases(from), this.#aliases(to)]
    return (
      [...sender, ...receiver].some((node) => this.#isolated.has(node)) ||
      this.#cuts.some(([source, target]) => sender.includes(source) && receiver.includes(target))
    )
  }

  /** @internal `address` chooses among transports that share an id. */
  find(node: NodeId | string, address?: string): MemTransport | undefined {
    if (typeof node === 'string') return this.#addresses.get(node)
    const running = this.#running.get(node)
    return running?.findLast(({ advertisedAddress }) => advertisedAddress === address) ?? running?.at(-1)
  }

  /** @internal */
  transports(): readonly MemTransport[] {
    return [...this.#running.values()].flat()
  }

  /** @internal */
  register(id: NodeId, transport: MemTransport): void {
    this.#running.set(id, [...(this.#running.get(id) ?? []), transport])
    if (transport.advertisedAddress !== null) this.#addresses.set(transport.advertisedAddress, transport)
  }

  /** @internal */
  unregister(id: NodeId, transport: MemTransport): void {
    const address = transport.advertisedAddress
    const others = this.#running.get(id)?.filter((running) => running !== transport) ?? []
    if (others.length > 0) this.#running.set(id, others)
    else this.#running.delete(id)
    if (address !== null && this.#addresses.get(address) === transport) this.#addresses.delete(address)
  }

  /** Returns the id and the address of a node, or only the argument if the node is not running. */
  #aliases(node: NodeId | string): (NodeId | string)[] {
    const transport = this.find(node)
    for (const [id, running] of this.#running) {
      if (transport !== undefined && running.includes(transport))
        return [id, transport.advertisedAddress ?? id]
    }
    return [node]
  }
}

/**
 * The {@link Transport} of one node on a {@link MemNetwork}. It is also a `ClusterTransport`, so a `RaftNode`
 * can use it. It never duplicates a message. An error that the handler's `receive` throws is an uncaught
 * exception.
 *
 * @example
 * ```ts
 * import { MemNetwork, MemTransport } from 'quorate-raft'
 *
 * const network = new MemNetwork()
 * const transports = ['a', 'b', 'c'].map((address) => new MemTransport(network, { address }))
 * ```
 */
export class MemTransport implements Transport, ClusterTransport {
  /** See {@link MemTransportOptions.address}. */
  readonly advertisedAddress: string | null
  readonly #network: MemNetwork
  readonly #peerAddresses = new Map<NodeId, string>()
  readonly #inFlightCounts = new Map<NodeId, number>()
  /** Functions that reject this transport's unanswered requests. */
  readonly #outgoingRequests = new Set<(error: Error) => void>()
  /** Functions that fail the requests that the handler is processing. */
  readonly #incomingRequests = new Set<() => void>()
  /** 0 until `start`. */
  #self: NodeId = 0
  /** `null` unless the transport is running. */
  #handler: (TransportHandler & Partial<ClusterTransportHandler>) | null = null

  /**
   * @param network - The network shared by all nodes.
   * @throws OptionsError if `address` is not a non-empty string
   */
  constructor(network: MemNetwork, { address }: MemTransportOptions = {}) {
    if (address !== undefined && (typeof address !== 'string' || address === ''))
      throw new OptionsError('address', 'a non-empty string', address)
    this.#network = network
    this.advertisedAddress = address ?? null
  }

  /**
   * Joins the network. Until this transport stops, it takes the place of any earlier transport of node
   * `self`, except for the peers that know the earlier transport under another address.
   * @throws UsageError (`ERR_INVALID_ARGUMENT`) if `self` is not a node id or the transport is already
   * running with that id
   */
  start(self: NodeId, handler: TransportHandler | ClusterTransportHandler): Promise<void> {
    const reject = (problem: string, fix: string): Promise<void> =>
      Promise.reject(new UsageError('ERR_INVALID_ARGUMENT', problem, fix, self))
    if (!isNodeId(self)) {
      return reject(
        `Expected \`self\` to be a node id, got ${describeValue(self)}`,
        'Pass a safe integer >= 1',
      )
    }
    if (this.#handler !== null && self === this.#self)
      return reject(`The transport of node ${this.#self} is already running`, 'Create one for each node')
    // A second `start` gives up the earlier id.
    this.#network.unregister(this.#self, this)
    this.#self = self
    this.#handler = handler
    this.#network.register(self, this)
    return Promise.resolve()
  }

  /** Sends each message to its `to`. Does nothing unless the transport is running. */
  send(messages: readonly TransportMessage[]): void {
    for (const message of messages) this.#enqueue(message)
  }

  /**
   * Sends a request. Rejects if the peer is not running, stops before it responds, or its handler fails. If a
   * cut link drops the request or its response, the request stays pending until `signal` aborts or the
   * transport stops.
   */
  request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    if (this.#handler === null) return Promise.reject(requestError('The transport is not running', false))
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) return reject(asError(signal.reason))
      const settle = (complete: () => void): void => {
        signal?.removeEventListener('abort', abort)
        this.#outgoingRequests.delete(fail)
        complete()
      }
      const fail = (error: Error): void => settle(() => reject(error))
      const abort = (): void => fail(asError(signal?.reason))
      signal?.addEventListener('abort', abort, { once: true })
      this.#outgoingRequests.add(fail)
      this.#network.schedule(() =>
        this.#deliverRequest(to, request, (response) =>
          response instanceof Error ? fail(response) : settle(() => resolve(response)),
        ),
      )
    })
  }

  /**
   * Asks the node at `address` to describe its cluster. Rejects if that node is not running or a link is cut.
   */
  async discover(address: string, signal?: AbortSignal, isInvitation = false): Promise<Uint8Array> {
    const network = this.#network
    await new Promise<void>((resolve) => network.schedule(resolve))
    if (signal?.aborted === true) throw asError(signal.reason)
    const self = this.advertisedAddress ?? this.#self
    const target = network.find(address)
    if (target === undefined || network.isCut(self, address) || network.isCut(address, self))
      throw discoveryError(`No node is reachable at ${address}`, 'Check the address', false)
    const handler = target.#handler
    if (handler?.describe === undefined)
      throw discoveryError(`The node at ${address} does not support discovery`, 'Check the address', true)
    try {
      return handler.describe(isInvitation ? (this.advertisedAddress ?? undefined) : undefined)
    } catch {
      throw discoveryError(`The node at ${address} failed to describe its cluster`, 'Retry later', false)
    }
  }

  /** @internal */
  resolve(address: string): Promise<readonly string[]> {
    return Promise.resolve(this.#network.resolve(address))
  }

  /**
   * Sets the address of node `id`. The network uses the address only if several transports are running with
   * that id.
   */
  setPeer(id: NodeId, address: string): void {
    this.#peerAddresses.set(id, address)
  }

  stop(): Promise<void> {
    if (this.#handler !== null) this.#reportExitToPeers()
    this.#network.unregister(this.#self, this)
    this.#handler = null
    for (const fail of this.#outgoingRequests) fail(requestError('The transport was stopped', true))
    for (const fail of this.#incomingRequests) fail()
    return Promise.resolve()
  }

  #reportExitToPeers(): void {
    const [network, self] = [this.#network, this.#self]
    for (const peer of network.transports())
      if (peer !== this && !network.isCut(self, peer.#self))
        network.schedule(() => peer.#handler?.exited?.(self))
  }

  #enqueue(message: TransportMessage): void {
    if (this.#handler === null) return
    const { to } = message
    const queued = this.#inFlightCounts.get(to) ?? 0
    if (queued >= this.#network.maxQueued)
      return this.#network.schedule(() => this.#reportOutcome(message, false))
    this.#inFlightCounts.set(to, queued + 1)
    this.#network.schedule(() => {
      this.#inFlightCounts.set(to, (this.#inFlightCounts.get(to) ?? 1) - 1)
      this.#deliver(message)
    })
  }

  #deliver(message: TransportMessage): void {
    if (this.#handler === null) return
    if (this.#network.isCut(this.#self, message.to)) {
      // A cut link drops messages silently, but every snapshot needs an outcome.
      if (message.type === 'MsgSnap') this.#handler.snapshotSent(message.to, 'failure')
      return
    }
    const target = this.#network.find(message.to, this.#peerAddresses.get(message.to))
    if (target === undefined) return this.#reportOutcome(message, false)
    try {
      target.#handler?.receive(message)
    } finally {
      // A snapshot needs its outcome even if the handler throws.
      this.#reportOutcome(message, true)
    }
  }

  #deliverRequest(to: NodeId, request: Uint8Array, settle: (response: Uint8Array | Error) => void): void {
    const network = this.#network
    if (network.isCut(this.#self, to)) return
    const target = network.find(to, this.#peerAddresses.get(to))
    const handler = target === undefined ? null : target.#handler
    if (target === undefined || handler?.handleRequest === undefined)
      return settle(requestError(`Node ${to} is not running or does not handle requests`, false))

    const incomingRequests = target.#incomingRequests
    const onStop = (): void => {
      incomingRequests.delete(onStop)
      network.schedule(() => settle(requestError(`Node ${to} stopped before it responded`, true)))
    }
    const respond = (response: Uint8Array | Error): void => {
      // A stopped target has already failed the request.
      if (!incomingRequests.has(onStop)) return
      incomingRequests.delete(onStop)
      network.schedule(() => {
        if (!network.isCut(to, this.#self)) settle(response)
      })
    }
    // As on a real network, the handler's error stays on the peer.
    const onError = (): void => respond(requestError(`Node ${to} failed to handle the request`, true))

    incomingRequests.add(onStop)
    try {
      handler.handleRequest(this.#self, request).then(respond, onError)
    } catch {
      onError()
    }
  }

  #reportOutcome({ type, to }: TransportMessage, delivered: boolean): void {
    if (!delivered) this.#handler?.unreachable(to)
    if (type === 'MsgSnap') this.#handler?.snapshotSent(to, delivered ? 'finish' : 'failure')
  }
}

function requestError(problem: string, mayHaveArrived: boolean): UsageError {
  const fix = mayHaveArrived
    ? 'The request may have taken effect; retry only if it is idempotent'
    : 'The request had no effect'
  return Object.assign(new UsageError('ERR_TRANSPORT_REQUEST_FAILED', problem, fix), { mayHaveArrived })
}

function discoveryError(problem: string, fix: string, isPermanent: boolean): UsageError {
  return Object.assign(new UsageError('ERR_TRANSPORT_CONNECTION', problem, fix), { isPermanent })
}

function asError(value: unknown): Error {
  return value instanceof Error
    ? value
    : requestError(`The request was aborted: ${describeValue(value)}`, true)
}
