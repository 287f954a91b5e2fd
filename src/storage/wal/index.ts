/**
 * Durable storage for Node.js: a write-ahead log, and a file store for large snapshots.
 *
 * @example
 * ```ts
 * import { bootstrapBatch, RawNode } from 'quorate-raft'
 * import { WalStorage } from 'quorate-raft/wal'
 *
 * const storage = await WalStorage.open({ directory: 'data/wal', cluster: 'orders', node: 1 })
 * // Only when the cluster is created. A node that has lost its storage needs a new id.
 * if (process.argv.includes('--bootstrap')) await storage.write(bootstrapBatch({ voters: [1, 2, 3] }))
 * const raw = new RawNode({ id: 1, storage })
 * ```
 *
 * @module quorate-raft/wal
 */

export { WalStorage } from './wal-storage.ts'
export type { WalOptions } from './wal-options.ts'
export { WalError, type WalErrorCode } from '../fs/wal-error.ts'
export type { TornTail } from './recovery.ts'
export { FileSnapshotStore, type FileSnapshotStoreOptions } from '../file-snapshot-store.ts'
