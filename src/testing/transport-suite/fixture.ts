/** Shared helpers of the transport suite. */

import type { NodeId } from '../../core/types.ts'
import type { ClusterTransport, ClusterTransportHandler } from '../../transport/cluster-transport.ts'
import type { Transport, TransportMessage } from '../../transport/transport.ts'
import { ConformanceError, difference, patternBytes, show } from '../assert.ts'
import { AbsentPartError, type TestCase } from '../runner.ts'

/** Creates the transports for one test of {@link transportSuite}. */
export interface TransportNetwork {
  /**
   * Returns an unstarted transport for node `id` that can reach the other nodes, so give it their addresses,
   * for example with `setPeer`. It is called again to restart a stopped node, and must then reuse the node's
   * address.
   */
  readonly open: (id: NodeId) => Transport | PromiseLike<Transport>
  /** Releases the network's resources after all its transports have stopped. */
  readonly destroy?: (() => void | PromiseLike<void>) | undefined
}

/** The hooks through which {@link transportSuite} creates networks and waits. */
export interface TransportHooks {
  /** Creates a network for the given node ids. */
  readonly create: (ids: readonly NodeId[]) => TransportNetwork | PromiseLike<TransportNetwork>
  /**
   * Waits for the given time. Pass `setTimeout` from `node:timers/promises`, or a function that advances a
   * simulated clock.
   */
  readonly wait: (milliseconds: number) => PromiseLike<unknown>
}

export interface Timeouts {
  readonly timeoutMs: number
  readonly quietMs: number
}

export type Outcome = { readonly response: Uint8Array } | { readonly error: unknown }

/** Room for the fields of a message other than its payload. */
const messageOverhead = 256
const maxPollIntervalMs = 16
const retriesPerTimeout = 32

/** A node that records every call to its transport handler. */
export class Peer implements ClusterTransportHandler {
  readonly id: NodeId
  /** `ClusterTransport` adds what a `RaftNode` needs. Tests of those additions call `skipWithout` first. */
  readonly transport: Transport & Partial<Omit<ClusterTransport, keyof Transport>>
  /** Called synchronously at the end of `receive`. */
  onReceive: () => void = () => {}
  /** Produces the response to a request. Echoes the request by default. */
  onRequest: (request: Uint8Array) => Promise<Uint8Array> = (request) => Promise.resolve(request)
  /**
   * Responds to `discover`, by which a node asks an address about its cluster. `inviter` is the asker's
   * address, if it invites this node to join.
   */
  describe: (inviter?: string) => Uint8Array = () => new Uint8Array()
  /** The sender of each request. */
  readonly requests: NodeId[] = []
  readonly received: TransportMessage[] = []
  readonly unreachables: NodeId[] = []
  readonly snapshots: { readonly peer: NodeId; readonly outcome: string }[] = []
  readonly #fixture: TransportFixture
  #exitHints = 0

  constructor(id: NodeId, transport: Transport, fixture: TransportFixture) {
    this.id = id
    this.transport = transport
    this.#fixture = fixture
  }

  get callCount(): number {
    const reports = this.unreachables.length + this.snapshots.length + this.#exitHints
    return this.received.length + this.requests.length + reports
  }

  /** Skips the running test unless the transport has all of these optional members. */
  skipWithout(...members: readonly (keyof ClusterTransport)[]): void {
    for (const member of members) {
      if ((this.transport[member] ?? null) !== null) continue
      const user = member === 'request' ? 'RaftNode' : 'a named node'
      throw new AbsentPartError(`the transport has no \`${member}\`, which ${user} needs`)
    }
  }

  /** Returns a payload of `size` bytes, or fewer if the transport declares a lower limit. */
  payload(size: number, seed: number = size): Uint8Array {
    const { maxMessageBytes = Infinity } = this.transport
    return patternBytes(Math.ceil(Math.min(size, maxMessageBytes - messageOverhead)), seed)
  }

  send(messages: readonly TransportMessage[]): void {
    this.#fixture.send(this, messages)
  }

  receive(message: TransportMessage): void {
    this.received.push(message)
    this.#fixture.checkNotSending(`receive of node ${this.id}`)
    this.#fixture.checkReceived(this, message)
    this.onReceive()
  }

  handleRequest(peer: NodeId, request: Uint8Array): Promise<Uint8Array> {
    this.requests.push(peer)
    return this.onRequest(request)
  }

  unreachable(peer: NodeId): void {
    this.unreachables.push(peer)
    this.#fixture.checkNotSending(`unreachable of node ${this.id}`)
  }

  exited(): void {
    this.#exitHints++
    this.#fixture.checkNotSending(`exited of node ${this.id}`)
  }

  snapshotSent(peer: NodeId, outcome: 'finish' | 'failure'): void {
    this.snapshots.push({ peer, outcome })
    this.#fixture.checkNotSending(`snapshotSent of node ${this.id}`)
  }
}

/** Manages the nodes of one test, and checks that every received message was sent to that node, unaltered. */
export class TransportFixture {
  readonly timeouts: Timeouts
  readonly overloadBytes: number
  readonly #hooks: TransportHooks
  #network: TransportNetwork | null = null
  readonly #openPeers = new Set<Peer>()
  readonly #sentByRecipient = new Map<NodeId, TransportMessage[]>()
  #isSending = false
  /** The first violation seen in a handler. It is thrown later, because transports may swallow exceptions. */
  #violation: ConformanceError | null = null

  constructor(hooks: TransportHooks, timeouts: Timeouts, overloadBytes: number) {
    this.#hooks = hooks
    this.timeouts = timeouts
    this.overloadBytes = overloadBytes
  }

  /** Creates a network for `ids` and starts the nodes in `started`. */
  async peers(ids: readonly NodeId[], started: readonly NodeId[] = ids): Promise<readonly Peer[]> {
    this.#network = await this.#hooks.create(ids)
    const peers: Peer[] = []
    for (const id of started) peers.push(await this.start(id))
    return peers
  }

  /** Creates a node without starting it. */
  async open(id: NodeId): Promise<Peer> {
    const network = this.#network as TransportNetwork
    const peer = new Peer(id, await network.open(id), this)
    this.#openPeers.add(peer)
    return peer
  }

  async start(id: NodeId): Promise<Peer> {
    const peer = await this.open(id)
    await peer.transport.start(id, peer)
    return peer
  }

  async stop(peer: Peer): Promise<void> {
    this.#openPeers.delete(peer)
    await peer.transport.stop()
  }

  /** Polls until the condition holds, calling `retry` periodically. Throws on timeout. */
  async until(description: string, condition: () => boolean, retry: () => void = () => {}): Promise<void> {
    let elapsed = 0
    let sinceRetry = 0
    for (let pause = 1; !condition(); pause = Math.min(2 * pause, maxPollIntervalMs)) {
      this.check()
      if (elapsed >= this.timeouts.timeoutMs)
        throw new ConformanceError(`Timed out after ${this.timeouts.timeoutMs} ms waiting for ${description}`)
      await this.#hooks.wait(pause)
      elapsed += pause
      sinceRetry += pause
      if (sinceRetry < this.timeouts.timeoutMs / retriesPerTimeout) continue
      sinceRetry = 0
      if (!condition()) retry()
    }
    this.check()
  }

  /**
   * Waits up to half the timeout for an event that the contract does not require. Returns whether it
   * occurred.
   */
  async occurs(condition: () => boolean, retry: () => void = () => {}): Promise<boolean> {
    const pause = 4
    for (let elapsed = 0; elapsed < this.timeouts.timeoutMs / 2 && !condition(); elapsed += pause) {
      retry()
      await this.#hooks.wait(pause)
    }
    return condition()
  }

  /**
   * Returns a function that waits for `promise` to settle. The promise cannot be awaited directly, because
   * time may be simulated.
   */
  watch(description: string, promise: Promise<Uint8Array>): () => Promise<Outcome> {
    const outcomes: Outcome[] = []
    promise.then(
      (response) => outcomes.push({ response }),
      (error: unknown) => outcomes.push({ error }),
    )
    return async () => {
      await this.until(`${description} to settle`, () => outcomes.length > 0)
      return outcomes[0] as Outcome
    }
  }

  /** Waits long enough for an unwanted event to show up. */
  async waitQuiet(): Promise<void> {
    await this.#hooks.wait(this.timeouts.quietMs)
    this.check()
  }

  /** Sends the messages and resends them until all have arrived, because a transport may lose some. */
  async deliver(from: Peer, to: Peer, messages: readonly TransportMessage[]): Promise<void> {
    let missing = messages
    const allArrived = (): boolean => {
      missing = missing.filter(
        (message) => !to.received.some((received) => difference(received, message) === null),
      )
      return missing.length === 0
    }
    from.send(messages)
    try {
      await this.until('all messages to arrive', allArrived, () => {
        from.send(missing)
      })
    } catch (error) {
      this.check()
      const hint =
        to.received.length === 0
          ? '. Check that `open` gives each transport the addresses of the other ids, for example with `setPeer`'
          : ''
      throw new ConformanceError(
        `${missing.length} of ${messages.length} messages did not arrive at node ${to.id}, including ${show(missing[0])}${hint}`,
        undefined,
        undefined,
        error,
      )
    }
  }

  send({ transport }: Peer, messages: readonly TransportMessage[]): void {
    for (const message of messages) this.#sentTo(message.to).push(message)
    this.#isSending = true
    try {
      transport.send(messages)
    } finally {
      this.#isSending = false
    }
    this.check()
  }

  /** Registers a message that the test passes to the transport directly. */
  allow(message: TransportMessage): void {
    this.#sentTo(message.to).push(message)
  }

  /** Throws the recorded violation, if any. */
  check(): void {
    if (this.#violation !== null) throw this.#violation
  }

  checkNotSending(description: string): void {
    if (this.#isSending) {
      this.#violation ??= new ConformanceError(
        `Expected ${description} to be called asynchronously, got a call from within send`,
      )
    }
  }

  /** Records a violation unless the message was sent to this node. Duplicates are allowed. */
  checkReceived({ id }: Peer, message: TransportMessage): void {
    if (this.#violation !== null || this.#sentTo(id).some((sent) => difference(message, sent) === null))
      return
    // A broken transport may even deliver `undefined`.
    const similar = this.#sentTo(id).find(
      ({ type }) => type === (message as TransportMessage | undefined)?.type,
    )
    const diff = similar === undefined ? null : difference(message, similar)
    const detail =
      diff === null ? '' : `; a sent message of that type has ${diff.path} = ${show(diff.expected)}`
    this.#violation = new ConformanceError(
      `Expected node ${id} to receive only messages sent to it, got ${show(message)}${detail}`,
      message,
      similar,
    )
  }

  async tearDown(): Promise<void> {
    for (const peer of this.#openPeers) await this.stop(peer)
    await this.#network?.destroy?.()
  }

  #sentTo(id: NodeId): TransportMessage[] {
    return this.#sentByRecipient.getOrInsert(id, [])
  }
}

export type TransportCase = TestCase<TransportFixture>

export function transportCase(name: string, run: TransportCase['run']): TransportCase {
  return { name, run }
}

/** Returns a test of the running nodes 1 and 2. */
export function pairCase(
  name: string,
  check: (fixture: TransportFixture, node1: Peer, node2: Peer) => Promise<void>,
): TransportCase {
  return transportCase(name, async (fixture) =>
    check(fixture, ...((await fixture.peers([1, 2])) as [Peer, Peer])),
  )
}
