/**
 * Both ends of a `client` connection (docs/reference/transport.md). Each `data` frame carries one message of a client or of its
 * member, as UTF-8.
 */

import type { Socket } from 'node:net'
import type { PeerAddress } from './address.ts'
import type { Channel, Listener, Serve } from './client-handler.ts'
import { Connection } from './connection.ts'
import type { TransportContext } from './context.ts'
import { dial, type DialResult } from './dial.ts'
import { connectionError, TransportError } from './errors.ts'
import { FrameBatch, FrameType } from './framing.ts'
import type { MemberProcess } from './sources.ts'

export const maxClientConnections = 1024

/** The limits for incomplete requests and unread responses: of one client, and of all together. */
const maxClientBytes = 64 * 2 ** 20
const maxTotalBytes = 256 * 2 ** 20

/** A client notices a silent member after two seconds, which leaves it time to renew its leases on another. */
const pingIntervalMs = 500

/**
 * Node.js reads up to 2 MiB from a socket at a time, and handling that many small frames would delay the heartbeats. The
 * limit is not a number of `data` events, because under TLS each record is an event, and may have a single request.
 */
const maxBytesPerTurn = 64 * 1024

/** The connections of the clients of one member. */
export class ClientConnections {
  readonly #context: TransportContext
  /** The bytes that each connection held when it was last counted. */
  readonly #bytes = new Map<Connection, number>()
  #totalBytes = 0

  constructor(context: TransportContext) {
    this.#context = context
  }

  get size(): number {
    return this.#bytes.size
  }

  add(socket: Socket, head: Buffer, caller: string, names: readonly string[], serve: Serve): void {
    const context = this.#context
    const { frameTimeoutMs } = context.options
    const limits = { [FrameType.data]: maxClientBytes, [FrameType.ping]: 4, [FrameType.pong]: 4 }
    const forget = (): void => {
      this.#totalBytes -= this.#bytes.get(connection) ?? 0
      this.#bytes.delete(connection)
    }
    const connection: Connection = new Connection(
      socket,
      // The member sends its status instead of keepalives.
      { limits, keepalive: null, pingIntervalMs, frameTimeoutMs },
      {
        onFrame: (_, payload) => listener.onMessage(payload.toString()),
        onProtocolError: ({ problem }) =>
          context.report(
            connectionError(`Closed the connection of the client ${caller}: ${problem}`, ''),
            null,
          ),
        onClose(error) {
          forget()
          listener.onClose(error)
        },
      },
      undefined,
      head,
    )
    this.#bytes.set(connection, 0)
    let bytesSincePause = 0
    socket.on('data', ({ length }: Buffer) => {
      this.#limit(connection)
      bytesSincePause += length
      if (bytesSincePause < maxBytesPerTurn) return
      bytesSincePause = 0
      socket.pause()
      setImmediate(() => socket.resume())
    })
    const channel: Channel = {
      get queuedBytes() {
        return connection.queuedBytes
      },
      send: (message) => {
        connection.send(FrameType.data, [Buffer.from(message)])
        this.#limit(connection)
      },
      close() {
        forget()
        connection.close()
      },
    }
    const listener = serve(channel, caller, names)
  }

  /** Closes the connections that hold the most, so that the clients that keep up are still served. */
  #limit(changed: Connection): void {
    const close = (connection: Connection): void =>
      connection.abort(
        connectionError(`it has ${this.#bytes.get(connection)} bytes of buffered messages`, ''),
      )
    const changedBytes = this.#count(changed)
    if (changedBytes > maxClientBytes) close(changed)
    if (this.#totalBytes <= maxTotalBytes) return
    const sizes = Array.from(this.#bytes.keys(), (connection) => ({
      connection,
      bytes: this.#count(connection),
    }))
    for (const { connection } of sizes.sort((a, b) => b.bytes - a.bytes))
      if (this.#totalBytes > maxTotalBytes) close(connection)
  }

  #count(connection: Connection): number {
    const previous = this.#bytes.get(connection)
    if (previous === undefined) return 0
    const bytes = connection.queuedBytes + connection.partialBytes
    this.#bytes.set(connection, bytes)
    this.#totalBytes += bytes - previous
    return bytes
  }
}

/** Connects to a member. Messages are queued until the handshake has completed. */
export function dialMember(
  context: TransportContext,
  address: PeerAddress,
  listener: Listener,
  expected?: MemberProcess,
): Channel {
  const queued = new FrameBatch()
  let connection: Connection | null = null
  const onDialed = (result: DialResult | TransportError): void => {
    if (result instanceof TransportError) return listener.onClose(result)
    const limits = { [FrameType.data]: maxClientBytes, [FrameType.pong]: 4 }
    const { frameTimeoutMs } = context.options
    connection = new Connection(
      result.socket,
      // A ping would cost the member a write.
      { limits, keepalive: FrameType.pong, pingIntervalMs, frameTimeoutMs },
      {
        onFrame: (_, payload) => listener.onMessage(payload.toString()),
        onProtocolError() {},
        onClose: (error) => listener.onClose(error),
      },
      queued,
      result.head,
    )
  }
  const cancel = dial(context, address, 'client', onDialed, expected)
  return {
    get queuedBytes() {
      return connection?.queuedBytes ?? queued.bytes
    },
    send(message) {
      if (connection === null) queued.add(FrameType.data, [Buffer.from(message)])
      else connection.send(FrameType.data, [Buffer.from(message)])
    },
    close() {
      connection?.close()
      cancel()
    },
  }
}
