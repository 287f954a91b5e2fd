/** A connection to one peer: it is made when there is something to send, and again when it broke. */

import { connect, type Socket } from 'node:net'
import type { NodeId } from 'quorate'
import { encodeFrame, type Frame, frameKinds, FrameReader } from './framing.ts'

/** Bytes that wait to be written when more is queued, at most: what is beyond is lost, which Raft lives with. */
const mostWaiting = 16 * 2 ** 20

/** A question that was not answered. */
class NoAnswer extends Error {
  override readonly name = 'NoAnswer'
  /** False if it certainly never left: then it may be asked again without a thought. */
  readonly mayHaveArrived: boolean

  constructor(message: string, mayHaveArrived: boolean) {
    super(message)
    this.mayHaveArrived = mayHaveArrived
  }
}

/** Who wants to know what became of what was sent. Never called from within {@link Link.send}. */
export interface LinkEvents {
  lost(): void
  snapshotSent(isSent: boolean): void
}

interface Asked {
  readonly resolve: (answer: Uint8Array) => void
  readonly reject: (why: NoAnswer) => void
}

/** What is done when a frame is written, or cannot be. */
type Written = (isWritten: boolean) => void

export class Link {
  readonly #self: NodeId
  readonly #address: () => string | undefined
  readonly #events: LinkEvents
  readonly #asked = new Map<number, Asked>()
  #socket: Socket | null = null
  #waiting: { readonly frame: Uint8Array; readonly written: Written }[] = []
  #waitingBytes = 0
  #isConnected = false
  #isClosed = false
  #count = 0

  constructor(self: NodeId, address: () => string | undefined, events: LinkEvents) {
    this.#self = self
    this.#address = address
    this.#events = events
  }

  /** Queues a frame; `events` hear what became of it if it is lost, or a snapshot. */
  send(frame: Uint8Array, isSnapshot: boolean): void {
    this.#write(frame, (isWritten) => {
      if (isSnapshot) this.#events.snapshotSent(isWritten)
    })
  }

  ask(question: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const number = ++this.#count % 2 ** 32
      const head = new Uint8Array(4)
      new DataView(head.buffer).setUint32(0, number)
      this.#asked.set(number, { resolve, reject })
      signal?.addEventListener('abort', () => this.#fail(number, 'it was given up', true), { once: true })
      this.#write(encodeFrame(frameKinds.question, head, question), (isWritten) => {
        if (!isWritten) this.#fail(number, 'it was not sent', false)
      })
    })
  }

  close(): void {
    this.#isClosed = true
    if (this.#socket === null) this.#broken()
    else this.#socket.destroy()
  }

  #write(frame: Uint8Array, written: Written): void {
    const isFull = this.#waitingBytes + (this.#socket?.writableLength ?? 0) > mostWaiting
    if (this.#isClosed || isFull) {
      setImmediate(() => {
        this.#events.lost()
        written(false)
      })
    } else if (this.#isConnected) {
      this.#socket?.write(frame, (error) => written(error === undefined || error === null))
    } else {
      this.#waiting.push({ frame, written })
      this.#waitingBytes += frame.length
      if (this.#socket === null) this.#connect()
    }
  }

  #connect(): void {
    const address = this.#address() ?? ''
    const [host = '', port = '0'] = address.split(':')
    if (address === '') {
      setImmediate(() => this.#broken())
      return
    }
    const socket = connect({ host, port: Number(port), noDelay: true })
    const reader = new FrameReader()
    this.#socket = socket
    socket.on('connect', () => this.#connected(socket))
    socket.on('data', (chunk) => {
      try {
        for (const frame of reader.push(chunk)) this.#take(frame)
      } catch {
        socket.destroy()
      }
    })
    socket.on('error', () => socket.destroy())
    socket.on('close', () => {
      this.#socket = null
      this.#isConnected = false
      this.#broken()
    })
  }

  #connected(socket: Socket): void {
    const hello = new Uint8Array(8)
    new DataView(hello.buffer).setBigUint64(0, BigInt(this.#self))
    socket.write(encodeFrame(frameKinds.hello, hello))
    this.#isConnected = true
    const waiting = this.#waiting
    this.#waiting = []
    this.#waitingBytes = 0
    for (const { frame, written } of waiting) this.#write(frame, written)
  }

  /** Everything that waits is lost, and so may be what was written last. */
  #broken(): void {
    const waiting = this.#waiting
    this.#waiting = []
    this.#waitingBytes = 0
    this.#events.lost()
    for (const { written } of waiting) written(false)
    for (const number of this.#asked.keys()) this.#fail(number, 'the connection broke', true)
  }

  #take({ kind, body }: Frame): void {
    const number = new DataView(body.buffer).getUint32(0)
    if (kind === frameKinds.noAnswer) this.#fail(number, 'there is no answer', true)
    if (kind !== frameKinds.answer) return
    this.#asked.get(number)?.resolve(body.subarray(4))
    this.#asked.delete(number)
  }

  #fail(number: number, why: string, mayHaveArrived: boolean): void {
    this.#asked.get(number)?.reject(new NoAnswer(`No answer to a question: ${why}`, mayHaveArrived))
    this.#asked.delete(number)
  }
}
