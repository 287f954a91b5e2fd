/**
 * A transport over TCP with mutual TLS or a shared secret. Requires Node.js.
 *
 * @module quorate/tcp
 */

export { TcpTransport } from './tcp-transport.ts'
export type { MessageCodec, TcpOptions } from './options.ts'
export type { PeerAddress, Peers } from './address.ts'
export type { TcpPeerStatus } from './status.ts'
export { TransportError, type TransportErrorCode } from './errors.ts'
export { certificateName, type TcpTlsOptions } from './tls.ts'
