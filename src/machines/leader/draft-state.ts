/**
 * The data of the leader's draft: the applied rows of each machine, plus the effects in flight. An effect
 * holds the changes of one command, and is in flight from when the leader computes it until it is applied.
 * The other files of this folder read and change the draft.
 */

import type { EvaluationLimits } from '../../cluster/api/effects.ts'
import type { ApplyContext } from '../../common/api/state-machine.ts'
import { cloneRows, type MachineRows, type Store } from '../data/store.ts'
import { applyChange } from '../replica/effect.ts'
import type { Instance, WithWrites } from '../replica/instance.ts'
import { type Candidate, LimitGuard } from './limit-guard.ts'

export class DraftState {
  readonly instances: ReadonlyMap<string, Instance>
  readonly limits: EvaluationLimits
  readonly guard: LimitGuard
  /**
   * A machine's rows are copied at their first change. Until then no effect in flight has changed the
   * machine, so its applied rows are current.
   */
  readonly #rows = new Map<Instance, MachineRows>()

  constructor(instances: ReadonlyMap<string, Instance>, limits: EvaluationLimits) {
    this.instances = instances
    this.limits = limits
    this.guard = new LimitGuard(limits)
  }

  rowsOf(instance: Instance): Readonly<MachineRows> {
    return this.#rows.get(instance) ?? instance.rows
  }

  /**
   * Returns the store with the initial values that it lacks, from the machine's `state()`, and the writes
   * that add them. The draft is not changed.
   * @param store - by default, the machine's store in the draft
   */
  withInitialValues(
    instance: Instance,
    { version: activeVersion, timestamp, elapsed }: ApplyContext,
    store: Store = this.rowsOf(instance).store,
  ): WithWrites {
    const { maxEffectBytes } = this.limits
    return instance.withInitialValues(store, activeVersion, { timestamp, elapsed, maxEffectBytes })
  }

  /** Returns how many bytes the machines can still add before their data reaches `factor` times the quota. */
  freeBytes(factor = 1): number {
    let free = factor * this.limits.maxDataBytes
    for (const instance of this.instances.values()) free -= this.rowsOf(instance).store.bytes
    return Math.max(0, free)
  }

  /** Applies the candidate's change to the draft, and returns its effect for the log. */
  apply(instance: Instance, { change, effect }: Candidate): Uint8Array {
    const rows = this.#rows.getOrInsertComputed(instance, () => cloneRows(instance.rows))
    applyChange(rows, change)
    return effect
  }
}
