/**
 * Deterministic simulation of `RawNode` clusters with faulty clocks, disks and networks. A run is
 * synchronous, uses simulated time and is fully determined by its configuration.
 * See tools/sim/README.md.
 */

export { faultFreeConfig, randomConfig, type SimConfig } from './config.ts'
export { isInitiallyEnabled, type Rule, rules, type SwitchableRule } from './env/rules.ts'
export { maxNodes } from './faults/targets.ts'
export type { Action, ScheduledAction, Target } from './interactive/action.ts'
export type { SimEvent } from './interactive/events.ts'
export { InteractiveSim, type Recording } from './interactive/interactive-sim.ts'
export { readWrite } from './interactive/requests.ts'
export { validateAction, validateRecording } from './interactive/validate.ts'
export { simulateRawNode } from './simulate.ts'
