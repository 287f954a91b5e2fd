/**
 * Fault kinds and their rates. A run enables or disables each kind as a whole. Every injected fault also
 * has a stable name, so the shrinker can exclude it individually.
 */

import { type Rng, mix } from '../env/rng.ts'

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

const commonRates = [300, 1_000, 3_000, 10_000, 30_000, 100_000, 300_000]
const rareRates = [100, 200, 500, 1_000, 2_000, 5_000, 10_000]
const intervals = [20_000, 10_000, 5_000, 2_000, 1_000]

/** A kind of fault or protocol stress. docs/internals/simulator.md describes each kind and its rate. */
export type FaultKind =
  | 'drop'
  | 'duplicate'
  | 'straggle'
  | 'replay'
  | 'misroute'
  | 'clog'
  | 'reset'
  | 'partition'
  | 'flap'
  | 'filter'
  | 'crash'
  | 'crashInLoop'
  | 'failNewLeader'
  | 'pause'
  | 'skew'
  | 'slowNode'
  | 'slowSync'
  | 'failedSync'
  | 'readError'
  | 'bitRot'
  | 'churn'
  | 'transfer'
  | 'campaign'
  | 'applyLag'
  | 'overload'
  | 'readFlood'
  | 'noSnapshot'
  | 'falseReport'
  | 'duelingLeaders'
  | 'failOnConfChange'
  | 'stall'

const specs: Readonly<Record<FaultKind, FaultSpec>> = {
  // Network.
  drop: { unit: 'ppm', rates: commonRates },
  duplicate: { unit: 'ppm', rates: commonRates },
  /** A message takes 50 times as long. */
  straggle: { unit: 'ppm', rates: commonRates },
  /** A copy of a message arrives much later, possibly after restarts and membership changes. */
  replay: { unit: 'ppm', rates: [1_000, 3_000, 10_000, 30_000] },
  misroute: { unit: 'ppm', rates: rareRates },
  /** A link stalls, then delivers its backlog at once. */
  clog: { unit: 'interval', rates: intervals },
  /** All messages in flight between two nodes are lost. */
  reset: { unit: 'interval', rates: intervals },
  partition: { unit: 'interval', rates: [20_000, 10_000, 5_000, 3_000] },
  /** A node disconnects and reconnects about once per election timeout. */
  flap: { unit: 'interval', rates: [20_000, 10_000, 5_000] },
  /** All messages of one type are dropped. */
  filter: { unit: 'interval', rates: [20_000, 10_000, 5_000] },

  // Processes.
  crash: { unit: 'interval', rates: [20_000, 10_000, 5_000, 2_000] },
  /** A crash between two steps of the Ready loop. */
  crashInLoop: { unit: 'ppm', rates: [20, 50, 100, 200, 500] },
  /** A new leader crashes or is isolated around the time it replicates its first entry (figure 8). */
  failNewLeader: { unit: 'ppm', rates: [100_000, 300_000, 700_000] },
  pause: { unit: 'interval', rates: [20_000, 10_000, 5_000, 2_000] },
  /** Maximum deviation of clock speed, in percent. */
  skew: { unit: 'degree', rates: [5, 20, 50, 100] },
  /** Slowdown factor for about a third of the nodes. */
  slowNode: { unit: 'degree', rates: [10, 30, 100] },

  // Disks.
  slowSync: { unit: 'ppm', rates: commonRates },
  /** A disk completes no syncs for a while. */
  stall: { unit: 'interval', rates: intervals },
  failedSync: { unit: 'ppm', rates: [20, 50, 100, 500] },
  readError: { unit: 'ppm', rates: [20, 50, 100, 500] },
  /** A record is corrupted while its node is down. Limited to a minority of the nodes. */
  bitRot: { unit: 'ppm', rates: [100_000, 300_000] },

  // Protocol stress.
  churn: { unit: 'interval', rates: [5_000, 2_000, 1_000, 500] },
  transfer: { unit: 'interval', rates: [20_000, 10_000, 5_000, 2_000] },
  campaign: { unit: 'interval', rates: intervals },
  /** Leaders alternate rapidly and overwrite each other's entries. */
  duelingLeaders: { unit: 'interval', rates: [10_000, 5_000, 2_000, 1_000] },
  /** The first node to apply a new configuration crashes or is isolated. */
  failOnConfChange: { unit: 'ppm', rates: [30_000, 100_000, 300_000] },
  /** Mean milliseconds to apply a batch of entries. */
  applyLag: { unit: 'degree', rates: [10, 50, 200, 1_000] },
  overload: { unit: 'interval', rates: [10_000, 5_000, 2_000] },
  readFlood: { unit: 'interval', rates: [10_000, 5_000, 2_000] },
  noSnapshot: { unit: 'ppm', rates: [100_000, 300_000, 700_000] },
  /** The transport reports the wrong outcome for a snapshot. */
  falseReport: { unit: 'ppm', rates: [10_000, 100_000, 500_000] },
}

/** All fault kinds. */
export const faultKinds = Object.keys(specs) as readonly FaultKind[]

/** The rate of each fault kind in a run. 0 disables a kind. */
export type FaultRates = Readonly<Record<FaultKind, number>>

export const noFaults: FaultRates = Object.freeze(
  Object.fromEntries(faultKinds.map((kind) => [kind, 0])) as Record<FaultKind, number>,
)

/**
 * Chooses fault rates for swarm testing: each kind is enabled with probability 1/2, at a random rate.
 * One run in ten has no faults, and one in ten has a single kind at its harshest rate, because faults
 * can mask each other.
 */
export function randomFaultRates(rng: Rng): FaultRates {
  const rates: Record<FaultKind, number> = { ...noFaults }
  const style = rng.below(10)
  if (style === 0) return rates
  if (style === 1) {
    const kind = rng.pick(faultKinds)
    rates[kind] = specs[kind].rates.at(-1) ?? 0
    return rates
  }
  for (const kind of faultKinds) {
    const rate = rng.pick(specs[kind].rates)
    if (rng.below(2) === 0) rates[kind] = rate
  }
  return rates
}

/** Names a fault by its kind, location and RNG position. Excluding other faults does not change the name. */
function faultName(kind: FaultKind, a: number, b: number, c: number): string {
  return `${kind}-${(mix(mix(mix(0, a), b), c) >>> 0).toString(36)}`
}

/** Decides which faults to inject, and counts them. */
export class Faults {
  readonly #rates: FaultRates
  readonly #excluded: ReadonlySet<string>
  readonly #counts = new Map<FaultKind, number>()
  readonly #injected: string[] | null
  #active = true

  /**
   * @param excluded - names of faults to suppress
   * @param recordNames - whether to record the names of injected faults
   */
  constructor(rates: FaultRates, excluded: ReadonlySet<string>, recordNames: boolean) {
    this.#rates = rates
    this.#excluded = excluded
    this.#injected = recordNames ? [] : null
    // Permanent conditions count once.
    for (const kind of faultKinds)
      if (specs[kind].unit === 'degree' && rates[kind] > 0) this.#counts.set(kind, 1)
  }

  /** Returns the rate of a kind, or 0 after the fault phase. */
  rate(kind: FaultKind): number {
    return this.#active ? this.#rates[kind] : 0
  }

  /** Decides randomly whether to inject a fault whose rate is in ppm. `a` and `b` identify the location. */
  shouldInject(kind: FaultKind, rng: Rng, a = 0, b = 0): boolean {
    const rate = this.rate(kind)
    return rate > 0 && rng.chance(rate) && this.tryInject(kind, a, b, rng.drawn)
  }

  /** Counts the fault identified by `a`, `b` and `c` and returns true, unless it is excluded. */
  tryInject(kind: FaultKind, a: number, b: number, c: number): boolean {
    if (this.#excluded.size > 0 || this.#injected !== null) {
      const name = faultName(kind, a, b, c)
      if (this.#excluded.has(name)) return false
      this.#injected?.push(name)
    }
    this.#counts.set(kind, (this.#counts.get(kind) ?? 0) + 1)
    return true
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
  get counts(): ReadonlyMap<FaultKind, number> {
    return this.#counts
  }

  /** The names of the injected faults, if they are recorded. */
  get injected(): readonly string[] {
    return this.#injected ?? []
  }
}
