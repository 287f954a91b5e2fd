/**
 * Offline disaster recovery: restoring a backup, and recovering a cluster that has permanently lost its quorum.
 *
 * @module quorate/recovery
 */

export { inspectLog, recoverCluster, type LogSummary, type RecoveryOptions } from './recover.ts'
export { restoreBackup, type RestoreOptions } from './restore.ts'
export type { BackupInfo } from '../node/backup-format.ts'
