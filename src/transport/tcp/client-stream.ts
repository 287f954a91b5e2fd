/**
 * Both ends of a `client` connection (docs/reference/transport.md). Each `data` frame carries one message of
 * a client or of its member, as UTF-8.
 */

import type { Socket } from 'node:net'
import type { PeerAddress } from './address.ts'
import type { Channel, Listener, Serve } from './client-handler.ts'
import { Connection } from './connection.ts'
import type { TransportContext } from './context.ts'
import { dial, type DialResult } from './dial.ts'
import { connectionError, TransportError } from './errors.ts'
import { FrameBatch, FrameType } from './framing.ts'
import { HeldResults } from './held-results.ts'
import type { MemberProcess } from './member-process.ts'

export const maxClientConnections = 1024

/** The limit for the incomplete request and the socket's queue of one client. */
const maxClientBytes = 64 * 2 ** 20
/** The limit for those of all clients, together with their held results and their watchers. */
const maxTotalBytes = 256 * 2 ** 20
/**
 * If held results could reach the limit, the next message would close a connection, and lose all of its
 * results.
 */
const maxTotalBytesToHold = 192 * 2 ** 20

/**
 * A client notices a silent member after two seconds, which leaves it time to renew its leases on another.
 */
const pingIntervalMs = 500

/**
 * Node.js reads up to 2 MiB from a socket at a time, and handling that many small frames would delay the
 * heartbeats. The limit is not a number of `data` events, because under TLS each record is an event, and may
 * have a single request.
 */
const maxBytesPerTurn = 64 * 1024

interface Usage {
  /** The latest result of `measure`. */
  bytes: number
  readonly measure: () => number
}

/** The connections of the clients of one member. */
export class ClientConnections {
  readonly #context: TransportContext
  readonly #usage = new Map<Connection, Usage>()
  #totalBytes = 0

  constructor(context: TransportContext) {
    this.#context = context
  }

  get size(): number {
    return this.#usage.size
  }

  add(socket: Socket, head: Buffer, caller: string, names: readonly string[], serve: Serve): void {
    const context = this.#context
    const { frameTimeoutMs } = context.options
    const limits = {
      [FrameType.data]: maxClientBytes,
      [FrameType.ping]: 4,
      [FrameType.pong]: 4,
      [FrameType.receipt]: 4,
    }

    const forget = (): void => {
      this.#totalBytes -= this.#usage.get(connection)?.bytes ?? 0
      this.#usage.delete(connection)
    }

    const connection: Connection = new Connection(
      socket,
      // The member sends its status instead of keepalives.
      { limits, keepalive: null, pingIntervalMs, frameTimeoutMs },
      {
        onFrame(type, payload) {
          if (type === FrameType.data) return listener.onMessage(payload.toString())
          held.acknowledge(payload)
          flush()
        },
        onDrain: () => flush(),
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

    const held = new HeldResults(connection)
    const flush = (): void => {
      held.flush()
      this.#limit(connection)
    }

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
        return connection.queuedBytes + held.bytes
      },
      send: (message) => {
        connection.send(FrameType.data, [Buffer.from(message)])
        flush()
      },
      offer: (message) => {
        const isAccepted = held.add(Buffer.from(message), maxTotalBytesToHold - this.#totalBytes)
        flush()
        return isAccepted
      },
      close() {
        forget()
        connection.close()
      },
    }

    const listener = serve(channel, caller, names)
    const measure = (): number => channel.queuedBytes + connection.partialBytes + (listener.watcherBytes ?? 0)
    this.#usage.set(connection, { bytes: 0, measure })
  }

  /** Closes the connections that hold the most, so that the clients that keep up are still served. */
  #limit(changed: Connection): void {
    const close = (connection: Connection): void =>
      connection.abort(
        connectionError(
          `it has ${this.#usage.get(connection)?.bytes} bytes of buffered messages and watchers`,
          '',
        ),
      )
    this.#count(changed)
    if (changed.queuedBytes + changed.partialBytes > maxClientBytes) close(changed)
    if (this.#totalBytes <= maxTotalBytes) return
    const sizes = Array.from(this.#usage.keys(), (connection) => ({
      connection,
      bytes: this.#count(connection),
    }))
    for (const { connection } of sizes.sort((a, b) => b.bytes - a.bytes))
      if (this.#totalBytes > maxTotalBytes) close(connection)
  }

  #count(connection: Connection): number {
    const usage = this.#usage.get(connection)
    if (usage === undefined) return 0
    const bytes = usage.measure()
    this.#totalBytes += bytes - usage.bytes
    usage.bytes = bytes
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
    const limits = { [FrameType.data]: maxClientBytes, [FrameType.pong]: 4, [FrameType.receipt]: 4 }
    const { frameTimeoutMs } = context.options
    connection = new Connection(
      result.socket,
      // A ping would cost the member a write.
      { limits, keepalive: FrameType.pong, pingIntervalMs, frameTimeoutMs },
      {
        onFrame(type, payload) {
          if (type === FrameType.data) listener.onMessage(payload.toString())
          else connection?.send(FrameType.receipt, [payload])
        },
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
