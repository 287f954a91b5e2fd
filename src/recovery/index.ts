/**
 * Offline disaster recovery for a cluster that has permanently lost its quorum.
 *
 * @module quorate/recovery
 */

export { inspectLog, recoverCluster, type LogSummary, type RecoveryOptions } from './recover.ts'
