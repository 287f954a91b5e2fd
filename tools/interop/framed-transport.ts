/**
 * A transport for mixed clusters. It sends protobuf-encoded Raft messages over TCP, framed as in `framing.ts`.
 * Unlike `quorate/tcp`, it has no TLS and does not authenticate peers.
 */

import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import type { NodeId, Transport, TransportHandler, TransportMessage } from 'quorate'
import { type Dialect, MessageCodec } from 'quorate/codec'
import { encodeFrame, type Frame, frameKinds, FrameReader } from './framing.ts'

/** The `host:port` of each node. Shared by all transports and updated when a node starts. */
export type AddressBook = Map<NodeId, string>

/** Observes every message that is sent or received. */
export type Tap = (message: TransportMessage) => void

export class FramedTransport implements Transport {
  readonly #addresses: AddressBook
  readonly #codec: MessageCodec
  readonly #tap: Tap
  readonly #server: Server
  readonly #inbound = new Set<Socket>()
  readonly #links = new Map<NodeId, Link>()
  #self: NodeId = 0
  #handler: TransportHandler | null = null

  constructor(addresses: AddressBook, dialect: Dialect, tap: Tap = () => {}) {
    this.#addresses = addresses
    this.#codec = new MessageCodec({ dialect })
    this.#tap = tap
    this.#server = createServer({ noDelay: true }, (socket) => this.#accept(socket))
  }

  start(self: NodeId, handler: TransportHandler): Promise<void> {
    this.#self = self
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject)
      this.#server.listen(0, '127.0.0.1', () => {
        const { port } = this.#server.address() as AddressInfo
        this.#addresses.set(self, `127.0.0.1:${port}`)
        this.#handler = handler
        resolve()
      })
    })
  }

  send(messages: readonly TransportMessage[]): void {
    if (this.#handler === null) return
    for (const message of messages) {
      this.#tap(message)
      const frame = encodeFrame(frameKinds.message, this.#codec.encode(message))
      this.#linkTo(message.to).send(frame, message.type === 'MsgSnap')
    }
  }

  request(to: NodeId, payload: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    return this.#linkTo(to).request(payload, signal)
  }

  setPeer(id: NodeId, address: string): void {
    this.#addresses.set(id, address)
  }

  stop(): Promise<void> {
    this.#handler = null
    for (const link of this.#links.values()) link.close()
    for (const socket of this.#inbound) socket.destroy()
    return new Promise((resolve) => {
      if (!this.#server.listening) resolve()
      else this.#server.close(() => resolve())
    })
  }

  #linkTo(to: NodeId): Link {
    let link = this.#links.get(to)
    if (link === undefined) {
      link = new Link(this.#self, () => this.#addresses.get(to), {
        unreachable: () => this.#handler?.unreachable(to),
        snapshotSent: (isSent) => this.#handler?.snapshotSent(to, isSent ? 'finish' : 'failure'),
      })
      this.#links.set(to, link)
    }
    return link
  }

  /** Serves an inbound connection: a hello frame, then messages and requests. */
  #accept(socket: Socket): void {
    const reader = new FrameReader()
    const from: { id: NodeId | null } = { id: null }
    this.#inbound.add(socket)
    socket.on('close', () => this.#inbound.delete(socket))
    socket.on('error', () => socket.destroy())
    socket.on('data', (chunk) => {
      try {
        for (const frame of reader.push(chunk)) this.#onFrame(frame, from, socket)
      } catch {
        // The stream cannot be resynchronized after malformed input.
        socket.destroy()
      }
    })
  }

  #onFrame({ kind, body }: Frame, from: { id: NodeId | null }, socket: Socket): void {
    if (from.id === null) {
      if (kind !== frameKinds.hello || body.length !== 8) throw new RangeError('Expected a hello frame')
      from.id = Number(new DataView(body.buffer).getBigUint64(0))
    } else if (kind === frameKinds.message) this.#receive(this.#codec.decode(body))
    else if (kind === frameKinds.request) void this.#handleRequest(from.id, body, socket)
    else throw new RangeError(`Unexpected frame kind ${kind}`)
  }

  #receive(message: TransportMessage): void {
    // The sender may have a stale address for a node that used this port earlier.
    if (message.to !== this.#self) return
    this.#tap(message)
    this.#handler?.receive(message)
  }

  async #handleRequest(from: NodeId, body: Uint8Array, socket: Socket): Promise<void> {
    const requestId = body.subarray(0, 4)
    let frame: Uint8Array
    try {
      const response = await this.#handler?.handleRequest?.(from, body.subarray(4))
      if (response === undefined) throw new RangeError('No request handler')
      frame = encodeFrame(frameKinds.response, requestId, response)
    } catch {
      frame = encodeFrame(frameKinds.requestFailed, requestId)
    }
    if (!socket.destroyed) socket.write(frame)
  }
}

/** Frames are dropped while more than this many bytes are queued for a peer. Raft tolerates the loss. */
const maxQueuedBytes = 16 * 2 ** 20

class RequestFailedError extends Error {
  override readonly name = 'RequestFailedError'
  /** False if the request was never sent and is therefore safe to retry. */
  readonly mayHaveArrived: boolean

  constructor(message: string, mayHaveArrived: boolean) {
    super(message)
    this.mayHaveArrived = mayHaveArrived
  }
}

/** Delivery reports. Never called synchronously from {@link Link.send}. */
interface LinkEvents {
  unreachable(): void
  snapshotSent(isSent: boolean): void
}

interface PendingRequest {
  readonly resolve: (response: Uint8Array) => void
  readonly reject: (reason: RequestFailedError) => void
}

type WriteCallback = (isWritten: boolean) => void

/** An outbound connection to one peer. Connects and reconnects on demand. */
class Link {
  readonly #self: NodeId
  readonly #address: () => string | undefined
  readonly #events: LinkEvents
  readonly #pending = new Map<number, PendingRequest>()
  #socket: Socket | null = null
  #queue: { readonly frame: Uint8Array; readonly callback: WriteCallback }[] = []
  #queuedBytes = 0
  #isConnected = false
  #isClosed = false
  #lastRequestId = 0

  constructor(self: NodeId, address: () => string | undefined, events: LinkEvents) {
    this.#self = self
    this.#address = address
    this.#events = events
  }

  send(frame: Uint8Array, isSnapshot: boolean): void {
    this.#write(frame, (isWritten) => {
      if (isSnapshot) this.#events.snapshotSent(isWritten)
    })
  }

  request(payload: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    if (signal?.aborted === true)
      return Promise.reject(new RequestFailedError('Request failed: aborted', false))
    const requestId = ++this.#lastRequestId % 2 ** 32
    const abort = (): void => this.#fail(requestId, 'aborted', true)
    signal?.addEventListener('abort', abort)
    return new Promise<Uint8Array>((resolve, reject) => {
      const header = new Uint8Array(4)
      new DataView(header.buffer).setUint32(0, requestId)
      this.#pending.set(requestId, { resolve, reject })
      this.#write(encodeFrame(frameKinds.request, header, payload), (isWritten) => {
        if (!isWritten) this.#fail(requestId, 'not sent', false)
      })
    }).finally(() => signal?.removeEventListener('abort', abort))
  }

  close(): void {
    this.#isClosed = true
    if (this.#socket === null) this.#onDisconnect()
    else this.#socket.destroy()
  }

  #write(frame: Uint8Array, callback: WriteCallback): void {
    const isFull = this.#queuedBytes + (this.#socket?.writableLength ?? 0) > maxQueuedBytes
    if (this.#isClosed || isFull) {
      setImmediate(() => {
        this.#events.unreachable()
        callback(false)
      })
    } else if (this.#isConnected) {
      this.#socket?.write(frame, (error) => callback(error === undefined || error === null))
    } else {
      this.#queue.push({ frame, callback })
      this.#queuedBytes += frame.length
      if (this.#socket === null) this.#connect()
    }
  }

  #connect(): void {
    const address = this.#address() ?? ''
    const [host = '', port = '0'] = address.split(':')
    if (address === '') {
      setImmediate(() => this.#onDisconnect())
      return
    }
    const socket = connect({ host, port: Number(port), noDelay: true })
    const reader = new FrameReader()
    this.#socket = socket
    socket.on('connect', () => this.#onConnect(socket))
    socket.on('data', (chunk) => {
      try {
        for (const frame of reader.push(chunk)) this.#onFrame(frame)
      } catch {
        socket.destroy()
      }
    })
    socket.on('error', () => socket.destroy())
    socket.on('close', () => {
      this.#socket = null
      this.#isConnected = false
      this.#onDisconnect()
    })
  }

  #onConnect(socket: Socket): void {
    const hello = new Uint8Array(8)
    new DataView(hello.buffer).setBigUint64(0, BigInt(this.#self))
    socket.write(encodeFrame(frameKinds.hello, hello))
    this.#isConnected = true
    const queue = this.#queue
    this.#queue = []
    this.#queuedBytes = 0
    for (const { frame, callback } of queue) this.#write(frame, callback)
  }

  /** Drops the queued frames and fails all pending requests. */
  #onDisconnect(): void {
    const queue = this.#queue
    this.#queue = []
    this.#queuedBytes = 0
    this.#events.unreachable()
    for (const { callback } of queue) callback(false)
    for (const requestId of this.#pending.keys()) this.#fail(requestId, 'connection closed', true)
  }

  #onFrame({ kind, body }: Frame): void {
    const requestId = new DataView(body.buffer).getUint32(0)
    if (kind === frameKinds.requestFailed) this.#fail(requestId, 'the peer could not handle it', true)
    if (kind !== frameKinds.response) return
    this.#pending.get(requestId)?.resolve(body.subarray(4))
    this.#pending.delete(requestId)
  }

  #fail(requestId: number, reason: string, mayHaveArrived: boolean): void {
    this.#pending.get(requestId)?.reject(new RequestFailedError(`Request failed: ${reason}`, mayHaveArrived))
    this.#pending.delete(requestId)
  }
}
