/**
 * A transport for a mixed cluster: quorate's messages in the protobuf of the others, over the framed socket. It knows neither TLS
 * nor whether who connects is who it says: `quorate/tcp` does, among quorate nodes.
 */

import { createServer, type AddressInfo, type Server, type Socket } from 'node:net'
import type { NodeId, PeerMessage, Transport, TransportHandler } from 'quorate'
import { MessageCodec, type Dialect } from 'quorate/codec'
import { encodeFrame, type Frame, frameKinds, FrameReader } from './framing.ts'
import { Link } from './link.ts'

/** Where nodes are, `host:port` each: shared, and changed when one starts at another port. */
export type AddressBook = Map<NodeId, string>

/** Is shown every message that leaves or arrives. */
export type Tap = (message: PeerMessage) => void

export class FramedTransport implements Transport {
  readonly #book: AddressBook
  readonly #codec: MessageCodec
  readonly #tap: Tap
  readonly #server: Server
  readonly #visitors = new Set<Socket>()
  readonly #links = new Map<NodeId, Link>()
  #self: NodeId = 0
  #handler: TransportHandler | null = null

  constructor(book: AddressBook, dialect: Dialect, tap: Tap = () => {}) {
    this.#book = book
    this.#codec = new MessageCodec({ dialect })
    this.#tap = tap
    this.#server = createServer({ noDelay: true }, (socket) => this.#welcome(socket))
  }

  start(self: NodeId, handler: TransportHandler): Promise<void> {
    this.#self = self
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject)
      this.#server.listen(0, '127.0.0.1', () => {
        const { port } = this.#server.address() as AddressInfo
        this.#book.set(self, `127.0.0.1:${port}`)
        this.#handler = handler
        resolve()
      })
    })
  }

  send(messages: readonly PeerMessage[]): void {
    if (this.#handler === null) return
    for (const message of messages) {
      this.#tap(message)
      const frame = encodeFrame(frameKinds.message, this.#codec.encode(message))
      this.#linkTo(message.to).send(frame, message.type === 'MsgSnap')
    }
  }

  request(to: NodeId, question: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    return this.#linkTo(to).ask(question, signal)
  }

  setPeer(id: NodeId, address: string): void {
    this.#book.set(id, address)
  }

  stop(): Promise<void> {
    this.#handler = null
    for (const link of this.#links.values()) link.close()
    for (const socket of this.#visitors) socket.destroy()
    return new Promise((resolve) => {
      if (!this.#server.listening) resolve()
      else this.#server.close(() => resolve())
    })
  }

  #linkTo(to: NodeId): Link {
    let link = this.#links.get(to)
    if (link === undefined) {
      link = new Link(this.#self, () => this.#book.get(to), {
        lost: () => this.#handler?.unreachable(to),
        snapshotSent: (isSent) => this.#handler?.snapshotSent(to, isSent ? 'finish' : 'failure'),
      })
      this.#links.set(to, link)
    }
    return link
  }

  /** Whoever connects says who it is, then sends messages and asks questions. */
  #welcome(socket: Socket): void {
    const reader = new FrameReader()
    const from: { id: NodeId | null } = { id: null }
    this.#visitors.add(socket)
    socket.on('close', () => this.#visitors.delete(socket))
    socket.on('error', () => socket.destroy())
    socket.on('data', (chunk) => {
      try {
        for (const frame of reader.push(chunk)) this.#take(frame, from, socket)
      } catch {
        // What cannot be read is no message, and nothing that follows can be told apart any more.
        socket.destroy()
      }
    })
  }

  #take({ kind, body }: Frame, from: { id: NodeId | null }, socket: Socket): void {
    if (from.id === null) {
      if (kind !== frameKinds.hello || body.length !== 8) throw new RangeError('no hello')
      from.id = Number(new DataView(body.buffer).getBigUint64(0))
    } else if (kind === frameKinds.message) this.#receive(this.#codec.decode(body))
    else if (kind === frameKinds.question) void this.#answer(from.id, body, socket)
    else throw new RangeError(`a frame of kind ${kind}`)
  }

  #receive(message: PeerMessage): void {
    // The port may have been somebody else's before.
    if (message.to !== this.#self) return
    this.#tap(message)
    this.#handler?.receive(message)
  }

  async #answer(from: NodeId, body: Uint8Array, socket: Socket): Promise<void> {
    const number = body.subarray(0, 4)
    let frame: Uint8Array
    try {
      const answer = await this.#handler?.handleRequest?.(from, body.subarray(4))
      if (answer === undefined) throw new RangeError('nobody answers')
      frame = encodeFrame(frameKinds.answer, number, answer)
    } catch {
      frame = encodeFrame(frameKinds.noAnswer, number)
    }
    if (!socket.destroyed) socket.write(frame)
  }
}
