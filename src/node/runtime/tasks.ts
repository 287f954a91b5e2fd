/** The pending work of a node: what it is waiting for, and what it must wait for before it can stop. */

import { settlesWithin } from '../../common/async.ts'
import { type Cancellation, type RequestContext, Waiters } from '../../common/waiters.ts'
import { Conditions } from './conditions.ts'
import type { Config } from './config.ts'
import type { Lifecycle } from './lifecycle.ts'
import type { Loop } from './loop.ts'

type Options = Config<'clock' | 'electionTimeoutMs' | 'limits'>
type ToError = (cancellation: Cancellation) => Error

/**
 * Only `waitUpTo` sets a timer of its own. The driver calls `evaluate` after each pass, and `expire` when its
 * timer fires.
 */
export class Tasks {
  /** The requests that callers are waiting for. A graceful stop gives them time to complete. */
  readonly requests: Waiters = new Waiters()
  readonly #options: Options
  readonly #lifecycle: Lifecycle
  readonly #loop: Loop
  /** The node's own timeouts, which do not delay a stop. */
  readonly #timeouts = new Waiters()
  readonly #conditions: Conditions
  /** The conditions that do not need every tick. */
  #longSleeps = 0
  #watchers: (() => boolean)[] = []
  readonly #spawned = new Set<Promise<unknown>>()
  /** Whether a mass timeout continues in the next turn of the event loop. */
  #isExpiring = false

  constructor(options: Options, lifecycle: Lifecycle, loop: Loop) {
    this.#options = options
    this.#lifecycle = lifecycle
    this.#loop = loop
    this.#conditions = new Conditions(options.clock)
    lifecycle.onStopped((cancellation) => {
      this.requests.close(cancellation)
      this.#timeouts.close(cancellation)
      this.#conditions.close()
    })
  }

  /** Whether a condition must be evaluated more often than once per heartbeat interval. */
  get needsEveryTick(): boolean {
    return this.#conditions.size > this.#longSleeps
  }

  /** Whether anything is waiting for time to pass. */
  get hasDeadlines(): boolean {
    return this.requests.size + this.#timeouts.size + this.#conditions.size > 0
  }

  /** The work that was passed to {@link Tasks.spawn} and has not settled. */
  get spawned(): ReadonlySet<Promise<unknown>> {
    return this.#spawned
  }

  /** Schedules a pass. */
  wake(): void {
    this.#loop.wake()
  }

  context(timeoutMs: number, signal: AbortSignal | null = null): RequestContext {
    return { deadline: this.#options.clock.now() + timeoutMs, timeoutMs, signal }
  }

  /** Returns the context for a request of the node itself, which must not delay a stop. */
  backgroundContext(timeoutMs: number): RequestContext {
    return this.context(timeoutMs, this.#lifecycle.stopping)
  }

  /**
   * Tracks work that uses the storage or the state machine, so that neither is closed under it. A rejection
   * is fatal.
   */
  spawn(work: Promise<unknown>): Promise<unknown> {
    const task = work
      .catch((error: unknown) => this.#lifecycle.fail(error))
      .finally(() => this.#spawned.delete(task))
    this.#spawned.add(task)
    return task
  }

  /** Resolves after `ms` milliseconds, or when the node stops. */
  sleep(ms: number): Promise<void> {
    const isLong = ms >= this.#options.electionTimeoutMs
    if (isLong) this.#loop.startTimer()
    else this.#loop.setRate('every-tick')
    const slept = this.#conditions.sleep(ms)
    if (!isLong) return slept
    this.#longSleeps++
    return slept.finally(() => this.#longSleeps--)
  }

  /** Resolves once `condition` holds, or when the node stops. Rejects if `condition` throws. */
  when(condition: () => boolean): Promise<void> {
    this.#loop.setRate('every-tick')
    return this.#conditions.when(condition)
  }

  /**
   * Like {@link Tasks.when}, but resolves after `ms` milliseconds at the latest, without waiting for the next
   * tick.
   */
  async waitUpTo(ms: number, condition: () => boolean): Promise<void> {
    const { clock } = this.#options
    const deadline = clock.now() + ms
    const met = this.when(() => condition() || clock.now() >= deadline)
    if (ms > 0) await settlesWithin(clock, ms, met)
  }

  /** Runs `step` now and after each pass, until it returns true or the node stops. It must not throw. */
  repeat(step: () => boolean): void {
    void this.when(step)
  }

  /** Schedules a pass, and resolves when it has run or the node stops. */
  nextPass(): Promise<void> {
    this.#loop.wake()
    // A condition is evaluated at once, and then after each pass.
    let isWaiting = false
    const hasRun = this.#conditions.when(() => isWaiting)
    isWaiting = true
    return hasRun
  }

  /**
   * Like {@link Tasks.when}, but rejects with `toError(cancellation)` if the request is cancelled or the node
   * stops.
   */
  until(condition: () => boolean, context: RequestContext, toError: ToError): Promise<void> {
    let isSettled = false
    const met = this.when(() => isSettled || condition())
    return this.requests.race(context, met, toError).finally(() => (isSettled = true))
  }

  /** Settles like `promise`, or rejects with `toError(cancellation)` if the request is cancelled first. */
  race<T>(promise: Promise<T>, context: RequestContext, toError: ToError): Promise<T> {
    this.#loop.startTimer()
    return this.requests.race(context, promise, toError)
  }

  /** Like {@link Tasks.race}, for work that no caller is waiting for directly. */
  timeout<T>(promise: Promise<T>, timeoutMs: number, toError: ToError): Promise<T> {
    this.#loop.startTimer()
    return this.#timeouts.race(this.context(timeoutMs), promise, toError)
  }

  /**
   * Calls `watcher` after each pass until it returns true. Unlike a condition, it does not make the timer
   * fire at every tick.
   */
  watch(watcher: () => boolean): void {
    this.#watchers.push(watcher)
  }

  evaluate(): void {
    if (this.#watchers.length > 0) this.#watchers = this.#watchers.filter((watcher) => !watcher())
    this.#conditions.evaluate()
  }

  /**
   * Cancels the work whose deadline has passed. `explain` returns a known cause of delays, to include in the
   * errors.
   */
  expire(explain: () => string | null): void {
    if (!this.#isExpiring) this.#expireRequests(explain)
    this.#timeouts.expire(this.#options.clock.now())
  }

  #expireRequests(explain: () => string | null): void {
    const { clock, limits } = this.#options
    const isFinished = this.requests.expire(clock.now(), explain(), limits.maxTimeoutsPerTurn)
    this.#isExpiring = !isFinished
    if (this.#isExpiring) clock.defer(() => this.#expireRequests(explain))
  }
}
