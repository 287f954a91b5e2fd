/**
 * Deterministic simulation of whole clusters in Node.js. {@link simulate} tests a state machine under faults and operator
 * mistakes. {@link SimulatedFileSystem} tests code that has its own Ready loop.
 *
 * The API of this entry point may change in a minor release.
 *
 * @example
 * ```ts
 * import { simulate } from 'quorate/sim'
 *
 * // Without a `stateMachine`, it tests quorate itself with a set of counters.
 * const { calls, faults } = await simulate({ seed: 7, runs: 10 })
 * ```
 *
 * @experimental
 * @module quorate/sim
 */

export {
  type RunOptions,
  simulate,
  type SimulateOptions,
  SimulationError,
  type SimulationSummary,
} from './simulate.ts'
export type { SequentialModel, SimulatedClient, WorkloadRandom } from './application.ts'
export { type FaultKind, faultKinds, type MachineKind } from './config.ts'
export type { SimulateMachinesOptions } from './machines/options.ts'
export type { MachineWorkload, SimulatedMember } from './machines/simulated-machines.ts'
export type { SimulatedDisk } from './database.ts'
export type { CallCounts, Invariant } from './world.ts'
export type { RaftInvariant } from '../sim-common/checkers/context.ts'
export { SimulatedFileSystem, type SimulatedFileSystemOptions } from '../sim-common/env/file-system.ts'
