/**
 * Checks that a leader appends no stale effect without a reason. The replicas skip such an effect and its
 * command is evaluated again, so most bugs of the evaluator cost only time, and no other check would reveal
 * them.
 */

import type { LogIndex } from '../../../../src/core/types.ts'
import type { World } from '../world.ts'
import type { Evaluated } from './evaluations.ts'

export class EffectChain {
  /** The index of the effect whose expiry has made the latest draft invalid, or 0. */
  #brokenAt: LogIndex = 0
  readonly #world: World

  constructor(world: World) {
    this.#world = world
  }

  /**
   * @param fate - `expired` if the client session of the command had ended while the effect was in flight.
   * The leader cannot foresee that, so the effects that it computes until it applies that entry are stale
   */
  step(
    index: LogIndex,
    commandId: number,
    { appliedIndex }: Evaluated,
    fate: 'applied' | 'expired' | 'skipped',
  ): void {
    if (fate === 'applied') this.#brokenAt = 0
    // The first effect of a new draft may expire too.
    else if (fate === 'expired') this.#brokenAt = appliedIndex < this.#brokenAt ? this.#brokenAt : index
    else if (appliedIndex <= this.#brokenAt) this.#world.cover('stale effect after the expiry of a session')
    else
      this.#world.violated(
        'SerialExecution',
        `the effect of command #${commandId} at index ${index} was skipped, although its leader could know the state`,
      )
  }
}
