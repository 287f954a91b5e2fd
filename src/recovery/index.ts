/**
 * quorate/recovery: the way out when a majority of a group is gone for good. What a service never imports, and a tool for that day does.
 *
 * @module quorate/recovery
 */

export { inspectLog, recoverCluster, type LogSummary } from './recover.ts'
