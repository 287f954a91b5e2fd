import { describeCause } from '../../core/errors.ts'
import type { PeerMessage } from '../../core/messages.ts'
import type { NodeId } from '../../core/types.ts'
import { Backoff, dial, type DialResult } from './dial.ts'
import { Connection } from './connection.ts'
import { responseLimits, FrameBatch, FrameType, headerSize } from './framing.ts'
import type { StreamType } from './handshake.ts'
import { RpcClient } from './rpc-client.ts'
import type { TransportContext } from './context.ts'
import { SnapshotSender } from './snapshot-stream.ts'
import type { PeerStats, TcpPeerStatus } from './status.ts'
import { connectionError, TransportError } from './errors.ts'

/** Larger messages use the bulk stream so that they do not delay heartbeats. */
const maxControlBytes = 64 * 1024

/**
 * All outbound traffic to one peer. Heartbeats and votes use the control stream, entries and requests use the
 * bulk stream, and each snapshot gets its own connection.
 */
export class Peer {
  readonly id: NodeId
  readonly #context: TransportContext
  readonly #stats: PeerStats
  readonly #control: Stream
  readonly #bulk: Stream
  readonly #rpc: RpcClient
  readonly #snapshots: SnapshotSender
  #isReleased = false
  #lastError: TransportError | null = null
  /** Suppresses repeats of the same error on every reconnect attempt. */
  #lastReported = ''

  constructor(context: TransportContext, id: NodeId, stats: PeerStats) {
    this.id = id
    this.#context = context
    this.#stats = stats
    this.#rpc = new RpcClient(id, context.options.requestTimeoutMs)
    this.#control = new Stream(context, id, 'control', this.#streamCallbacks(false))
    this.#bulk = new Stream(context, id, 'bulk', this.#streamCallbacks(true))
    this.#snapshots = new SnapshotSender(context, id, (error) => {
      if (error !== null) this.#recordError(error)
    })
  }

  /** Keeps the control stream connected even when idle, so that a restarted peer is found sooner. */
  keepConnected(): void {
    this.#isReleased = false
    this.#control.keepConnected()
  }

  /** Connects only on demand from now on. */
  release(): void {
    this.#isReleased = true
    this.#control.release()
  }

  /** Whether the peer has been released and has disconnected. */
  get hasLeft(): boolean {
    return this.#isReleased && !this.#control.isOpen && !this.#bulk.isOpen
  }

  /** Drops connections to earlier incarnations and skips any backoff, since the peer is evidently up. */
  onInboundConnection(incarnation: number): void {
    for (const stream of [this.#control, this.#bulk]) {
      if (stream.incarnation < incarnation)
        stream.reset(connectionError(`Node ${this.id} restarted`, 'No action is needed'))
      stream.skipBackoff()
    }
  }

  send(message: PeerMessage): void {
    if (message.type === 'MsgSnap') return this.#snapshots.send(message)
    const isBulk = message.type === 'MsgApp' || message.type === 'MsgProp'
    const stream = isBulk ? this.#bulk : this.#control
    if (stream.isBackingOff) return this.#drop(stream)
    const payload = this.#encode(message)
    if (payload === null) return this.#drop(stream)
    const target = payload.length > maxControlBytes ? this.#bulk : stream
    if (target.send(FrameType.message, payload)) this.#stats.recordSent(payload.length)
    else this.#stats.dropped++
  }

  request(request: Uint8Array, signal: AbortSignal | undefined): Promise<Uint8Array> {
    return this.#rpc.request(request, signal, (payload) => {
      const isQueued = this.#bulk.send(FrameType.request, payload)
      if (isQueued) this.#stats.recordSent(payload.length)
      return isQueued
    })
  }

  /** Drops all connections after an address change. */
  reset(error: TransportError): void {
    this.#control.reset(error)
    this.#bulk.reset(error)
    this.#snapshots.stop(error)
  }

  /** Fails pending requests and snapshots, flushes queued messages and closes the connections. */
  async stop(reason: TransportError): Promise<void> {
    const closing = [this.#control.stop(), this.#bulk.stop()]
    this.#rpc.failAll(reason, true)
    this.#snapshots.stop(reason)
    await Promise.all(closing)
  }

  status(): TcpPeerStatus {
    const { sentMessages, sentBytes, receivedMessages, receivedBytes, dropped } = this.#stats
    return {
      id: this.id,
      address: this.#address(),
      isConnected: this.#control.isOpen || this.#bulk.isOpen,
      queuedBytes: this.#control.queuedBytes + this.#bulk.queuedBytes,
      sentMessages,
      sentBytes,
      receivedMessages,
      receivedBytes,
      droppedMessages: dropped,
      pendingRequests: this.#rpc.size,
      snapshot: this.#snapshots.progress,
      rttMs: this.#control.rttMs ?? this.#bulk.rttMs,
      lastError: this.#lastError?.message ?? null,
    }
  }

  #address(): TcpPeerStatus['address'] {
    try {
      return this.#context.addresses.find(this.id) ?? null
    } catch {
      return null
    }
  }

  #streamCallbacks(carriesRequests: boolean): StreamCallbacks {
    return {
      onFrame: (_, payload) => {
        this.#stats.recordReceived(payload.length)
        this.#rpc.handleResponse(payload)
      },
      onFailure: (error, wasOpen) => {
        this.#recordError(error)
        if (carriesRequests) this.#rpc.failAll(error, wasOpen)
      },
      onUnreachable: () => this.#context.unreachable(this.id),
    }
  }

  /** Records an error for `status`. Connection failures are routine; other errors also go to `onError`. */
  #recordError(error: TransportError): void {
    this.#lastError = error
    if (error.code === 'ERR_TRANSPORT_CONNECTION' || error.message === this.#lastReported) return
    this.#lastReported = error.message
    this.#context.report(error, this.id)
  }

  #drop(stream: Stream): void {
    this.#stats.dropped++
    stream.reportDrop()
  }

  #encode(message: PeerMessage): Uint8Array | null {
    const { codec, maxMessageBytes } = this.#context.options
    const fix = 'Propose smaller entries, lower `maxSizePerMsg`, or raise `maxMessageBytes` on all nodes'
    try {
      const payload = codec.encode(message)
      if (payload.length <= maxMessageBytes) return payload
      const problem = `Cannot send a ${message.type} of ${payload.length} bytes; the limit is ${maxMessageBytes}`
      this.#context.reportMessageError(problem, fix, this.id)
    } catch (cause) {
      const problem = `Cannot encode a ${message.type}: ${describeCause(cause)}`
      this.#context.reportMessageError(problem, 'Check the message and the `codec` option', this.id, cause)
    }
    return null
  }
}

interface StreamCallbacks {
  onFrame(type: number, payload: Buffer): void
  /** Called when a connection or dial fails. If `wasOpen`, some frames may have been delivered. */
  onFailure(error: TransportError, wasOpen: boolean): void
  /** Called once per failure that broke a connection or dropped frames. */
  onUnreachable(): void
}

type StreamState =
  | { readonly name: 'idle' }
  | { readonly name: 'dialing'; readonly batch: FrameBatch; readonly cancel: () => void }
  | {
      readonly name: 'open'
      readonly connection: Connection
      readonly openedAt: number
      readonly incarnation: number
    }
  | { readonly name: 'backoff'; readonly timer: NodeJS.Timeout }

const idle: StreamState = { name: 'idle' }

/**
 * An outbound connection that dials on demand and reconnects. Frames are queued while it dials, but dropped
 * during backoff, because they would be stale by the next attempt.
 */
class Stream {
  readonly #context: TransportContext
  readonly #peer: NodeId
  readonly #type: StreamType
  readonly #callbacks: StreamCallbacks
  readonly #backoff: Backoff
  #state: StreamState = idle
  /** Whether to keep the connection open even if there is nothing to send. */
  #keepConnected = false
  #usedSinceDial = false
  #reportedUnreachable = false

  constructor(context: TransportContext, peer: NodeId, type: StreamType, callbacks: StreamCallbacks) {
    this.#context = context
    this.#peer = peer
    this.#type = type
    this.#callbacks = callbacks
    this.#backoff = new Backoff(context.options.backoff)
  }

  get isOpen(): boolean {
    return this.#state.name === 'open'
  }

  get isBackingOff(): boolean {
    return this.#state.name === 'backoff'
  }

  get queuedBytes(): number {
    const state = this.#state
    if (state.name === 'open') return state.connection.queuedBytes
    return state.name === 'dialing' ? state.batch.bytes : 0
  }

  /** The incarnation of the connected peer, or `Infinity` while disconnected. */
  get incarnation(): number {
    return this.#state.name === 'open' ? this.#state.incarnation : Infinity
  }

  get rttMs(): number | null {
    return this.#state.name === 'open' ? this.#state.connection.rttMs : null
  }

  keepConnected(): void {
    this.#keepConnected = true
    if (this.#state.name === 'idle') this.#dial()
  }

  release(): void {
    this.#keepConnected = false
  }

  /** Queues a frame. Returns `false` if it was dropped. */
  send(type: FrameType, payload: Uint8Array): boolean {
    if (this.#state.name === 'idle') this.#dial()
    const state = this.#state
    const size = payload.length + headerSize
    if (state.name === 'backoff' || this.queuedBytes + size > this.#context.options.maxQueueBytes) {
      this.reportDrop()
      return false
    }
    if (state.name === 'open') state.connection.send(type, payload)
    else if (state.name === 'dialing') state.batch.add(type, payload)
    this.#usedSinceDial = true
    return true
  }

  /** Reports the peer as unreachable, once per run of dropped frames. */
  reportDrop(): void {
    this.#usedSinceDial = true
    if (this.#reportedUnreachable) return
    this.#reportedUnreachable = true
    this.#callbacks.onUnreachable()
  }

  skipBackoff(): void {
    if (this.#state.name !== 'backoff') return
    clearTimeout(this.#state.timer)
    this.#backoff.reset()
    this.#dial()
  }

  /** Drops the connection and its queued frames, without backing off. */
  reset(error: TransportError): void {
    const hadFrames = this.isOpen || this.queuedBytes > 0
    const wasOpen = this.#disconnect()
    this.#backoff.reset()
    this.#callbacks.onFailure(error, wasOpen)
    if (hadFrames) this.#callbacks.onUnreachable()
    if (this.#keepConnected) this.#dial()
  }

  /** Flushes queued frames and closes the connection. */
  stop(): Promise<void> {
    this.#keepConnected = false
    const closing = this.#state.name === 'open' ? this.#state.connection.finish() : Promise.resolve()
    this.#disconnect()
    return closing
  }

  /** Returns whether a connection was open. */
  #disconnect(): boolean {
    const state = this.#state
    this.#state = idle
    if (state.name === 'open') state.connection.close()
    else if (state.name === 'dialing') state.cancel()
    else if (state.name === 'backoff') clearTimeout(state.timer)
    return state.name === 'open'
  }

  #dial(): void {
    const batch = new FrameBatch()
    const cancel = dial(this.#context, this.#peer, this.#type, (result) => {
      if (result instanceof TransportError) this.#onDialError(result, batch.bytes > 0)
      else this.#onOpen(result, batch)
    })
    this.#state = { name: 'dialing', batch, cancel }
    this.#usedSinceDial = false
  }

  #onOpen({ socket, head, incarnation }: DialResult, batch: FrameBatch): void {
    const { maxMessageBytes, pingIntervalMs, frameTimeoutMs } = this.#context.options
    const connectionOptions = {
      limits: responseLimits(maxMessageBytes),
      keepalive: FrameType.ping,
      pingIntervalMs,
      frameTimeoutMs,
    }
    const callbacks = {
      onFrame: (type: number, payload: Buffer) => this.#callbacks.onFrame(type, payload),
      onDrain: () => {
        this.#reportedUnreachable = false
      },
      onProtocolError: (error: TransportError) => this.#context.report(error, this.#peer),
      onClose: (error: TransportError) => this.#onClose(error),
    }
    const connection = new Connection(socket, connectionOptions, callbacks, batch, head)
    this.#reportedUnreachable = false
    this.#state = { name: 'open', connection, openedAt: performance.now(), incarnation }
  }

  #onClose(error: TransportError): void {
    const state = this.#state
    // Keep backing off if the peer closes connections soon after accepting them.
    if (state.name === 'open' && performance.now() - state.openedAt > this.#context.options.backoff.max)
      this.#backoff.reset()
    this.#reportedUnreachable = true
    this.#backOff()
    this.#callbacks.onFailure(error, true)
    this.#callbacks.onUnreachable()
  }

  #onDialError(error: TransportError, hadFrames: boolean): void {
    this.#backOff()
    // A failed dial is reported only if it lost frames.
    this.#reportedUnreachable = hadFrames
    this.#callbacks.onFailure(error, false)
    if (hadFrames) this.#callbacks.onUnreachable()
  }

  #backOff(): void {
    const timer = setTimeout(() => {
      this.#state = idle
      if (this.#keepConnected || this.#usedSinceDial) this.#dial()
    }, this.#backoff.nextDelay())
    this.#state = { name: 'backoff', timer }
  }
}
