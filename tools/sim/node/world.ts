/**
 * The services that all parts of a run share: time, randomness, fault decisions, the trace and the verdict.
 */

import { describeCause } from '../../../src/base/errors.ts'
import type { RaftInvariant } from '../common/checkers/context.ts'
import { FaultInjector } from '../common/env/faults.ts'
import { mix, Rng } from '../common/env/rng.ts'
import { VirtualTime } from '../common/env/virtual-clock.ts'
import type { Exemption } from '../common/exemptions.ts'
import { Clocks } from './clocks.ts'
import { type Config, type FaultKind, faultSpecs } from './config.ts'
import { Identifiers } from './identifiers.ts'
import type { Evaluated } from './machines/evaluations.ts'

/**
 * A property that a run checks, in addition to the core's assertions.
 *
 * Wipes and recovery create separate clusters. The simulator tells them apart by their stored identities, and
 * checks each history on its own. Linearizability needs no search, because the simulator observes the log
 * order and the state on which each query ran. That order must be a valid linearization.
 */
export type Invariant =
  | RaftInvariant
  // Replicas have equal results, rejections and states after each command, and no node emits `stateMismatch`.
  | 'DeterministicApply'
  // A restored state machine equals the one that took the snapshot.
  | 'CompleteSnapshot'
  // Replicas have equal system states after each entry, and after loading a snapshot or a database.
  | 'SystemState'
  // The log order respects real time, no read is stale, and all results equal those of the model.
  | 'Linearizability'
  // Each command of machines has the result, events, rows and timers that an independent serial model gives.
  // An effect is stale only after a client session has ended. A migration fails at the quota only if it grows
  // the data.
  | 'SerialExecution'
  // No command is applied twice. For sessions and idempotency keys, a model of their eviction decides exactly
  // which entries must be executed and which sessions may expire.
  | 'AtMostOnce'
  // A refused command or addition of a member never takes effect.
  | 'RefusedNeverApplied'
  // A node has applied a command when its `propose` resolves.
  | 'ReadYourWrites'
  // A command has the same timestamp on all replicas. While most clocks are correct, none is later than its
  // call or earlier than the previous one, beyond the error that wrong or skewed clocks may cause. After the
  // faults, each is current, however wrong the clocks were.
  | 'Timestamps'
  // Between any two commands, elapsed time advances by no more than real time, and within a term by no less.
  | 'ElapsedTime'
  // Revisions increase and are equal on all replicas, a restore or a recovery continues above every index,
  // revision and term of the run, and no two clients get the same session id.
  | 'UniqueIdentifiers'
  // Each method receives the version of its state. No version is activated while a member has run the
  // previous release since before the last one was upgraded, or while one rejoins.
  | 'Versions'
  // No entry or record has a digest below format level 2, and every keyed effect has one from then on. If the
  // first activation of a cluster raises only the level, it does not set the time.
  | 'FormatLevel'
  // A `whileLeader` task starts on one node per term, after all earlier entries are applied, and is aborted
  // on step-down.
  | 'LeaderTask'
  // The tokens of a lock are unique and increase. Unless clocks differ in speed by more than 10 %, a holder
  // is aborted before the next conflicting grant, or as soon as its process resumes, unless it was released
  // by force.
  | 'MutualExclusion'
  // The requests of one member for a lock are granted in the order of its calls, unless both are shared.
  | 'LockOrder'
  // The number of a lock's holders is within the `limit` of each.
  | 'LockLimit'
  // An observer of an election receives every change in order, and each leader with its own value.
  | 'ObservedLeader'
  // A fenced write is applied if its token is held at its place in the log, and is refused otherwise.
  | 'Fencing'
  // A registered key expires only after `ttlMs` with a leader since its last renewal. A process neither
  // deletes a key that was taken over, nor restores one that exists.
  | 'Registration'
  // A process that changes the value of its registered key neither gets an earlier value back, nor loses the
  // registration that it holds, even if the change fails.
  | 'PresentRegistration'
  // An increment returns the previous value plus its amount, and does not extend the key's time to live.
  | 'Increment'
  // A watcher receives every event once and in order, also from another member's position, or gets a
  // justified `PositionError`. One without a position skips what its process has read, but not its
  // commands. All that follow a map agree on its contents at each position.
  | 'GapFreeWatch'
  // A slot runs only if the previous one is on record as completed, failed or skipped, unless its schedule
  // starts there. A slot that is recorded as completed has had its effect.
  | 'NoLostSlot'
  // The attempts at a slot have rising numbers up to the limit, and a slot starts again only after a large
  // backward step of the clocks. A stopping member starts no run. Two runs with intact signals violate
  // `MutualExclusion`.
  | 'JobAttempts'
  // No query, checksum or snapshot starts during a command, a transaction or a restore, and none of those
  // during a query. A database is not restored while a view is open.
  | 'ExclusiveAccess'
  // A restarted node finds its committed state and restores no snapshot that the state includes. The log is
  // compacted only up to the last `sync`.
  | 'DurableState'
  // A backup can be restored, includes all earlier calls unless it is local, and has the state of the cluster
  // at that command.
  | 'Backup'
  // All nodes have the same configuration at an index, only removed nodes report their removal, a joining
  // node displaces no running member, and the number of voters moves away from the declared one only on
  // request, or for a member that leaves or has lost its disk.
  | 'ConfigAgreement'
  // No node accepts a message or a snapshot from another cluster, separate clusters have different ids, only
  // an old cluster causes a split, and a `split` member accepts no command.
  | 'ClusterIsolation'
  // No node accepts input from a node that it knows as removed or revoked, even after a restart, nor from a
  // stranger while it is up to date. No removed id returns.
  | 'RemovedNodeIsolation'
  // When a removal resolves, a quorum of the remaining voters has stored that it is committed. When `leave`
  // resolves, the same holds for the end of the node's vote.
  | 'SafeRemoval'
  // Under the assumptions in orchestrator.ts, a quorum of the voters is always running, and a leaving voter
  // hands over its vote within the grace period.
  | 'Availability'
  // A copy of a disk is shut out, also after a restart, and a member on its own disk never is.
  | 'OneProcess'
  // A reopened WAL has every term, vote, entry, snapshot and identity that it acknowledged. It accepts no
  // write after an I/O error, and deletes no file that is being read.
  | 'StorageDurability'
  // Every call settles by its timeout, or when its node stops. After the timeout, a process gets a second to
  // run, not counting pauses. The graceful phases of `stop` and `close` get only 10 ms.
  | 'RequestCompletion'
  // `apply` yields to the event loop, no message exceeds the transport's limit, only the snapshot file in the
  // log remains, and a clean stop closes all files and releases all views.
  | 'BoundedResources'
  // Each step of healing completes within 30 seconds, removed nodes learn of their removal, mismatches are
  // reported, named nodes record their address, evicted nodes rejoin, every replica of the orchestrator
  // becomes ready, and the autopilot reaches the declared number of live voters and spreads them over the
  // zones.
  | 'Liveness'
  // The requirements of load.ts hold.
  | 'Overload'
  // In a healthy cluster, a call succeeds despite one lost packet or reset, and takes at most five heartbeat
  // intervals longer.
  | 'SingleLoss'
  // After a run with load, false hints cause no election on a minority or with leases. Without leases, a
  // write commits within 0.6 election timeouts of the leader's crash.
  | 'Failover'
  // A node stops, or fails to start, only because of an injected fault that justifies it.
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
