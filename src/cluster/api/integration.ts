/** What a node needs from a state machine besides the public interface. `MachineSet` has its own. */

import type { Effects } from './effects.ts'
import type { Metrics } from './metrics.ts'

/** `raft-node.ts` supplies the type arguments, which refer to parts of the node above this folder. */
export interface Integration<Node = unknown, Environment = unknown> {
  /** `null` if every member runs each command, and migrates at the activation of a version. */
  readonly effects: Effects | null
  /** @throws OptionsError if the state machine cannot run while the cluster stays at this version */
  checkHoldVersion(holdVersion: number): void
  /**
   * Called once the node has started. It may have restored a snapshot and applied commands by then.
   * @returns the `machines` of the application's node, which replace its `propose` and `read`
   */
  attach(node: Node, environment: Environment): object | null
  /** Returns the name of the machine whose migration is in progress, as of the applied state. */
  migration(): string | null
  /** Returns the metrics as of the applied state. `now` returns the cluster's timestamp. */
  metrics(now: () => number): Pick<Metrics, 'jobs' | 'machines'>
}

/**
 * The prefix keeps the key from colliding with a property of the application. It is a string, so that the
 * node and the state machine may come from two copies of the package, such as its ES and CommonJS builds.
 */
export interface Integrated<Node = unknown, Environment = unknown> {
  readonly 'quorate:integration': Integration<Node, Environment>
}

export const plainIntegration: Integration = {
  effects: null,
  checkHoldVersion() {},
  attach: () => null,
  migration: () => null,
  metrics: () => ({ jobs: [], machines: [] }),
}

export function integrationOf(stateMachine: object): Integration {
  return (stateMachine as Partial<Integrated>)['quorate:integration'] ?? plainIntegration
}
