/**
 * Durable storage for Node.js: a write-ahead log, and a file store for large snapshots.
 *
 * @example
 * ```ts
 * import { RaftNode } from 'quorate/cluster'
 * import { WalStorage } from 'quorate/wal'
 *
 * const storage = await WalStorage.open({ directory: 'data/wal', cluster: 'orders', node: 'a' })
 * const node = await RaftNode.start({
 *   name: 'a',
 *   stateMachine,
 *   storage,
 *   transport,
 *   onStopped: () => storage.close(),
 * })
 * ```
 *
 * @module quorate/wal
 */

export { WalStorage } from './wal-storage.ts'
export type { WalOptions } from './wal-options.ts'
export { WalError, type WalErrorCode } from '../fs/wal-error.ts'
export type { TornTail } from './recovery.ts'
export { FileSnapshotStore, type FileSnapshotStoreOptions } from '../file-snapshot-store.ts'
