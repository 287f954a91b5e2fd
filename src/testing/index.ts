/**
 * Test clusters and contract suites, for Node.js and browsers.
 *
 * - {@link startTestCluster} starts a cluster in memory.
 * - {@link storageSuite} and {@link transportSuite} test custom implementations against their contracts.
 * - {@link assertPersisted} checks that a Ready loop writes before it sends.
 *
 * @example
 * ```ts
 * import { map } from 'quorate-raft/machines'
 * import { startTestCluster } from 'quorate-raft/testing'
 *
 * const cluster = await startTestCluster({ seed: 1, size: 5, machines: { flags: map<boolean>() } })
 * await cluster.restartNode((await cluster.leader()).name)
 * await cluster.stop()
 * ```
 *
 * @module quorate-raft/testing
 */

export {
  startTestCluster,
  type MachineTestCluster,
  type TestCluster,
  type TestClusterOptions,
} from './test-cluster.ts'
export type { ClientPermissions } from '../node/clients/permission-table.ts'
export { storageSuite, type StorageSuiteOptions } from './storage-suite/storage-suite.ts'
export type { StorageHooks } from './storage-suite/fixture.ts'
export { transportSuite, type TransportSuiteOptions } from './transport-suite/transport-suite.ts'
export type { TransportHooks, TransportNetwork } from './transport-suite/fixture.ts'
export { assertPersisted } from './assert-persisted.ts'
export type { TestFunction } from './runner.ts'
export { ConformanceError } from './assert.ts'
export { invariants } from '../core/invariants.ts'
