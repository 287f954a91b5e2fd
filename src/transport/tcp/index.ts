/**
 * A transport over TCP with mutual TLS or a shared secret. Requires Node.js.
 *
 * @example
 * ```ts
 * import type { Storage } from 'quorate-raft'
 * import { RaftNode, type StateMachine } from 'quorate-raft/cluster'
 * import { TcpTransport } from 'quorate-raft/tcp'
 *
 * declare const stateMachine: StateMachine
 * declare const storage: Storage
 *
 * const transport = new TcpTransport({ cluster: 'orders', name: 'a', listen: { port: 7100 } })
 * const node = await RaftNode.start({ name: 'a', stateMachine, storage, transport })
 * ```
 *
 * @module quorate-raft/tcp
 */

export { TcpTransport } from './tcp-transport.ts'
export type { TcpCodec, TcpOptions } from './options.ts'
export type { PeerAddress, Peers } from './address.ts'
export type { TcpPeerStatus } from './status.ts'
export { TransportError, type TransportErrorCode } from './errors.ts'
export { parseSecrets } from './secrets.ts'
export type { TcpTlsOptions } from './tls.ts'
