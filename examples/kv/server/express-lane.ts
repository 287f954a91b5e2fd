/**
 * A short way for what comes most often: a whole request for a key in one piece, as plain as it can be. `node:http` costs more than the
 * rest of a put. Whatever is not quite so, such as half a request, a large body, two requests at once, `Transfer-Encoding` or `Expect`, is
 * handed to `node:http` together with its connection, and stays there: it knows all of HTTP, and its limits and deadlines hold.
 */

import type { Socket } from 'node:net'
import { type Answer, writeAnswer } from './answer.ts'
import { ExpressReader } from './express-reader.ts'
import type { Request } from './request.ts'

/** Milliseconds between two looks at the connections, and after how many on which nothing has moved one is ended. */
const watchMs = 10_000
const patience = 3

/** What the lane needs of the server around it. */
export interface Lane {
  readonly answer: (request: Request) => Promise<Answer>
  /** Takes a connection over, from the bytes on that it was given back. */
  readonly toHttp: (socket: Socket) => void
}

/** The connections in this lane. */
export class ExpressLane {
  readonly #lane: Lane
  readonly #connections = new Set<ExpressConnection>()
  readonly #timer: NodeJS.Timeout
  #isStopping = false

  constructor(lane: Lane) {
    this.#lane = lane
    // One timer for all: each of its own would be set anew with each request.
    this.#timer = setInterval(() => {
      for (const connection of this.#connections) connection.watch()
    }, watchMs).unref()
  }

  take(socket: Socket): void {
    const connection = new ExpressConnection(socket, this.#lane, () => this.#isStopping)
    this.#connections.add(connection)
    connection.onLeave = () => this.#connections.delete(connection)
  }

  /** Each ends with its next answer. */
  beginStop(): void {
    this.#isStopping = true
  }

  /** Ends those that wait for no answer. */
  endIdle(): void {
    for (const connection of this.#connections) connection.endIfIdle()
  }

  /** Ends what is left. */
  destroyAll(): void {
    clearInterval(this.#timer)
    for (const connection of this.#connections) connection.destroy()
  }
}

class ExpressConnection {
  readonly #socket: Socket
  readonly #lane: Lane
  readonly #isStopping: () => boolean
  readonly #reader = new ExpressReader()
  #isAnswering = false
  #moved = 0
  #silence = 0
  onLeave: () => void = () => {}

  constructor(socket: Socket, lane: Lane, isStopping: () => boolean) {
    this.#socket = socket
    this.#lane = lane
    this.#isStopping = isStopping
    socket.setNoDelay(true)
    socket.on('data', this.#onData)
    socket.on('error', this.#onError)
    socket.on('end', this.#onEnd)
    socket.on('close', this.#onClose)
  }

  endIfIdle(): void {
    if (!this.#isAnswering) this.#socket.end()
  }

  destroy(): void {
    this.#socket.destroy()
  }

  /** Ends it if the client has neither asked nor read for long. Called now and then. */
  watch(): void {
    const { bytesRead, bytesWritten, writableLength, writableNeedDrain } = this.#socket
    // Of what was written only what has left counts.
    const moved = bytesRead + bytesWritten - writableLength
    this.#silence = moved === this.#moved ? this.#silence + 1 : 0
    this.#moved = moved
    if (this.#silence >= patience && (!this.#isAnswering || writableNeedDrain)) this.destroy()
  }

  readonly #onData = (chunk: Buffer): void => {
    // The last answer is given: what comes behind it is not done, or nobody would hear of it.
    if (this.#socket.writableEnded) return
    if (this.#isAnswering) {
      // Whoever asks before the answer is there waits for its turn.
      this.#socket.pause()
      this.#socket.unshift(chunk)
      return
    }
    const request = this.#reader.read(chunk)
    if (request === null) {
      this.#handOver(chunk)
      return
    }
    this.#isAnswering = true
    void this.#serve(request)
  }

  readonly #onError = (): void => {}

  /** The client asks nothing more. */
  readonly #onEnd = (): void => {
    this.endIfIdle()
  }

  readonly #onClose = (): void => {
    this.onLeave()
  }

  async #serve(request: Request): Promise<void> {
    const answer = await this.#lane.answer(request)
    const socket = this.#socket
    if (socket.destroyed) return
    const isLast = this.#isStopping() || socket.readableEnded || answer.headers['connection'] === 'close'
    writeAnswer(socket, answer, isLast)
    // Whoever does not read answers gets no more of them.
    if (!isLast && socket.writableNeedDrain) socket.once('drain', () => this.#goOn(this.#isStopping()))
    else this.#goOn(isLast)
  }

  #goOn(isLast: boolean): void {
    const socket = this.#socket
    this.#isAnswering = false
    if (isLast || socket.readableEnded) socket.end()
    if (socket.isPaused()) socket.resume()
  }

  #handOver(chunk: Buffer): void {
    const socket = this.#socket
    socket.pause()
    socket.off('data', this.#onData)
    socket.off('error', this.#onError)
    socket.off('end', this.#onEnd)
    socket.off('close', this.#onClose)
    this.onLeave()
    this.#lane.toHttp(socket)
    socket.unshift(chunk)
    socket.resume()
  }
}
