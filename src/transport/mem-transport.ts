import { describeValue, OptionsError, UsageError } from '../core/errors.ts'
import type { MsgSnap, PeerMessage } from '../core/messages.ts'
import type { NodeId, Snapshot } from '../core/types.ts'
import { isNodeId } from '../core/validate.ts'
import type { SnapshotStore } from '../storage/snapshot-store.ts'
import type { Transport, TransportHandler } from './transport.ts'

/** Options of a {@link MemNetwork}. */
export interface MemNetworkOptions {
  /**
   * Schedules a delivery. Must not invoke the callback synchronously. Use `setTimeout` to add latency;
   * varying delays reorder messages.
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

/**
 * An in-process network for tests and examples, shared by all nodes of a cluster. It passes messages by
 * reference and can simulate partitions.
 *
 * @example
 * ```ts
 * const network = new MemNetwork()
 * const transport = new MemTransport(network) // one per node
 * // After the nodes have started:
 * network.isolate(1)
 * network.heal()
 * ```
 */
export class MemNetwork {
  readonly #running = new Map<NodeId, MemTransport>()
  readonly #cuts = new Set<string>()
  readonly #schedule: (callback: () => void) => void
  /** See {@link MemNetworkOptions.maxQueued}. */
  readonly maxQueued: number

  /** @throws OptionsError if an option is out of range */
  constructor(options: MemNetworkOptions = {}) {
    const { schedule = scheduleMacrotask, maxQueued = 10_000 } = options
    if (typeof schedule !== 'function') throw new OptionsError('schedule', 'a function', schedule)
    if (!Number.isSafeInteger(maxQueued) || maxQueued < 1)
      throw new OptionsError('maxQueued', 'an integer >= 1', maxQueued)
    this.#schedule = schedule
    this.maxQueued = maxQueued
  }

  /** Silently drops all traffic in one direction, including requests and responses, until {@link heal}. */
  cut(from: NodeId, to: NodeId): void {
    this.#cuts.add(`${from}>${to}`)
  }

  /** Cuts the links between a node and every other running node, in both directions. */
  isolate(id: NodeId): void {
    for (const other of this.#running.keys()) {
      if (other === id) continue
      this.cut(id, other)
      this.cut(other, id)
    }
  }

  /** Restores all links. */
  heal(): void {
    this.#cuts.clear()
  }

  /** @internal */
  schedule(callback: () => void): void {
    this.#schedule(callback)
  }

  /** @internal */
  isCut(from: NodeId, to: NodeId): boolean {
    return this.#cuts.has(`${from}>${to}`)
  }

  /** @internal */
  find(id: NodeId): MemTransport | undefined {
    return this.#running.get(id)
  }

  /** @internal */
  register(id: NodeId, transport: MemTransport): void {
    this.#running.set(id, transport)
  }

  /** @internal */
  unregister(id: NodeId, transport: MemTransport): void {
    if (this.#running.get(id) === transport) this.#running.delete(id)
  }
}

/** The {@link Transport} of one node on a {@link MemNetwork}. */
export class MemTransport implements Transport {
  readonly #network: MemNetwork
  readonly #snapshotStore: SnapshotStore | null
  readonly #queued = new Map<NodeId, number>()
  /** Reject functions of the requests in flight. */
  readonly #pendingRequests = new Set<(error: Error) => void>()
  #self: NodeId = 0
  #handler: TransportHandler | null = null

  /**
   * @param network - The network shared by all nodes.
   * @param snapshotStore - This node's snapshot store. Without one, snapshot data is sent inline.
   */
  constructor(network: MemNetwork, snapshotStore: SnapshotStore | null = null) {
    this.#network = network
    this.#snapshotStore = snapshotStore
  }

  get snapshotStore(): SnapshotStore | null {
    return this.#snapshotStore
  }

  /**
   * Joins the network, replacing any earlier transport of node `self`.
   * @throws UsageError (`ERR_INVALID_ARGUMENT`) if `self` is not a node id or the transport is already
   * running
   */
  start(self: NodeId, handler: TransportHandler): Promise<void> {
    const reject = (problem: string, fix: string): Promise<void> =>
      Promise.reject(new UsageError('ERR_INVALID_ARGUMENT', problem, fix, self))
    if (!isNodeId(self))
      return reject(
        `Expected \`self\` to be a node id, got ${describeValue(self)}`,
        'Pass a safe integer >= 1',
      )
    if (this.#handler !== null)
      return reject(`The transport of node ${this.#self} is already running`, 'Create one for each node')
    this.#self = self
    this.#handler = handler
    this.#network.register(self, this)
    return Promise.resolve()
  }

  /** Sends each message to its `to`. Does nothing unless the transport is running. */
  send(messages: readonly PeerMessage[]): void {
    for (const message of messages) this.#enqueue(message)
  }

  /**
   * Sends a request. Rejects if the peer is not running or its handler fails. Over a cut link, it stays
   * pending until `signal` aborts or the transport stops.
   */
  request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    if (this.#handler === null)
      return Promise.reject(requestError('The transport is not running', 'Call `start` first'))
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) return reject(asError(signal.reason))
      const settle = (complete: () => void): void => {
        signal?.removeEventListener('abort', abort)
        this.#pendingRequests.delete(fail)
        complete()
      }
      const fail = (error: Error): void => settle(() => reject(error))
      const abort = (): void => fail(asError(signal?.reason))
      signal?.addEventListener('abort', abort, { once: true })
      this.#pendingRequests.add(fail)
      this.#network.schedule(() => {
        void this.#deliverRequest(to, request, (response) => settle(() => resolve(response)), fail)
      })
    })
  }

  stop(): Promise<void> {
    this.#network.unregister(this.#self, this)
    this.#handler = null
    for (const fail of this.#pendingRequests) fail(requestError('The transport was stopped'))
    return Promise.resolve()
  }

  #enqueue(message: PeerMessage): void {
    if (this.#handler === null) return
    const { to } = message
    const queued = this.#queued.get(to) ?? 0
    if (queued >= this.#network.maxQueued) return this.#network.schedule(() => this.#report(message, false))
    this.#queued.set(to, queued + 1)
    this.#network.schedule(() => {
      this.#queued.set(to, (this.#queued.get(to) ?? 1) - 1)
      this.#deliver(message)
    })
  }

  #deliver(message: PeerMessage): void {
    if (this.#handler === null) return
    if (this.#network.isCut(this.#self, message.to)) {
      // A cut link drops messages silently, but every snapshot needs an outcome.
      if (message.type === 'MsgSnap') this.#handler.snapshotSent(message.to, 'failure')
      return
    }
    const target = this.#network.find(message.to)
    if (target === undefined) return this.#report(message, false)
    if (message.type === 'MsgSnap') return void this.#deliverSnapshot(message, target)
    target.#receive(message)
  }

  async #deliverSnapshot(message: MsgSnap, target: MemTransport): Promise<void> {
    let delivered = false
    try {
      const snapshot = await this.#copySnapshot(message.snapshot, target)
      delivered = target.#handler !== null && !this.#network.isCut(this.#self, message.to)
      if (delivered) target.#receive(snapshot === message.snapshot ? message : { ...message, snapshot })
    } catch {
      // A store failed, or no longer has the snapshot. Reported below as a failed transfer.
    }
    this.#report(message, delivered)
  }

  /** Copies the snapshot data to the target and returns the snapshot to deliver there. */
  async #copySnapshot(snapshot: Snapshot, target: MemTransport): Promise<Snapshot> {
    // A bootstrap snapshot has no data, so it does not refer to the store.
    if (snapshot.data.length === 0 || this.#snapshotStore === null) return snapshot
    const bytes = this.#snapshotStore.read(snapshot.data)
    if (target.#snapshotStore !== null) return target.#snapshotStore.receive(snapshot, bytes)
    // During a rolling migration to snapshot stores, the target may not have one yet.
    return { ...snapshot, data: await concatChunks(bytes) }
  }

  #receive(message: PeerMessage): void {
    try {
      this.#handler?.receive(message)
    } catch {
      // The receiver's exception must not reach the sender. Treat the message as lost.
    }
  }

  async #deliverRequest(
    to: NodeId,
    request: Uint8Array,
    resolve: (response: Uint8Array) => void,
    reject: (error: Error) => void,
  ): Promise<void> {
    if (this.#network.isCut(this.#self, to)) return
    try {
      const response = this.#network.find(to)?.handleRequest(this.#self, request)
      if (response === undefined) {
        const error = requestError(
          `Node ${to} is not running or does not handle requests`,
          'It is safe to retry',
        )
        return reject(Object.assign(error, { mayHaveArrived: false }))
      }
      const bytes = await response
      if (!this.#network.isCut(to, this.#self)) resolve(bytes)
    } catch {
      // As on a real network, the handler's error stays on the peer.
      reject(requestError(`Node ${to} failed to handle the request`))
    }
  }

  /** @internal */
  handleRequest(peer: NodeId, request: Uint8Array): Promise<Uint8Array> | undefined {
    return this.#handler?.handleRequest?.(peer, request)
  }

  #report({ type, to }: PeerMessage, delivered: boolean): void {
    if (!delivered) this.#handler?.unreachable(to)
    if (type === 'MsgSnap') this.#handler?.snapshotSent(to, delivered ? 'finish' : 'failure')
  }
}

async function concatChunks(chunks: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const parts: Uint8Array[] = []
  for await (const chunk of chunks) parts.push(chunk)
  const bytes = new Uint8Array(parts.reduce((size, { length }) => size + length, 0))
  let offset = 0
  for (const part of parts) {
    bytes.set(part, offset)
    offset += part.length
  }
  return bytes
}

/** Schedules a macrotask. With microtasks, nodes that keep exchanging messages would starve all timers. */
function scheduleMacrotask(callback: () => void): void {
  const { setImmediate: immediate } = globalThis as {
    readonly setImmediate?: (callback: () => void) => unknown
  }
  if (immediate === undefined) setTimeout(callback, 0)
  else immediate(callback)
}

function requestError(
  problem: string,
  fix = 'The request may have taken effect; retry only if it is idempotent',
): UsageError {
  return new UsageError('ERR_TRANSPORT_REQUEST_FAILED', problem, fix)
}

function asError(value: unknown): Error {
  return value instanceof Error ? value : requestError(`The request was aborted: ${describeValue(value)}`)
}
