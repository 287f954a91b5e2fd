/** A minimal correct transport with overridable steps, which the broken transports extend. */

import type { NodeId, PeerMessage } from 'quorate-raft'
import type { ClusterTransport, ClusterTransportHandler } from 'quorate-raft/cluster'
import type { TransportNetwork } from 'quorate-raft/testing'

/** Per peer. */
const maxQueued = 100

export interface Clock {
  schedule(callback: () => void): void
  wait(milliseconds: number): Promise<unknown>
}

/** Advances instantly, and only in `wait`. */
export class SimulatedClock implements Clock {
  #now = 0
  readonly #tasks: { readonly at: number; readonly callback: () => void }[] = []

  schedule(callback: () => void): void {
    this.#tasks.push({ at: this.#now + 1, callback })
  }

  wait(milliseconds: number): Promise<unknown> {
    const end = this.#now + milliseconds
    for (let task = this.#tasks[0]; task !== undefined && task.at <= end; task = this.#tasks[0]) {
      this.#tasks.shift()
      this.#now = task.at
      task.callback()
    }
    this.#now = end
    return Promise.resolve()
  }
}

/** A bug's description, the transport that has it, and the name of a suite test that must detect it. */
export type BrokenTransport = readonly [bug: string, Transport: typeof FakeTransport, detectedBy: string]

export class FakeNetwork implements TransportNetwork {
  readonly running = new Map<NodeId, FakeTransport>()
  readonly clock: Clock
  readonly #Transport: typeof FakeTransport

  constructor(clock: Clock, TransportClass = FakeTransport) {
    this.clock = clock
    this.#Transport = TransportClass
  }

  open(_id: NodeId): FakeTransport {
    return new this.#Transport(this)
  }
}

export class FakeTransport implements ClusterTransport {
  protected readonly network: FakeNetwork
  protected self: NodeId = 0
  protected handler: ClusterTransportHandler | null = null
  /** Reject functions of the requests that this node has sent or received. */
  protected readonly failOnStop: ((error: Error) => void)[] = []
  /** The id of the first start. */
  #address = ''
  readonly #queued = new Map<NodeId, number>()

  constructor(network: FakeNetwork) {
    this.network = network
  }

  get advertisedAddress(): string {
    return this.#address
  }

  start(self: NodeId, handler: ClusterTransportHandler): Promise<void> {
    if (this.network.running.get(this.self) === this) this.network.running.delete(this.self)
    this.#address ||= String(self)
    this.self = self
    this.handler = handler
    this.network.running.set(self, this)
    return Promise.resolve()
  }

  send(messages: readonly PeerMessage[]): void {
    for (const message of messages) this.enqueue(message)
  }

  request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    const settled = new AbortController()
    return new Promise<Uint8Array>((resolve, reject) => {
      signal?.throwIfAborted()
      signal?.addEventListener('abort', () => reject(new Error('aborted')), { signal: settled.signal })
      this.failOnStop.push(reject)
      const target = this.network.running.get(to)
      if (target === undefined || target.handler === null) return reject(new Error('not running'))
      target.failOnStop.push(reject)
      target.handler.handleRequest(this.self, request).then(resolve, reject)
    }).finally(() => settled.abort())
  }

  /** The network routes by id. */
  setPeer(_id: NodeId, _address: string): void {}

  discover(address: string, signal?: AbortSignal, isInvitation = false): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted()
      const inviter = isInvitation ? String(this.self) : undefined
      const description = this.network.running.get(Number(address))?.handler?.describe(inviter)
      if (description === undefined) reject(new Error('not running'))
      else resolve(description)
    })
  }

  stop(): Promise<void> {
    for (const fail of this.failOnStop) fail(new Error('stopped'))
    if (this.network.running.get(this.self) === this) this.network.running.delete(this.self)
    this.handler = null
    return Promise.resolve()
  }

  protected enqueue(message: PeerMessage): void {
    const { to } = message
    const waiting = this.#queued.get(to) ?? 0
    if (waiting >= maxQueued) return this.schedule(() => this.report(message, false))
    this.#queued.set(to, waiting + 1)
    this.schedule(() => {
      this.#queued.set(to, (this.#queued.get(to) ?? 0) - 1)
      this.deliver(message)
    })
  }

  protected deliver(message: PeerMessage): void {
    if (this.handler === null) return
    const target = this.network.running.get(message.to)
    target?.receive(message)
    this.report(message, target !== undefined)
  }

  receive(message: PeerMessage): void {
    this.handler?.receive(message)
  }

  protected report({ type, to }: PeerMessage, delivered: boolean): void {
    if (!delivered) this.handler?.unreachable(to)
    if (type === 'MsgSnap') this.handler?.snapshotSent(to, delivered ? 'finish' : 'failure')
  }

  protected schedule(callback: () => void): void {
    this.network.clock.schedule(callback)
  }
}
