/**
 * Both ends of a `client` connection. Each `data` frame carries one message of a client or of its member
 * (client/protocol.ts).
 *
 * If a client reads slowly, the member holds back ordinary results (held-results.ts), so that they do not
 * delay the responses to session requests and high-priority commands, such as lease renewals. The client
 * echoes the member's `receipt` frames, which tells the member how many bytes of results have arrived.
 */

import { isUtf8 } from 'node:buffer'
import type { Socket } from 'node:net'
import type { Encoded } from '../../common/encoding/encoded.ts'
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

/** The payload size of a ping, a pong and a receipt. */
const u32Bytes = 4

/** The limit for the incomplete request and the socket's queue of one client. */
const maxClientBytes = 64 * 2 ** 20
/** The limit for the incomplete requests, socket queues, held results and watchers of all clients. */
const maxTotalBytes = 256 * 2 ** 20
/**
 * No more results are held above this total. If held results could reach `maxTotalBytes`, the next message
 * would close a connection, and all results held for that connection would be lost.
 */
const maxTotalBytesToHold = 192 * 2 ** 20

/**
 * A connection is closed after four intervals without incoming data. A client thus notices a silent member
 * after two seconds, and still has time to renew its leases on another member.
 */
const pingIntervalMs = 500

/**
 * After this many bytes, a client's socket is paused until the next turn of the event loop. Node.js reads up
 * to 2 MiB from a socket at a time, and handling 2 MiB of small frames would delay the heartbeats. The limit
 * counts bytes instead of `data` events, because under TLS each record is an event, and a record may contain
 * only one request.
 */
const maxBytesPerTurn = 64 * 1024
/**
 * A large request takes far less time per byte, so only `share` of its size counts toward `maxBytesPerTurn`.
 * Otherwise each large write would take a turn of its own, and could not share a batch with the next.
 */
const largeRequest = { minBytes: 8 * 1024, share: 1 / 8 }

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

  /** The bytes by which the held results of all clients may still grow. */
  get roomForResults(): number {
    return maxTotalBytesToHold - this.#totalBytes
  }

  add(socket: Socket, head: Buffer, caller: string, serve: Serve): void {
    const channel = new ClientChannel(this.#context, this, { socket, head, caller }, serve)
    this.#usage.set(channel.connection, { bytes: 0, measure: () => channel.usedBytes })
  }

  delete(connection: Connection): void {
    this.#totalBytes -= this.#usage.get(connection)?.bytes ?? 0
    this.#usage.delete(connection)
  }

  /**
   * Measures a connection again, and enforces the memory limits. Above the total limit, the connections that
   * hold the most bytes are closed, so that the clients that keep up are still served.
   */
  enforceLimits(changed: Connection): void {
    const close = (connection: Connection): void =>
      connection.abort(
        connectionError(
          `it has ${this.#usage.get(connection)?.bytes} bytes of buffered messages and watchers`,
          '',
        ),
      )
    this.#remeasure(changed)
    if (changed.queuedBytes + changed.partialBytes > maxClientBytes) close(changed)
    if (this.#totalBytes <= maxTotalBytes) return
    const sizes = Array.from(this.#usage.keys(), (connection) => ({
      connection,
      bytes: this.#remeasure(connection),
    }))
    for (const { connection } of sizes.sort((a, b) => b.bytes - a.bytes))
      if (this.#totalBytes > maxTotalBytes) close(connection)
  }

  #remeasure(connection: Connection): number {
    const usage = this.#usage.get(connection)
    if (usage === undefined) return 0
    const bytes = usage.measure()
    this.#totalBytes += bytes - usage.bytes
    usage.bytes = bytes
    return bytes
  }
}

interface AcceptedClient extends Pick<DialResult, 'socket' | 'head'> {
  readonly caller: string
}

/** The member's end of one client's connection. */
class ClientChannel implements Channel {
  readonly connection: Connection
  readonly #clients: ClientConnections
  readonly #held: HeldResults
  readonly #listener: Listener
  #bytesSincePause = 0

  constructor(
    context: TransportContext,
    clients: ClientConnections,
    { socket, head, caller }: AcceptedClient,
    serve: Serve,
  ) {
    const { frameTimeoutMs } = context.options
    const limits = {
      [FrameType.data]: maxClientBytes,
      [FrameType.ping]: u32Bytes,
      [FrameType.pong]: u32Bytes,
      [FrameType.receipt]: u32Bytes,
    }

    this.#clients = clients
    this.connection = new Connection(
      socket,
      // The member's periodic status messages serve as keepalives.
      { limits, keepalive: null, pingIntervalMs, frameTimeoutMs },
      {
        onFrame: (type, payload) => this.#onFrame(type, payload),
        onDrain: () => this.#flush(),
        onProtocolError: ({ problem }) =>
          context.report(
            connectionError(`Closed the connection of the client ${caller}: ${problem}`, ''),
            null,
          ),
        onClose: (error) => this.#onClose(error),
      },
      undefined,
      head,
    )
    this.#held = new HeldResults(this.connection)
    socket.on('data', ({ length }: Buffer) => this.#onData(socket, length))

    // This comes last, because `serve` may use the channel at once.
    this.#listener = serve(this)
  }

  get queuedBytes(): number {
    return this.connection.queuedBytes + this.#held.bytes
  }

  /** The memory that counts toward `maxTotalBytes`. */
  get usedBytes(): number {
    return this.queuedBytes + this.connection.partialBytes + (this.#listener.watcherBytes ?? 0)
  }

  send(message: Encoded): void {
    this.connection.send(FrameType.data, [toPayload(message)])
    this.#flush()
  }

  offer(message: Encoded): boolean {
    const isAccepted = this.#held.add(toPayload(message), this.#clients.roomForResults)
    this.#flush()
    return isAccepted
  }

  close(): void {
    this.#clients.delete(this.connection)
    this.connection.close()
  }

  #onData(socket: Socket, bytes: number): void {
    this.#clients.enforceLimits(this.connection)
    this.#bytesSincePause += bytes
    // The bytes of an incomplete frame have caused no work yet, so they count only once it is complete.
    const { partialBytes } = this.connection
    if (this.#bytesSincePause - partialBytes < maxBytesPerTurn) return
    this.#bytesSincePause = partialBytes
    socket.pause()
    setImmediate(() => socket.resume())
  }

  #onFrame(type: number, payload: Buffer): void {
    // `#onData` counts every byte, so subtract the part of a large request that does not count.
    if (payload.length >= largeRequest.minBytes)
      this.#bytesSincePause -= (1 - largeRequest.share) * payload.length
    if (type === FrameType.data) return this.#listener.onMessage(toMessage(payload))
    // `Connection` handles pings and pongs, so this frame is a receipt that the client has echoed.
    this.#held.acknowledge(payload)
    this.#flush()
  }

  #onClose(error: TransportError): void {
    this.#clients.delete(this.connection)
    this.#listener.onClose(error)
  }

  #flush(): void {
    this.#held.flush()
    this.#clients.enforceLimits(this.connection)
  }
}

function toPayload(message: Encoded): Uint8Array {
  return typeof message === 'string' ? Buffer.from(message) : message
}

/** A message is either text or a binary container, which starts with 0xff and so is never valid UTF-8. */
function toMessage(payload: Buffer): Encoded {
  return isUtf8(payload) ? payload.toString() : payload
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
    const limits = {
      [FrameType.data]: maxClientBytes,
      [FrameType.pong]: u32Bytes,
      [FrameType.receipt]: u32Bytes,
    }
    const { frameTimeoutMs } = context.options
    connection = new Connection(
      result.socket,
      // The client's keepalive is a pong, because the member would have to answer a ping.
      { limits, keepalive: FrameType.pong, pingIntervalMs, frameTimeoutMs },
      {
        onFrame(type, payload) {
          // The only other frame is a receipt. Its echo lets the member send more results.
          if (type === FrameType.data) listener.onMessage(toMessage(payload))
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
      if (connection === null) queued.add(FrameType.data, [toPayload(message)])
      else connection.send(FrameType.data, [toPayload(message)])
    },
    close() {
      connection?.close()
      cancel()
    },
  }
}
