import type { Mutant } from './catalog.ts'
import { readDetections, recordDetection } from './detections.ts'
import type { SimulatorThread } from './thread.ts'

/**
 * Searches for a seed that violates a mutant's invariant, and passes without the mutant. Prints what it
 * finds.
 */
export class Search {
  readonly #mutant: Mutant
  readonly #otherViolations = new Set<string>()
  #cachedSeed: number | undefined
  #nextSeed: number
  state: 'searching' | 'detected' | 'stale' = 'searching'
  /** Whether a run has failed on the unmodified code. */
  hasFailedControl = false
  usedMs = 0

  constructor(mutant: Mutant, firstSeed: number) {
    this.#mutant = mutant
    this.#cachedSeed = readDetections()[mutant.id]
    this.#nextSeed = firstSeed
  }

  /** Tries the next seed. */
  async step(thread: SimulatorThread): Promise<void> {
    const start = performance.now()
    await this.#trySeed(thread, this.#cachedSeed ?? this.#nextSeed++)
    this.#cachedSeed = undefined
    this.usedMs += performance.now() - start
  }

  printSurvival(): void {
    const { id, invariant, description } = this.#mutant
    console.log(`✗ ${id} did not violate ${invariant}: ${description}`)
    if (this.#otherViolations.size > 0)
      console.log(`  other failures: ${[...this.#otherViolations].join(', ')}`)
    console.log(`  continue: npm run mutants -- ${id} --seed ${this.#nextSeed}`)
  }

  async #trySeed(thread: SimulatorThread, seed: number): Promise<void> {
    const { id, invariant, description } = this.#mutant
    const failure = await thread.simulate({ id, seed, isActive: true })
    if (failure === null) return
    const undefinedName = /\S+ is not (?:defined|a function)/.exec(failure.message)
    if (failure.invariant !== invariant && undefinedName === null) {
      this.#otherViolations.add(failure.invariant)
      return
    }
    const control = await thread.simulate({ id, seed, isActive: false })
    if (control !== null) {
      this.hasFailedControl = true
      console.log(`✗ ${id}: seed ${seed} fails without the mutant: ${control.invariant}: ${control.message}`)
    } else if (undefinedName !== null) {
      this.state = 'stale'
      console.error(`error: ${id} is stale: in its replacement, ${undefinedName[0]}`)
    } else {
      this.state = 'detected'
      recordDetection(id, seed)
      console.log(`✔ ${id.padEnd(4)} ${invariant}, seed ${seed}: ${description}`)
    }
  }
}
