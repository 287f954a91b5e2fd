/**
 * Test tools for Node.js and browsers:
 *
 * - {@link startTestCluster} starts a cluster in memory.
 * - {@link MemNetwork} connects nodes in one process.
 * - {@link storageSuite} and {@link transportSuite} test custom implementations against their contracts.
 * - {@link checkLinearizability} checks a history of client operations.
 *
 * @example
 * ```ts
 * import { startTestCluster } from 'quorate/testing'
 *
 * declare function createStateMachine(): typeof stateMachine
 *
 * const cluster = await startTestCluster({ size: 5, stateMachine: createStateMachine })
 * await cluster.restartNode((await cluster.leader()).name)
 * await cluster.stop()
 * ```
 *
 * @module quorate/testing
 */

export { startTestCluster, type TestCluster, type TestClusterOptions } from './test-cluster.ts'
export { storageSuite, type StorageSuiteOptions } from './storage-suite/storage-suite.ts'
export type { StorageHooks } from './storage-suite/fixture.ts'
export { transportSuite, type TransportSuiteOptions } from './transport-suite/transport-suite.ts'
export type { TransportHooks, TransportNetwork } from './transport-suite/fixture.ts'
export {
  MemNetwork,
  type MemNetworkOptions,
  MemTransport,
  type MemTransportOptions,
} from '../transport/mem-transport.ts'
export type { MaybePromise, TestFunction } from './runner.ts'
export { ConformanceError } from './assert.ts'
export { invariants } from '../core/invariants.ts'

export { checkLinearizability, type CheckOptions, type Verdict } from './linearizability/check.ts'
export type { Violation } from './linearizability/counterexample.ts'
export { formatHistory, HistoryError, HistoryRecorder, parseHistory } from './linearizability/history.ts'
export type {
  AppendOperation,
  CasOperation,
  HistoryLocation,
  Invocation,
  Operation,
  OperationBase,
  OperationKind,
  PendingOperation,
  ReadListOperation,
  ReadOperation,
  Value,
  WriteOperation,
} from './linearizability/history.ts'
