/** Searches for a simulator run that fails with a mutant and passes without it. */

import type { SimulatorName } from '../simulators.ts'
import { fullStackMutants, type Mutant } from './catalog.ts'
import type { Run } from './detections.ts'
import { assertNoUndefinedName } from './inject.ts'
import type { SimulatorThread } from './thread.ts'
import type { Result } from './worker.ts'

/** The state of the search for one mutant. Several threads may advance it at once. */
export class Search {
  readonly #mutant: Mutant
  readonly #simulator: SimulatorName
  readonly #recorded: Run | undefined
  readonly #queue: Run[]
  /** The first seed from which no run has been derived yet. */
  nextSeed: number
  runs = 0
  /** The number of runs that did not finish. They count neither as a detection nor as a pass. */
  timeouts = 0
  /** The runs that also fail without the mutant. */
  readonly simulatorFailures: Result[] = []

  constructor(mutant: Mutant, recorded: Run | undefined, firstSeed: number) {
    this.#mutant = mutant
    this.#simulator = fullStackMutants.includes(mutant) ? 'nodes' : 'raw-node'
    this.#recorded = recorded
    this.#queue = recorded === undefined ? [] : [recorded]
    this.nextSeed = firstSeed
  }

  /** Simulates the next run, and returns its result if it detects the mutant. */
  async step(thread: Pick<SimulatorThread, 'simulate'>): Promise<Result | null> {
    if (this.#queue.length === 0) this.#queue.push(...this.#runsFor(this.nextSeed++))
    const request = { simulator: this.#simulator, run: this.#queue.shift() as Run }
    this.runs++
    const result = await thread.simulate({ ...request, mutant: this.#mutant.id })
    if (result === null) this.timeouts++
    if (!result?.failure) return null
    const control = await thread.simulate({ ...request, mutant: null })
    if (control?.failure === null) {
      assertNoUndefinedName(this.#mutant, result.failure.message)
      return result
    }
    if (control === null) this.timeouts++
    else this.simulatorFailures.push(control)
    return null
  }

  /**
   * Almost any change of behavior changes what a seed does, so the recorded run may pass. Its settings and fault kinds
   * still favor the bug, though. The plain seed covers the case that they no longer do.
   */
  #runsFor(seed: number): Run[] {
    const recorded = this.#recorded
    const plain = { seed, settings: seed }
    if (recorded === undefined) return [plain]
    const withNewSettings = recorded.faults === undefined ? [] : [{ ...recorded, ...plain }]
    return [
      { ...recorded, seed },
      ...withNewSettings,
      recorded.machine === 'machines' ? { ...plain, machine: 'machines' } : plain,
    ]
  }
}
