/**
 * Runs a durable cluster member in a Node.js process: {@link openNode} combines a `RaftNode`, a write-ahead log and a TCP
 * transport, and {@link openHost} does the same for many groups. The other functions work on the directory of a stopped
 * node.
 *
 * @module quorate/node
 */

export { openNode, type OpenNodeOptions } from './open-node.ts'
export { openHost, type OpenHostOptions } from './open-host.ts'
export type { DirectoryOptions } from './directory.ts'
export type { NetworkOptions } from './network.ts'
export type { TlsFiles } from './tls-files.ts'
export { inspectLog, recoverCluster, restoreBackup } from './offline.ts'
