/**
 * Durable storage for Node.js: a write-ahead log for one or many Raft logs, and a file store for large snapshots.
 *
 * @module quorate/wal
 */

export { WalStorage } from './wal-storage.ts'
export { SharedWal, type WalStats } from './shared-wal.ts'
export type { WalOptions } from './wal-options.ts'
export { WalError, type WalErrorCode, type WalErrorLocation } from '../fs/wal-error.ts'
export type { TornTail } from './recovery.ts'
export type { DirectoryLock, FileCall, FileHandle, FileSystem, OpenMode } from '../fs/file-system.ts'
export { FileSnapshotStore, type FileSnapshotStoreOptions } from '../file-snapshot-store.ts'
export { nodeFileSystem } from '../fs/node-fs.ts'
