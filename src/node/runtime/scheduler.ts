/** Runs the passes and the timers of any number of nodes on one deferred callback and one timer. */

import { detached } from '../util/async-context.ts'
import { type Clock, ticksPerHeartbeat, timeSliceMs } from '../util/clock.ts'

/** Added to the budget for each further node. With a fixed budget, the heartbeats of many nodes would starve their commands. */
const extraBudgetMs = 0.05

export class Scheduler {
  readonly #clock: Clock
  readonly #tickMs: number
  readonly #timers = new Set<() => void>()
  /** Those of the timers that need every tick. */
  readonly #preciseTimers = new Set<() => void>()
  #budgetMs = timeSliceMs
  #isLate = false
  #postponed = 0
  #heartbeatAt = -Infinity
  #deferred: (() => void)[] = []
  #timer: { readonly dueAt: number; readonly cancel: () => void } | null = null

  constructor(clock: Clock, tickMs: number) {
    this.#clock = clock
    this.#tickMs = tickMs
  }

  /** The number of callbacks that were passed to {@link Scheduler.add}. */
  get size(): number {
    return this.#timers.size
  }

  /** Whether the latest tick was more than a tick late. */
  get isLate(): boolean {
    return this.#isLate
  }

  /** Whether time is left for commands and queries in this turn of the event loop. All nodes share it. */
  get hasBudget(): boolean {
    return this.#budgetMs > 0
  }

  /** The number of passes for which no time was left in the latest turn. */
  get postponed(): number {
    return this.#postponed
  }

  spend(ms: number): void {
    this.#budgetMs -= ms
  }

  /** Invokes `callback` after the other input of this turn of the event loop. Callbacks run in order, within the budget. */
  defer(callback: () => void): void {
    if (this.#deferred.push(callback) === 1) this.#clock.defer(this.#runDeferred)
  }

  /** Invokes `callback` until it is removed: at each tick, or else once per heartbeat interval, together with all others. */
  add(callback: () => void, needsEveryTick = true): void {
    this.#timers.add(callback)
    if (needsEveryTick) this.#preciseTimers.add(callback)
    else this.#preciseTimers.delete(callback)
    this.#updateTimer()
  }

  remove(callback: () => void): void {
    this.#preciseTimers.delete(callback)
    if (this.#timers.delete(callback)) this.#updateTimer()
  }

  readonly #runDeferred = (): void => {
    const callbacks = this.#deferred
    this.#deferred = []
    this.#budgetMs = timeSliceMs + extraBudgetMs * (callbacks.length - 1)
    let next = 0
    while (next < callbacks.length && this.hasBudget) detached(callbacks[next++] as () => void)
    this.#postponed = callbacks.length - next
    if (next === callbacks.length) return
    if (this.#deferred.length === 0) this.#clock.defer(this.#runDeferred)
    // The remaining callbacks precede those of the nodes that have used up the budget.
    this.#deferred = callbacks.slice(next).concat(this.#deferred)
  }

  readonly #tick = (): void => {
    const now = this.#clock.now()
    this.#isLate = now - (this.#timer?.dueAt ?? now) > this.#tickMs
    this.#timer = null
    const isHeartbeat = now >= this.#heartbeatAt - this.#tickMs / 2
    if (isHeartbeat) this.#heartbeatAt = now + ticksPerHeartbeat * this.#tickMs
    this.#updateTimer()
    for (const callback of isHeartbeat ? this.#timers : this.#preciseTimers) detached(callback)
  }

  #updateTimer(): void {
    const isEmpty = this.#timers.size === 0
    const isPrecise = this.#preciseTimers.size > 0
    if (!isEmpty && !isPrecise && this.#timer !== null) return
    const now = this.#clock.now()
    const delayMs = isPrecise ? this.#tickMs : Math.max(this.#tickMs, this.#heartbeatAt - now)
    if (!isEmpty && (this.#timer?.dueAt ?? Infinity) <= now + delayMs) return
    this.#timer?.cancel()
    this.#timer = isEmpty
      ? null
      : { dueAt: now + delayMs, cancel: detached(() => this.#clock.setTimer(delayMs, this.#tick)) }
  }
}
