import { connect as connectTcp, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { describeCause } from '../../core/errors.ts'
import type { NodeId } from '../../core/types.ts'
import { insecureError, isLoopback, lookup, type PeerAddress } from './address.ts'
import {
  validateCertificateName,
  decodeReply,
  encodeHello,
  type StreamType,
  readHandshake,
  versions,
} from './handshake.ts'
import type { TransportContext } from './context.ts'
import { checkSecure, tlsOptions } from './options.ts'
import { connectionError, handshakeError, TransportError } from './errors.ts'

/** A socket that has completed the handshake. */
export interface DialResult {
  readonly socket: Socket
  /** Bytes already read past the end of the handshake. */
  readonly head: Buffer
  /** The peer's incarnation. */
  readonly incarnation: number
}

/**
 * Connects to a peer and performs the handshake. Calls `done` once, asynchronously, unless canceled.
 * @returns a function that cancels the attempt
 */
export function dial(
  context: TransportContext,
  to: NodeId,
  stream: StreamType,
  done: (result: DialResult | TransportError) => void,
): () => void {
  let socket: Socket | null = null
  let address: PeerAddress | null = null
  let isSettled = false
  const settle = (result: DialResult | TransportError): void => {
    if (isSettled) return
    isSettled = true
    clearTimeout(timer)
    if (result instanceof Error) {
      socket?.destroy()
      if (address !== null) context.addresses.reportDialFailure(to, address)
    }
    done(result)
  }
  const timer = setTimeout(() => {
    settle(
      connectionError(
        `Cannot connect to node ${to}: timed out after ${context.options.connectTimeoutMs} ms`,
        'Check that it is running and its address is correct, or raise `connectTimeoutMs`',
      ),
    )
  }, context.options.connectTimeoutMs)
  // Deferred so that address errors also reach `done` asynchronously.
  const start = setImmediate(() => {
    try {
      address = addressOf(context, to)
      checkSecure(context.options, address.host, `connect to node ${to}`)
      socket = openSocket(context, to, address)
      clientHandshake(context, to, stream, socket, settle)
    } catch (error) {
      settle(asTransportError(error, to))
    }
  })
  return () => {
    isSettled = true
    clearTimeout(timer)
    clearImmediate(start)
    socket?.destroy()
  }
}

function addressOf(context: TransportContext, to: NodeId): PeerAddress {
  const address = context.addresses.find(to)
  if (address === undefined)
    throw connectionError(`There is no address for node ${to}`, 'Add it to `peers`, or call `setPeer`')
  return address
}

function openSocket(context: TransportContext, to: NodeId, { host, port }: PeerAddress): Socket {
  const { tls } = context
  if (tls === null) return connectTcp({ host, port, noDelay: true, lookup })
  return connectTls({
    host,
    port,
    lookup,
    // Certificates identify nodes, not hosts, so disable SNI and replace the host name check.
    servername: '',
    ...tlsOptions(tls),
    checkServerIdentity: (_, { subjectaltname }) =>
      validateCertificateName(subjectaltname, context.options.cluster, to) ?? undefined,
  }).setNoDelay(true)
}

function clientHandshake(
  context: TransportContext,
  to: NodeId,
  stream: StreamType,
  socket: Socket,
  settle: (result: DialResult | TransportError) => void,
): void {
  const { options, self, listenAddress } = context
  const fail = (error: unknown): void => settle(asTransportError(error, to))
  readHandshake(
    socket,
    (handshake, head) => {
      let incarnation: number
      try {
        incarnation = checkReply(context, to, handshake)
      } catch (error) {
        return fail(error)
      }
      settle({ socket, head, incarnation })
    },
    fail,
  )
  socket.once(context.tls === null ? 'connect' : 'secureConnect', () => {
    // Even `localhost` can resolve to another machine.
    if (context.tls === null && !options.insecure && !isLoopback(socket.remoteAddress ?? ''))
      return fail(insecureError(`connect to node ${to}`, socket.remoteAddress ?? ''))
    const { cluster, incarnation, advertise } = options
    const { host, port } = advertise ?? { host: '', port: listenAddress?.port ?? 0 }
    socket.write(encodeHello({ ...versions, stream, from: self, to, incarnation, cluster, host, port }))
  })
}

/** Validates the handshake reply and returns the peer's incarnation. */
function checkReply({ options }: TransportContext, to: NodeId, handshake: Buffer): number {
  const reply = decodeReply(handshake)
  if (reply.status !== 'accepted')
    throw handshakeError(
      `Node ${to} rejected the handshake (${reply.status}): ${reply.text.slice(0, 400)}`,
      'Check the options of both nodes',
    )
  if (reply.version < versions.min || reply.version > versions.max)
    throw handshakeError(
      `Node ${to} chose protocol version ${reply.version}, but this node supports ${versions.min} to ${versions.max}`,
      'Run releases that share a protocol version',
    )
  if (reply.cluster !== options.cluster || reply.from !== to)
    throw handshakeError(
      `Expected node ${to} of cluster ${options.cluster}, got node ${reply.from} of cluster ${reply.cluster}`,
      `Correct the address of node ${to} in \`peers\``,
    )
  return reply.incarnation
}

function asTransportError(error: unknown, to: NodeId): TransportError {
  if (error instanceof TransportError) return error
  const { code = '' } = (error ?? {}) as { readonly code?: string }
  if (/^(ERR_TLS|ERR_SSL|CERT_|SELF_SIGNED|DEPTH_ZERO|UNABLE_TO|ERR_OSSL)/.test(code))
    return handshakeError(
      `TLS handshake with node ${to} failed: ${describeCause(error)}`,
      'Check that both nodes have an unexpired certificate signed by a `ca` that the other trusts',
      error,
    )
  return connectionError(
    `Cannot connect to node ${to}: ${describeCause(error)}`,
    'Check that it is running and its address is correct',
    error,
  )
}

/** Exponential backoff with jitter. */
export class Backoff {
  readonly #min: number
  readonly #max: number
  #next: number

  constructor({ min, max }: { readonly min: number; readonly max: number }) {
    this.#min = min
    this.#max = max
    this.#next = min
  }

  /** Returns 50 to 100 % of the current delay in milliseconds, then doubles the delay. */
  nextDelay(): number {
    const delay = this.#next
    this.#next = Math.min(2 * delay, this.#max)
    return delay * (0.5 + Math.random() / 2)
  }

  reset(): void {
    this.#next = this.#min
  }
}
