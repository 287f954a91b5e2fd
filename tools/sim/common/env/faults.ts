/**
 * Fault rates and injection. A run enables or disables each kind as a whole. Every injected fault also
 * has a stable name, so the shrinker can exclude it individually.
 */

import { mix, type Rng } from './rng.ts'
import type { Scheduler } from './scheduler.ts'

type RateUnit =
  /** Probability per message, sync, read or step, in parts per million. */
  | 'ppm'
  /** Mean milliseconds between occurrences in the whole cluster. */
  | 'interval'
  /** Severity of a permanent condition, in a unit specific to the kind. */
  | 'degree'

interface FaultSpec {
  readonly unit: RateUnit
  /** The rates a run chooses from, mildest first. */
  readonly rates: readonly number[]
}

export type FaultSpecs<Kind extends string> = Readonly<Record<Kind, FaultSpec>>

/** The rate of each fault kind in a run. 0 disables a kind. */
export type Rates<Kind extends string> = Readonly<Record<Kind, number>>

export function kindsOf<Kind extends string>(table: Readonly<Record<Kind, unknown>>): readonly Kind[] {
  return Object.keys(table) as Kind[]
}

export function zeroRates<Kind extends string>(specs: FaultSpecs<Kind>): Rates<Kind> {
  return Object.fromEntries(kindsOf(specs).map((kind) => [kind, 0])) as Rates<Kind>
}

/**
 * Chooses fault rates for swarm testing: each kind is enabled with probability 1/2, at a random rate.
 * One run in ten has no faults, and one in ten has a single kind at its harshest rate, because faults
 * can mask each other.
 */
export function swarmRates<Kind extends string>(specs: FaultSpecs<Kind>, rng: Rng): Rates<Kind> {
  const kinds = kindsOf(specs)
  const rates: Record<Kind, number> = zeroRates(specs)
  const style = rng.below(10)
  if (style === 0) return rates
  if (style === 1) {
    const kind = rng.pick(kinds)
    rates[kind] = specs[kind].rates.at(-1) ?? 0
    return rates
  }
  for (const kind of kinds) {
    const rate = rng.pick(specs[kind].rates)
    if (rng.below(2) === 0) rates[kind] = rate
  }
  return rates
}

/** Names a fault by its kind, location and RNG position. Excluding other faults does not change the name. */
function faultName(kind: string, a: number, b: number, c: number): string {
  return `${kind}-${(mix(mix(mix(0, a), b), c) >>> 0).toString(36)}`
}

/** Injects one fault. `target` is the node that it should affect, if the caller has chosen one. */
export type Injector = (rng: Rng, target?: number) => unknown

/** Decides which faults to inject, and counts them. */
export class FaultInjector<Kind extends string> {
  readonly #rates: Rates<Kind>
  readonly #excluded: ReadonlySet<string>
  readonly #counts = new Map<Kind, number>()
  readonly #injected: string[] | null
  readonly #injectors = new Map<Kind, Injector>()
  #active = true
  /** Whether faults with a probability or an interval are withheld. Permanent conditions still apply. */
  isSuspended = false

  /**
   * @param excluded - names of faults to suppress
   * @param recordNames - whether to record the names of injected faults
   */
  constructor(
    specs: FaultSpecs<Kind>,
    rates: Rates<Kind>,
    excluded: ReadonlySet<string>,
    recordNames: boolean,
  ) {
    this.#rates = rates
    this.#excluded = excluded
    this.#injected = recordNames ? [] : null
    // Permanent conditions count once.
    for (const kind of kindsOf(specs))
      if (specs[kind].unit === 'degree' && rates[kind] > 0) this.#counts.set(kind, 1)
  }

  /** Returns the rate of a kind, or 0 after the fault phase. */
  rate(kind: Kind): number {
    return this.#active ? this.#rates[kind] : 0
  }

  /** Decides randomly whether to inject a fault whose rate is in ppm. `a` and `b` identify the location. */
  shouldInject(kind: Kind, rng: Rng, a = 0, b = 0): boolean {
    const rate = this.rate(kind)
    return rate > 0 && rng.chance(rate) && this.tryInject(kind, a, b, rng.drawn)
  }

  /** Counts the fault identified by `a`, `b` and `c` and returns true, unless it is withheld or excluded. */
  tryInject(kind: Kind, a: number, b: number, c: number): boolean {
    if (this.isSuspended) return false
    if (this.#excluded.size > 0 || this.#injected !== null) {
      const name = faultName(kind, a, b, c)
      if (this.#excluded.has(name)) return false
      this.#injected?.push(name)
    }
    this.#counts.set(kind, (this.#counts.get(kind) ?? 0) + 1)
    return true
  }

  /** Calls `inject` at random intervals during the fault phase, each time with a new random stream. */
  repeat(kind: Kind, scheduler: Scheduler, rng: Rng, inject: Injector): void {
    const rate = this.rate(kind)
    if (rate === 0) return
    this.#injectors.set(kind, inject)
    scheduler.after(rng.exponential(rate * 1000), () => {
      if (this.#active && this.tryInject(kind, 0, 0, rng.drawn)) inject(rng.fork('one', rng.drawn))
      this.repeat(kind, scheduler, rng, inject)
    })
  }

  /** Injects a fault of a repeated kind out of turn, if that kind is enabled. */
  injectNow(kind: Kind, rng: Rng, target?: number): void {
    const inject = this.#injectors.get(kind)
    const name = rng.next()
    if (inject !== undefined && this.#active && this.tryInject(kind, 1, 0, name))
      inject(rng.fork('now', name), target)
  }

  /** True during the fault phase. */
  get isActive(): boolean {
    return this.#active
  }

  /** Ends the fault phase. */
  stop(): void {
    this.#active = false
  }

  /** The number of injected faults by kind. */
  get counts(): ReadonlyMap<Kind, number> {
    return this.#counts
  }

  /** The names of the injected faults, if they are recorded. */
  get injected(): readonly string[] {
    return this.#injected ?? []
  }
}
