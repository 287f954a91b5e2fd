/**
 * Deterministic simulation of `RawNode` clusters with faulty clocks, disks and networks. A run is
 * synchronous, uses simulated time and is fully determined by its configuration.
 * See docs/internals/simulator.md.
 */

export { type Failure, type SimResult, simulateRawNode } from './simulate.ts'
export {
  faultFreeConfig,
  randomConfig,
  type SimRaftOptions,
  type RecoveryConfig,
  type SimConfig,
} from './config.ts'
export { type FaultKind, faultKinds, type FaultRates } from './faults/faults.ts'
export { shrink, type ShrinkOptions, type ShrinkResult } from './shrink.ts'
export type { SimulationOptions } from './simulation.ts'
export type { TraceLine, TraceSink } from './recorder.ts'
export type { Operation as SimulatedOperation } from './env/clients.ts'
export { type Recording, InteractiveSim } from './interactive/interactive-sim.ts'
export type { Action, DiskFault, ScheduledAction, Target } from './interactive/action.ts'
export type { NodeCondition, SimEvent, StoredLog, ClientResponse } from './interactive/events.ts'
export type { PendingIo } from './env/ready-loop.ts'
export type { DiskRecovery } from './env/disk.ts'
export type { Micros } from '../../src/sim/env/scheduler.ts'
export type { Ppm } from '../../src/sim/env/rng.ts'
export { type Command, type CommandKind, readCommand } from './env/state-machine.ts'
export { validateAction, validateRecording } from './interactive/validate.ts'
export type { RaftInvariant } from '../../src/sim/checkers/context.ts'
export type { Invariant } from './world.ts'
