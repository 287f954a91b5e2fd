/**
 * The connection handshake and peer authentication.
 *
 * The dialer sends a hello and the listener replies. The envelope is the same in every protocol version:
 *
 *     hello = "QRTE" min:u8 max:u8 length:u16 body crc:u32
 *     reply = "QRTE" version:u8 status:u8 length:u16 body crc:u32
 *
 * The bodies in version 1 are:
 *
 *     hello     stream:u8 from:u64 to:u64 incarnation:u64 port:u16 host:text cluster:text
 *     accepted  from:u64 incarnation:u64 cluster:text
 *     rejected  the reason in UTF-8
 *
 * `text` is a u8 length followed by UTF-8. The CRC covers all preceding bytes. Integers are little-endian.
 */

import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { crc32 } from 'node:zlib'
import type { PeerMessage } from '../../core/messages.ts'
import type { NodeId } from '../../core/types.ts'
import { isNodeId } from '../../core/validate.ts'
import type { TransportContext } from './context.ts'
import { connectionError, handshakeError, type TransportError } from './errors.ts'

interface VersionRange {
  readonly min: number
  readonly max: number
}

/** The protocol versions that this release supports. */
export const versions: VersionRange = { min: 1, max: 1 }

export const maxHandshakeBytes = 1024

const magic = Buffer.from('QRTE', 'latin1')
const headerSize = 8

/** Each stream type has its own connection, so that heartbeats never queue behind bulk data. */
export type StreamType = 'control' | 'bulk' | 'snapshot'
const streamTypes: readonly StreamType[] = ['control', 'bulk', 'snapshot']

export interface Hello extends VersionRange {
  readonly stream: StreamType
  readonly from: NodeId
  readonly to: NodeId
  /** Increases with every restart of the node. */
  readonly incarnation: number
  readonly cluster: string
  /** The dialer's listen address. An empty host means the source address of the connection. */
  readonly host: string
  readonly port: number
}

export type Reply =
  | {
      readonly status: 'accepted'
      readonly version: number
      readonly from: NodeId
      readonly incarnation: number
      readonly cluster: string
    }
  | { readonly status: RejectReason; readonly text: string }

/** Reply statuses, indexed by their wire value. */
const statuses = [
  'accepted',
  'version',
  'cluster',
  'node',
  'self',
  'identity',
  'superseded',
  'malformed',
  'busy',
] as const

export type RejectReason = Exclude<(typeof statuses)[number], 'accepted'>

export function encodeHello(hello: Hello): Buffer {
  const body = Buffer.alloc(27)
  body[0] = streamTypes.indexOf(hello.stream)
  body.writeBigUInt64LE(BigInt(hello.from), 1)
  body.writeBigUInt64LE(BigInt(hello.to), 9)
  body.writeBigUInt64LE(BigInt(hello.incarnation), 17)
  body.writeUInt16LE(hello.port, 25)
  return encodeEnvelope(
    hello.min,
    hello.max,
    Buffer.concat([body, encodeText(hello.host), encodeText(hello.cluster)]),
  )
}

export function encodeReply(reply: Reply): Buffer {
  if (reply.status !== 'accepted')
    return encodeEnvelope(
      versions.max,
      statuses.indexOf(reply.status),
      Buffer.from(reply.text, 'utf8').subarray(0, 512),
    )
  const body = Buffer.alloc(16)
  body.writeBigUInt64LE(BigInt(reply.from), 0)
  body.writeBigUInt64LE(BigInt(reply.incarnation), 8)
  return encodeEnvelope(reply.version, 0, Buffer.concat([body, encodeText(reply.cluster)]))
}

/**
 * Returns the size of the hello or reply that `bytes` starts with, or 0 if its header is incomplete.
 * @throws TransportError as soon as the magic bytes or the length are invalid
 */
export function handshakeSize(bytes: Buffer): number {
  const prefixLength = Math.min(bytes.length, magic.length)
  if (!bytes.subarray(0, prefixLength).equals(magic.subarray(0, prefixLength))) throw badMagicError(bytes)
  if (bytes.length < headerSize) return 0
  const size = headerSize + bytes.readUInt16LE(6) + 4
  if (size > maxHandshakeBytes)
    throw handshakeError(
      `The handshake has ${size} bytes; the limit is ${maxHandshakeBytes}`,
      'Check that only nodes of this cluster connect to this port',
    )
  return size
}

/** Decodes a hello. Returns only the version range if this release supports no version in it. */
export function decodeHello(bytes: Buffer): Hello | VersionRange {
  verifyChecksum(bytes)
  const [min, max] = [bytes[4] ?? 0, bytes[5] ?? 0]
  if (min > versions.max || max < versions.min) return { min, max }
  const body = bytes.subarray(headerSize, -4)
  return decodeBody(body, () => {
    const [host, next] = readText(body, 27)
    const [cluster] = readText(body, next)
    const stream = streamTypes[body[0] ?? 255]
    if (stream === undefined) throw new RangeError('unknown stream type')
    const [from, to, incarnation] = [readU64(body, 1), readU64(body, 9), readU64(body, 17)]
    return { min, max, stream, from, to, incarnation, port: body.readUInt16LE(25), host, cluster }
  })
}

export function decodeReply(bytes: Buffer): Reply {
  verifyChecksum(bytes)
  const status = statuses[bytes[5] ?? 255] ?? 'malformed'
  const body = bytes.subarray(headerSize, -4)
  if (status !== 'accepted') return { status, text: body.toString('utf8') }
  return decodeBody(body, () => {
    const [cluster] = readText(body, 16)
    return { status, version: bytes[4] ?? 0, from: readU64(body, 0), incarnation: readU64(body, 8), cluster }
  })
}

function encodeEnvelope(version: number, maxVersionOrStatus: number, body: Uint8Array): Buffer {
  const bytes = Buffer.alloc(headerSize + body.length + 4)
  bytes.set(magic)
  bytes[4] = version
  bytes[5] = maxVersionOrStatus
  bytes.writeUInt16LE(body.length, 6)
  bytes.set(body, headerSize)
  bytes.writeUInt32LE(crc32(bytes.subarray(0, -4)), bytes.length - 4)
  return bytes
}

function verifyChecksum(bytes: Buffer): void {
  if (crc32(bytes.subarray(0, -4)) === bytes.readUInt32LE(bytes.length - 4)) return
  throw handshakeError(
    'Handshake checksum mismatch',
    'Check proxies and network hardware for data corruption',
  )
}

function decodeBody<Value>(body: Buffer, read: () => Value): Value {
  try {
    return read()
  } catch (cause) {
    throw handshakeError(
      `Cannot decode the handshake body of ${body.length} bytes`,
      'Run the same release on all nodes',
      cause,
    )
  }
}

function badMagicError(bytes: Buffer): Error {
  // TLS record types: 22 is a handshake, 21 an alert.
  const isTls = bytes[0] === 22 || bytes[0] === 21
  return handshakeError(
    isTls ? 'The peer uses TLS, but this node does not' : 'The peer did not send a quorate handshake',
    isTls
      ? 'Pass `tls` on all nodes, or on none'
      : 'Check the address, and that only nodes of this cluster connect to this port',
  )
}

function readU64(bytes: Buffer, offset: number): number {
  const value = Number(bytes.readBigUInt64LE(offset))
  if (!Number.isSafeInteger(value)) throw new RangeError('integer exceeds 2^53 - 1')
  return value
}

function encodeText(value: string): Buffer {
  const bytes = Buffer.from(value, 'utf8')
  return Buffer.concat([Buffer.of(bytes.length), bytes])
}

/** Returns the string and the offset after it. */
function readText(bytes: Buffer, offset: number): [string, number] {
  const length = bytes.readUInt8(offset)
  const end = offset + 1 + length
  if (end > bytes.length) throw new RangeError('truncated string')
  return [bytes.toString('utf8', offset + 1, end), end]
}

/** Reads one hello or reply, pauses the socket, and calls either `done` or `fail` once. */
export function readHandshake(
  socket: Socket,
  done: (handshake: Buffer, rest: Buffer) => void,
  fail: (error: Error) => void,
): void {
  let buffered: Buffer = Buffer.alloc(0)
  const detach = (): void => {
    socket.off('data', onData).off('error', onError).off('close', onClose)
    // An 'error' event before the next owner attaches a listener would crash the process.
    socket.on('error', () => {})
    socket.pause()
  }
  const onError = (error: Error): void => {
    detach()
    fail(error)
  }
  const onClose = (): void => {
    onError(
      connectionError(
        'The connection closed before the handshake completed',
        'Check the log of the peer. Possible causes: TLS mismatch, shutdown, too many pending handshakes',
      ),
    )
  }
  const onData = (chunk: Buffer): void => {
    buffered = buffered.length === 0 ? chunk : Buffer.concat([buffered, chunk])
    let size = 0
    try {
      size = handshakeSize(buffered)
    } catch (error) {
      return onError(error as Error)
    }
    if (size === 0 || buffered.length < size) return
    detach()
    done(buffered.subarray(0, size), buffered.subarray(size))
  }
  socket.on('data', onData).on('error', onError).on('close', onClose)
}

export interface Rejection {
  readonly status: RejectReason
  readonly error: TransportError
}

/**
 * Checks a dialer's protocol version and identity.
 * @param altNames - The subject alternative names of its certificate, or `null` without TLS.
 */
export function validateHello(
  { options, self }: TransportContext,
  hello: Hello | VersionRange,
  altNames: string | null,
): { readonly status: 'accepted'; readonly hello: Hello; readonly version: number } | Rejection {
  const version = Math.min(hello.max, versions.max)
  if (version < Math.max(hello.min, versions.min) || !('cluster' in hello))
    return rejection(
      'version',
      `The peer supports protocol versions ${hello.min} to ${hello.max}, but node ${self} supports ${versions.min} to ${versions.max}`,
      'Run releases that share a protocol version',
    )
  if (hello.cluster !== options.cluster)
    return rejection(
      'cluster',
      `The peer is in cluster ${JSON.stringify(hello.cluster)}, but node ${self} is in ${JSON.stringify(options.cluster)}`,
      'Correct the address or the `cluster` option',
    )
  if (hello.from === self)
    return hello.incarnation === options.incarnation
      ? rejection(
          'self',
          `Node ${self} connected to itself`,
          `Correct the address of node ${hello.to} in \`peers\``,
        )
      : rejection(
          'self',
          `Another process claims to be node ${self}`,
          'Stop one of the two processes; node ids must be unique',
        )
  if (hello.to !== self)
    return rejection(
      'node',
      `The peer dialed node ${hello.to}, but this is node ${self}`,
      `Correct the address of node ${hello.to} in \`peers\``,
    )
  if (!isNodeId(hello.from)) return rejection('malformed', 'The peer sent an invalid node id', 'Use ids >= 1')
  const error = altNames === null ? null : validateCertificateName(altNames, options.cluster, hello.from)
  return error === null ? { status: 'accepted', hello, version } : { status: 'identity', error }
}

export function rejection(status: RejectReason, problem: string, fix: string): Rejection {
  return { status, error: handshakeError(problem, fix) }
}

/**
 * Returns the URI that a node's certificate must have as a subject alternative name, such as
 * `quorate://orders/3`. The common name and host names are ignored, so a node can move between hosts.
 */
export function certificateName(cluster: string, id: NodeId): string {
  return `quorate://${cluster}/${id}`
}

/** Returns an error unless the dialer presented an unexpired certificate signed by the cluster's CA. */
export function validateCertificateChain(socket: TLSSocket, host: string): TransportError | null {
  // `authorized` is not enough: it is true for a resumed session that never had a certificate.
  const hasCertificate = 'raw' in socket.getPeerCertificate()
  if (socket.authorized && hasCertificate) return null
  const problem = hasCertificate
    ? `an untrusted certificate: ${String(socket.authorizationError)}`
    : 'no certificate'
  return handshakeError(
    `${host} presented ${problem}`,
    "Issue that node a valid certificate from this cluster's `ca`; `setTls` installs it without a restart",
  )
}

/** Returns an error unless `altNames`, in Node's `subjectaltname` format, identifies node `id`. */
export function validateCertificateName(
  altNames: string | undefined,
  cluster: string,
  id: NodeId,
): TransportError | null {
  const expected = certificateName(cluster, id)
  const uris = parseUris(altNames ?? '')
  if (uris.includes(expected)) return null
  return handshakeError(
    `Expected a certificate for ${expected}, got one for ${uris.length === 0 ? 'no URI' : uris.join(', ').slice(0, 200)}`,
    `Issue the node a certificate with the subject alternative name URI:${expected}, or correct the address of node ${id}`,
  )
}

/**
 * Extracts the URIs from a `subjectaltname` string. Node quotes names that contain a comma. These are
 * skipped, so that a crafted name cannot inject another node's URI.
 */
function parseUris(altNames: string): string[] {
  const uris: string[] = []
  const pattern = /([^:,]+):("(?:[^"\\]|\\.)*"|[^,"]*)(?:, |$)/y
  while (pattern.lastIndex < altNames.length) {
    const match = pattern.exec(altNames)
    // Trust no part of a malformed list.
    if (match === null) return []
    const [, kind, value = ''] = match
    if (kind === 'URI' && !value.startsWith('"')) uris.push(value)
  }
  return uris
}

/** Followers forward these to the leader unchanged, so `from` can differ from the sending peer. */
const forwardedTypes: ReadonlySet<PeerMessage['type']> = new Set([
  'MsgProp',
  'MsgReadIndex',
  'MsgTransferLeader',
])

/**
 * Returns an error message if `from` is not the authenticated peer. Without this check, any node could vote,
 * acknowledge entries or lead as any other.
 */
export function validateSender({ type, from }: PeerMessage, peer: NodeId): string | null {
  if (from === peer || forwardedTypes.has(type)) return null
  return `Node ${peer} sent a ${type} that claims to be from node ${from}`
}
