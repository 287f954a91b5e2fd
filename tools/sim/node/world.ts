/**
 * The services that all parts of a run share: time, randomness, fault decisions, the trace and the verdict.
 */

import { describeCause } from '../../../src/core/errors.ts'
import type { RaftInvariant } from '../common/checkers/context.ts'
import { FaultInjector } from '../common/env/faults.ts'
import { mix, Rng } from '../common/env/rng.ts'
import { VirtualTime } from '../common/env/virtual-clock.ts'
import type { Exemption } from '../common/exemptions.ts'
import { Clocks } from './clocks.ts'
import { type Config, type FaultKind, faultSpecs } from './config.ts'
import { Identifiers } from './identifiers.ts'
import type { Evaluated } from './machines/evaluations.ts'

/** A property that a run checks. docs/CONTRIBUTING.md defines each one. */
export type Invariant =
  | RaftInvariant
  | 'DeterministicApply'
  | 'CompleteSnapshot'
  | 'SystemState'
  | 'Linearizability'
  | 'SerialExecution'
  | 'AtMostOnce'
  | 'RefusedNeverApplied'
  | 'ReadYourWrites'
  | 'Timestamps'
  | 'ElapsedTime'
  | 'UniqueIdentifiers'
  | 'Versions'
  | 'LeaderTask'
  | 'MutualExclusion'
  | 'LockOrder'
  | 'LockLimit'
  | 'ObservedLeader'
  | 'Fencing'
  | 'Registration'
  | 'Increment'
  | 'GapFreeWatch'
  | 'NoLostSlot'
  | 'JobAttempts'
  | 'ExclusiveAccess'
  | 'DurableState'
  | 'Backup'
  | 'ConfigAgreement'
  | 'ClusterIsolation'
  | 'RemovedNodeIsolation'
  | 'SafeRemoval'
  | 'Availability'
  | 'OneProcess'
  | 'StorageDurability'
  | 'RequestCompletion'
  | 'BoundedResources'
  | 'Liveness'
  | 'Overload'
  | 'SingleLoss'
  | 'Failover'
  | 'UnexpectedError'

/** The number of calls of the workload. */
export interface CallCounts {
  total: number
  succeeded: number
}

export interface Failure {
  readonly invariant: Invariant
  readonly message: string
  readonly atMs: number
  readonly cause: unknown
}

/** The simulated time within which a healed cluster must complete each step. */
export const limitMs = 30_000

/** Unwinds the stack after a failure has been recorded. */
class RunFailed extends Error {}

export class World {
  readonly config: Config
  readonly time: VirtualTime = new VirtualTime()
  readonly rng: Rng
  readonly faults: FaultInjector<FaultKind>
  readonly clocks: Clocks = new Clocks(this)
  readonly identifiers: Identifiers = new Identifiers(this)
  readonly calls: CallCounts = { total: 0, succeeded: 0 }
  /** How often each noteworthy situation occurred. */
  readonly coverage: Map<string, number> = new Map()
  readonly exemptions: Set<Exemption> = new Set()
  /** Faults and operator actions, for the report of a failure. */
  readonly timeline: string[] = []
  /** The time until which `apply` does not return, by computer. */
  readonly applyStalls: Map<number, number> = new Map()
  /** Called between any two events. */
  readonly observers: Set<() => void> = new Set()
  /** Called with the number of a computer while one of its state machines restores a snapshot. */
  onRestore: ((computer: number) => void) | null = null
  /** The time at which the fault phase ends, once it has begun. */
  faultsEndAt = Infinity
  /** The ids are unique across clusters, because a recovered cluster inherits the commands of another. */
  nextCommandId = 1
  /** Every evaluation of a command of machines, whether or not its effect has reached a log. */
  readonly evaluations: Evaluated[] = []
  readonly #log: ((line: string) => void) | null
  #failure: Failure | null = null
  #hash = 0

  constructor(config: Config, excludedFaults: ReadonlySet<string>, log: ((line: string) => void) | null) {
    this.config = config
    this.rng = new Rng(config.seed).fork('run')
    this.faults = new FaultInjector(faultSpecs, config.faults, excludedFaults, true)
    this.#log = log
  }

  /** The first failure. */
  get failure(): Failure | null {
    return this.#failure
  }

  /** A hash of everything passed to `trace`. */
  get hash(): number {
    return this.#hash
  }

  trace(node: number, value: number): void {
    this.#hash = mix(mix(mix(this.#hash, this.time.scheduler.now), node), value)
  }

  cover(point: string): void {
    this.coverage.set(point, (this.coverage.get(point) ?? 0) + 1)
  }

  /** Records that the run has skipped a check, or has accepted what would otherwise be a violation. */
  exempt(name: Exemption): void {
    this.exemptions.add(name)
  }

  /** Adds a line to the log. */
  log(message: () => string): void {
    this.#log?.(this.#stamp(message()))
  }

  /** Adds a line to the timeline and the log. */
  note(message: string): void {
    if (this.#failure === null) this.timeline.push(this.#stamp(message))
    this.log(() => message)
  }

  /** Fails the run. The failure is recorded first, because the code under test may catch the exception. */
  violated(invariant: Invariant, message: string, cause?: unknown): never {
    this.#failure ??= { invariant, message, atMs: Math.floor(this.time.now), cause }
    throw new RunFailed()
  }

  /** Fails the run because of an exception, unless it has failed already. */
  caught(error: unknown): void {
    const atMs = Math.floor(this.time.now)
    this.#failure ??= { invariant: 'UnexpectedError', message: describeCause(error), atMs, cause: error }
  }

  /** Runs a task in the background. A rejection fails the run. */
  spawn(task: Promise<unknown>): void {
    task.catch((error: unknown) => this.caught(error))
  }

  /** Calls `action` in an event of its own. */
  after(ms: number, action: () => void): void {
    this.time.scheduler.after(Math.round(ms * 1000), action)
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve))
  }

  /** Waits until `condition` holds. Returns false if it does not within `ms`. */
  async waitFor(condition: () => boolean, ms: number = limitMs): Promise<boolean> {
    const deadline = this.time.now + ms
    while (!condition()) {
      if (this.time.now >= deadline) return false
      await this.sleep(20)
    }
    return true
  }

  /** Repeats `attempt` until it succeeds. Returns false if it does not within `ms`. */
  async retry(attempt: () => boolean | Promise<boolean>, ms: number = limitMs): Promise<boolean> {
    const deadline = this.time.now + ms
    while (!(await attempt())) {
      if (this.time.now >= deadline) return false
      await this.sleep(100)
    }
    return true
  }

  /** Advances time until `main` has finished or the run has failed. */
  async run(main: () => Promise<void>): Promise<void> {
    let isFinished = false
    this.spawn(main().then(() => (isFinished = true)))
    const isOver = (): boolean => {
      for (const observer of this.observers) observer()
      return isFinished || this.#failure !== null
    }
    try {
      if (!(await this.time.runUntil(isOver, this.config.faultPhaseMs + 3_600_000)))
        this.violated('RequestCompletion', 'the run did not finish within an hour of simulated time')
    } catch (error) {
      this.caught(error)
    }
  }

  #stamp(message: string): string {
    return `${(this.time.now / 1000).toFixed(3).padStart(7)} s  ${message}`
  }
}

/** Adapts a random stream to the signature of `Math.random`. */
export function toRandom(rng: Rng): () => number {
  return () => rng.next() / 2 ** 32
}
