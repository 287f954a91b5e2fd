/**
 * The reductions that both simulators use to shrink a failure. They are generators that yield candidates and
 * receive their results, so that a synchronous or an asynchronous simulator can run them.
 */

import { kindsOf, type Rates } from './env/faults.ts'

interface ShrinkableConfig {
  readonly faultPhaseMs: number
  readonly faults: Rates<string>
}

interface ShrinkableResult {
  readonly config: ShrinkableConfig
  readonly failure: { readonly invariant: string; readonly message: string; readonly atMs: number } | null
  readonly steps: number
  readonly faultNames: readonly string[]
}

/** A run to try. */
interface Candidate<Config> {
  readonly config: Config
  readonly excludedFaults: ReadonlySet<string>
  /** Whether the candidate is only an improvement if its trace is shorter. */
  readonly mustBeShorter: boolean
}

export type Reduction<Result extends ShrinkableResult, Return = void> = Generator<
  Candidate<Result['config']>,
  Return,
  Result
>

/** Holds the smallest failing run found so far. */
export class Shrinker<Result extends ShrinkableResult> {
  readonly #failureKey: string
  readonly #maxRuns: number
  readonly #maxSteps: number
  #steps = 0
  best: Result
  excludedFaults: ReadonlySet<string> = new Set()
  runs = 0
  /** The number of candidates that failed in the same way. */
  accepted = 0

  constructor(result: Result, maxRuns: number, maxSteps: number) {
    this.#failureKey = failureKey(result)
    this.#maxRuns = maxRuns
    this.#maxSteps = maxSteps
    this.best = result
  }

  /** The fraction of the budget used. */
  get budgetUsed(): number {
    return Math.max(this.runs / this.#maxRuns, this.#steps / this.#maxSteps)
  }

  /** Runs a candidate and keeps it if it fails in the same way. */
  *try(
    change: Partial<Result['config']> | Partial<ShrinkableConfig>,
    mustBeShorter = false,
    excludedFaults: ReadonlySet<string> = this.excludedFaults,
  ): Reduction<Result, boolean> {
    if (this.budgetUsed >= 1) return false
    this.runs++
    const result = yield { config: { ...this.best.config, ...change }, excludedFaults, mustBeShorter }
    this.#steps += result.steps
    if (failureKey(result) !== this.#failureKey) return false
    this.best = result
    this.excludedFaults = excludedFaults
    this.accepted++
    return true
  }

  /** Ends the fault phase at the time of the failure, then tries to end it even earlier. */
  *shortenFaultPhase(): Reduction<Result> {
    const { failure, config } = this.best
    if (failure === null) return
    if (failure.atMs + 1 < config.faultPhaseMs) yield* this.try({ faultPhaseMs: failure.atMs + 1 })
    for (const part of [2, 4, 8]) {
      const { faultPhaseMs } = this.best.config
      if (faultPhaseMs > 0) yield* this.try({ faultPhaseMs: faultPhaseMs - Math.ceil(faultPhaseMs / part) })
    }
  }

  *disableFaultKinds(): Reduction<Result> {
    const { faults } = this.best.config
    const all = kindsOf(faults).filter((kind) => faults[kind] !== 0)
    if (all.length === 0) return
    const none = Object.fromEntries(all.map((kind) => [kind, 0]))
    if (yield* this.try({ faults: { ...faults, ...none } })) return
    for (const kind of all) yield* this.try({ faults: { ...this.best.config.faults, [kind]: 0 } })
  }

  /** Lowers a numeric setting towards `min`. */
  *reduce(name: keyof Result['config'], min: number): Reduction<Result> {
    const set = (value: number): Reduction<Result, boolean> => this.try({ [name]: value })
    for (;;) {
      const config: Result['config'] = this.best.config
      const current = config[name] as number
      if (current <= min) return
      const half = Math.max(min, current >> 1)
      if ((yield* set(min)) || (half > min && (yield* set(half)))) continue
      if (current - 1 > half && (yield* set(current - 1))) continue
      return
    }
  }

  /** Excludes individual faults in chunks of decreasing size (delta debugging). */
  *excludeFaults(): Reduction<Result> {
    let size = Math.ceil(this.best.faultNames.length / 2)
    while (size >= 1 && this.budgetUsed < 1) {
      for (let from = 0; from < this.best.faultNames.length && this.budgetUsed < 1;) {
        const part = this.best.faultNames.slice(from, from + size)
        // On success the chunk disappears from the list, so the next one starts at the same position.
        if (!(yield* this.try({}, false, new Set([...this.excludedFaults, ...part])))) from += size
      }
      if (size === 1) return
      size = Math.ceil(size / 2)
    }
  }
}

/**
 * Returns a key that is equal for runs that fail in the same way. Unrelated stalls all violate
 * `Liveness`, so its key includes the message without numbers.
 */
function failureKey({ failure }: ShrinkableResult): string {
  if (failure?.invariant !== 'Liveness') return failure?.invariant ?? ''
  return `Liveness ${failure.message.replaceAll(/\d+/g, '')}`
}
