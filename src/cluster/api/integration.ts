/**
 * What a node needs from a state machine besides the public `StateMachine` interface. The state machine
 * behind the `machines` option (`MachineSet`) supplies an integration. Every other one gets
 * `plainIntegration`.
 */

import type { Effects } from './effects.ts'
import type { Metrics } from './metrics.ts'

/**
 * `Node` and `Environment`, the argument types of `attach`, are type parameters because `raft-node.ts`
 * defines them, and this folder may not import that file.
 */
export interface Integration<Node = unknown, Environment = unknown> {
  /**
   * Lets the leader alone run commands, and replicate their changes and results (`effects.ts`). `null` if
   * every member runs each command itself, and migrates its state when the cluster moves to a new version.
   */
  readonly effects: Effects | null
  /**
   * @throws OptionsError if the state machine needs data of a later version than `holdVersion`, the latest
   * version of the application that the cluster may move to automatically
   */
  checkHoldVersion(holdVersion: number): void
  /** @throws OptionsError if a cluster cannot be created with the state machine's initial state */
  checkNewCluster(): void
  /**
   * Called once the node has started. The node may have restored a snapshot and applied commands by then.
   * @returns the value of `node.machines`, which replaces `propose` and `read`, or `null` if there is none
   */
  attach(node: Node, environment: Environment): object | null
  /** Returns the name of the machine whose migration is in progress, as of the applied state. */
  migration(): string | null
  /** Returns the metrics as of the applied state. `now` returns the cluster's timestamp. */
  metrics(now: () => number): Pick<Metrics, 'jobs' | 'machines'>
}

/**
 * A state machine that supplies its own integration. The prefix `quorate:` keeps the key from colliding with
 * a property of the application. The key is a string rather than a symbol, so that the node and the state
 * machine may come from two copies of the package, such as its ES and CommonJS builds.
 */
export interface Integrated<Node = unknown, Environment = unknown> {
  readonly 'quorate:integration': Integration<Node, Environment>
}

export const plainIntegration: Integration = {
  effects: null,
  checkHoldVersion() {},
  checkNewCluster() {},
  attach: () => null,
  migration: () => null,
  metrics: () => ({ jobs: [], machines: [] }),
}

export function integrationOf(stateMachine: object): Integration {
  return (stateMachine as Partial<Integrated>)['quorate:integration'] ?? plainIntegration
}
