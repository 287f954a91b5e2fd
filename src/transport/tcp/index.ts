/**
 * A transport over TCP with mutual TLS. Requires Node.js.
 *
 * @module quorate/tcp
 */

export { TcpTransport } from './tcp-transport.ts'
export type { MessageCodec, TcpOptions, TcpTlsOptions } from './options.ts'
export type { PeerAddress, Peers } from './address.ts'
export type { TcpPeerStatus } from './status.ts'
export { TransportError, type TransportErrorCode } from './errors.ts'
export { certificateName } from './handshake.ts'
