/**
 * Checks that a leader appends no stale effect without a reason. The replicas skip such an effect and its command is evaluated
 * again, so most bugs of the evaluator cost only time, and no other check would reveal them.
 */

import type { LogIndex } from '../../../core/types.ts'
import type { World } from '../world.ts'

export class EffectChain {
  /** Whether the latest effects were computed from one that the replicas have skipped, which a leader cannot foresee. */
  #isBroken = false
  readonly #world: World

  constructor(world: World) {
    this.#world = world
  }

  /** @param fate - `expired` if the client session of the command was closed or had moved on while the effect was in flight */
  step(index: LogIndex, commandId: number, fate: 'applied' | 'expired' | 'skipped'): void {
    if (fate !== 'skipped') this.#isBroken = fate === 'expired'
    else if (this.#isBroken) this.#world.cover('stale effect after the expiry of a session')
    else
      this.#world.violated(
        'SerialExecution',
        `the effect of command #${commandId} at index ${index} was skipped, although no client session had expired`,
      )
  }
}
