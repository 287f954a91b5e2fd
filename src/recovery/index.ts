/**
 * Offline disaster recovery: restoring a backup, and recovering a cluster that has permanently lost its quorum.
 *
 * @example
 * ```ts
 * import { inspectLog, recoverCluster } from 'quorate/recovery'
 *
 * // For a custom storage. `quorate/node` has the same functions for a data directory.
 * console.log(inspectLog(storage))
 * await recoverCluster(storage, { acceptDataLoss: true })
 * ```
 *
 * @module quorate/recovery
 */

export { inspectLog, recoverCluster, type LogSummary, type RecoveryOptions } from './recover.ts'
export { restoreBackup, type RestoreOptions, verifyBackup } from './restore.ts'
export type { BackupInfo } from '../node/backup-format.ts'
