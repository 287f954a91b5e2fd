import { type SimConfig, randomVariation } from './config.ts'
import { Rng } from './env/rng.ts'
import { type FaultKind, faultKinds } from './faults/faults.ts'
import { type SimResult, simulate } from './simulate.ts'

/** The smallest failing run that {@link shrink} found. */
export interface ShrinkResult {
  readonly config: SimConfig
  /** The faults to suppress. Pass them to `simulate` with `config` to reproduce the run. */
  readonly excludedFaults: ReadonlySet<string>
  readonly result: SimResult
  /** The number of runs tried. */
  readonly runs: number
}

/** Options of {@link shrink}. */
export interface ShrinkOptions {
  /**
   * The maximum number of runs to try. At least 1.
   * @defaultValue 20000
   */
  readonly maxRuns?: number | undefined
  /**
   * The maximum number of scheduler steps over all runs, which bounds the running time. At least 1.
   * @defaultValue 4000000
   */
  readonly maxSteps?: number | undefined
  /** Called after each run, for progress reporting. */
  readonly onRun?: ((runs: number, best: SimResult) => void) | undefined
}

/**
 * Searches for a smaller run that violates the same invariant. It reduces time, nodes, clients and fault
 * kinds, tries other seeds and options, then excludes individual faults. A candidate is aborted once its
 * trace is too long to be an improvement.
 */
export function shrink(
  result: SimResult,
  { maxRuns = 20_000, maxSteps = 4_000_000, onRun }: ShrinkOptions = {},
): ShrinkResult {
  const shrinker = new Shrinker(result, { maxRuns, maxSteps, onRun: onRun ?? (() => {}) })
  shrinker.recordFaultNames()
  shrinker.simplify()
  // Reserve a quarter of the budget for excluding individual faults.
  for (let failedRounds = 0; failedRounds < 10 && shrinker.budgetUsed < 0.75; failedRounds++)
    if (shrinker.tryOtherSeeds()) {
      shrinker.simplify()
      failedRounds = 0
    }
  shrinker.excludeFaults()
  shrinker.shortenFaultPhase()
  return shrinker.result()
}

/** The number of seeds to try between simplification passes. */
const seedsPerRound = 200

type Limits = { readonly [Key in keyof ShrinkOptions]-?: NonNullable<ShrinkOptions[Key]> }

class Shrinker {
  readonly #failureKey: string
  readonly #limits: Limits
  #best: SimResult
  #excludedFaults: ReadonlySet<string> = new Set()
  runs = 0
  #steps = 0
  #accepted = 0
  #lastSeed = 0

  constructor(result: SimResult, limits: Limits) {
    this.#failureKey = failureKey(result)
    this.#best = result
    this.#limits = limits
  }

  /** The fraction of the budget used. */
  get budgetUsed(): number {
    return Math.max(this.runs / this.#limits.maxRuns, this.#steps / this.#limits.maxSteps)
  }

  result(): ShrinkResult {
    return {
      config: this.#best.config,
      excludedFaults: this.#excludedFaults,
      result: this.#best,
      runs: this.runs,
    }
  }

  /** Applies all reductions until none succeeds, since one reduction can enable another. */
  simplify(): void {
    if (this.#best.config.contactLeaderless) this.#try({ contactLeaderless: false })
    for (let before = -1; before !== this.#accepted;) {
      before = this.#accepted
      this.shortenFaultPhase()
      this.#shortenRecovery()
      this.#disableFaultKinds()
      this.#reduceSizes()
      this.#simplifyOptions()
      this.#reduceTraffic()
    }
  }

  /** Repeats the original run to record the names of its faults. */
  recordFaultNames(): void {
    this.#try({})
  }

  /** Ends the fault phase at the time of the failure, then tries to end it even earlier. */
  shortenFaultPhase(): void {
    const { failure, config } = this.#best
    if (failure === null) return
    if (failure.atMs + 1 < config.faultPhaseMs) this.#try({ faultPhaseMs: failure.atMs + 1 })
    for (const part of [2, 4, 8]) {
      const { faultPhaseMs } = this.#best.config
      if (faultPhaseMs > 0) this.#try({ faultPhaseMs: faultPhaseMs - Math.ceil(faultPhaseMs / part) })
    }
  }

  /** Disables recovery scenarios that the failure does not need. */
  #shortenRecovery(): void {
    const none = { bareQuorum: false, partialConfChanges: 0, toOneVoter: false }
    for (const name of ['bareQuorum', 'partialConfChanges', 'toOneVoter'] as const) {
      const { recovery } = this.#best.config
      if (recovery[name] !== none[name]) this.#try({ recovery: { ...recovery, [name]: none[name] } })
    }
    const { recovery } = this.#best.config
    if (recovery.partialConfChanges > 1) this.#try({ recovery: { ...recovery, partialConfChanges: 1 } })
  }

  #disableFaultKinds(): void {
    const isEnabled = (kind: FaultKind): boolean => this.#best.config.faults[kind] > 0
    const all = faultKinds.filter(isEnabled)
    if (all.length === 0) return
    const none = Object.fromEntries(all.map((kind) => [kind, 0]))
    if (this.#try({ faults: { ...this.#best.config.faults, ...none } })) return
    for (const kind of all) this.#try({ faults: { ...this.#best.config.faults, [kind]: 0 } })
  }

  #reduceSizes(): void {
    this.#reduce('learners', 0)
    this.#reduce('voters', 1)
    this.#reduce('clients', 0)
    this.#reduce('keys', 1)
    this.#reduce('padding', 0)
  }

  /** Resets options that the failure does not need to their simplest values. */
  #simplifyOptions(): void {
    const simplest = {
      asyncStorageWrites: false,
      coalesceAppends: true,
      disableProposalForwarding: false,
      disableConfChangeValidation: false,
      readOnly: 'safe',
      maxSizePerMsg: 1 << 20,
      maxCommittedSizePerReady: 1 << 24,
      maxUncommittedSize: Infinity,
      maxInflightMsgs: 256,
      maxInflightBytes: Infinity,
    } as const
    for (const [name, value] of Object.entries(simplest)) {
      const { raft } = this.#best.config
      if (raft[name as keyof typeof simplest] !== value) this.#try({ raft: { ...raft, [name]: value } })
    }
    if (this.#best.config.durableMachine) this.#try({ durableMachine: false })
    if (this.#best.config.priorities.length > 0) this.#try({ priorities: [] })
    for (const thinkMs of [1000, 400]) if (this.#best.config.thinkMs < thinkMs) this.#try({ thinkMs })
  }

  /** Reduces heartbeats and delays to shorten the trace. */
  #reduceTraffic(): void {
    const { raft, minDelayMs, meanDelayMs } = this.#best.config
    const heartbeatTick = raft.electionTick - 1
    if (raft.heartbeatTick < heartbeatTick)
      this.#try({ raft: { ...raft, heartbeatTick } }, this.#excludedFaults, true)
    if (minDelayMs + meanDelayMs > 2) this.#try({ minDelayMs: 1, meanDelayMs: 1 }, this.#excludedFaults, true)
  }

  /**
   * Tries other seeds, half of them with a random configuration change, and returns whether any was
   * better. Fault names depend on the seed, so the exclusions are reset.
   */
  tryOtherSeeds(): boolean {
    const before = this.#accepted
    for (let i = 0; i < seedsPerRound; i++) {
      const seed = ++this.#lastSeed
      const rng = new Rng(seed).fork('variation')
      const change = rng.below(2) === 0 ? {} : randomVariation(this.#best.config, rng)
      this.#try({ ...change, seed }, new Set(), true)
    }
    return this.#accepted > before
  }

  /** Excludes individual faults in chunks of decreasing size (delta debugging). */
  excludeFaults(): void {
    let size = Math.ceil(this.#names().length / 2)
    while (size >= 1 && this.budgetUsed < 1) {
      for (let from = 0; from < this.#names().length && this.budgetUsed < 1;) {
        const part = this.#names().slice(from, from + size)
        // On success the chunk disappears from the list, so the next one starts at the same position.
        if (!this.#try({}, new Set([...this.#excludedFaults, ...part]))) from += size
      }
      if (size === 1) return
      size = Math.ceil(size / 2)
    }
  }

  #names(): readonly string[] {
    return this.#best.faultNames
  }

  #reduce(name: 'learners' | 'voters' | 'clients' | 'keys' | 'padding', min: number): void {
    for (;;) {
      const current = this.#best.config[name]
      if (current <= min) return
      const half = Math.max(min, current >> 1)
      if (this.#try({ [name]: min }) || (half > min && this.#try({ [name]: half }))) continue
      if (current - 1 > half && this.#try({ [name]: current - 1 })) continue
      return
    }
  }

  /** Runs a candidate and keeps it if it fails in the same way. */
  #try(
    change: Partial<SimConfig>,
    excludedFaults: ReadonlySet<string> = this.#excludedFaults,
    mustBeShorter = false,
  ): boolean {
    if (this.budgetUsed >= 1) return false
    this.runs++
    // Accept a slightly longer trace in exchange for a simpler configuration.
    const { traceEvents } = this.#best
    const maxTraceEvents = mustBeShorter ? traceEvents - 1 : Math.floor(1.1 * traceEvents)
    const config = { ...this.#best.config, ...change }
    const result = simulate(config, { excludedFaults, recordFaults: true, maxTraceEvents })
    this.#steps += result.steps
    const isSame = failureKey(result) === this.#failureKey
    if (isSame) {
      this.#best = result
      this.#excludedFaults = excludedFaults
      this.#accepted++
    }
    this.#limits.onRun(this.runs, this.#best)
    return isSame
  }
}

/**
 * Returns a key that is equal for runs that fail in the same way. Unrelated stalls all violate
 * `Liveness`, so its key includes the message without numbers.
 */
function failureKey({ failure }: SimResult): string {
  if (failure?.invariant !== 'Liveness') return failure?.invariant ?? ''
  return `Liveness ${failure.message.replaceAll(/\d+/g, '')}`
}
