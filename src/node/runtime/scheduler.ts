/**
 * Runs the passes and the timers of any number of nodes on one deferred callback and one timer.
 *
 * Each of the two runs for a limited time, and leaves the rest for the next turn of the event loop. If a busy host ran all
 * that is due, a turn could outlast an election timeout. Its peers would miss its keepalives and hold an election in every
 * group that it leads, and that work would make the next turns longer still.
 */

import { detached } from '../util/async-context.ts'
import { type Clock, ticksPerHeartbeat, timeSliceMs } from '../util/clock.ts'

/** Added to the budget for each further node. With a fixed budget, the heartbeats of many nodes would starve their commands. */
const extraBudgetMs = 0.05
const maxTicksPerTurn = 2

export class Scheduler {
  readonly #clock: Clock
  readonly #tickMs: number
  readonly #timers = new Set<() => void>()
  /** Those of the timers that need every tick. */
  readonly #preciseTimers = new Set<() => void>()
  /** The timers for which no time was left, and which wait among the deferred callbacks. */
  readonly #overdue = new Set<() => void>()
  #budgetMs = timeSliceMs
  /** Whether callbacks have been postponed for lack of time since the latest tick. */
  #isBehind = false
  #isLate = false
  #postponed = 0
  #heartbeatAt = -Infinity
  #deferred: (() => void)[] = []
  #timer: { readonly dueAt: number; readonly cancel: () => void } | null = null

  constructor(clock: Clock, tickMs: number) {
    this.#clock = clock
    this.#tickMs = tickMs
  }

  /** Whether the latest tick was more than a tick late, or the work before it did not fit in one turn. */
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

  /** Invokes `callback` until it is removed: at each tick, or else once per heartbeat interval. The oldest ones run first. */
  add(callback: () => void, needsEveryTick = true): void {
    this.#timers.add(callback)
    if (needsEveryTick) this.#preciseTimers.add(callback)
    else this.#preciseTimers.delete(callback)
    this.#updateTimer()
  }

  remove(callback: () => void): void {
    this.#preciseTimers.delete(callback)
    this.#overdue.delete(callback)
    if (this.#timers.delete(callback)) this.#updateTimer()
  }

  readonly #runDeferred = (): void => {
    const callbacks = this.#deferred
    this.#deferred = []
    this.#budgetMs = timeSliceMs + extraBudgetMs * (callbacks.length - 1)
    let next = 0
    const startedAt = this.#clock.now()
    do detached(callbacks[next++] as () => void)
    while (next < callbacks.length && this.hasBudget && this.#hasTime(startedAt))
    this.#postponed = callbacks.length - next
    if (next === callbacks.length) return
    if (this.#deferred.length === 0) this.#clock.defer(this.#runDeferred)
    // The remaining callbacks precede those of the nodes that have used up the budget.
    this.#deferred = callbacks.slice(next).concat(this.#deferred)
  }

  readonly #tick = (): void => {
    const now = this.#clock.now()
    this.#isLate = now - (this.#timer?.dueAt ?? now) > this.#tickMs || this.#isBehind
    this.#isBehind = false
    this.#timer = null
    const isHeartbeat = now >= this.#heartbeatAt - this.#tickMs / 2
    if (isHeartbeat) this.#heartbeatAt = now + ticksPerHeartbeat * this.#tickMs
    this.#updateTimer()
    for (const callback of isHeartbeat ? this.#timers : this.#preciseTimers) {
      if (this.#overdue.has(callback)) continue
      if (this.#hasTime(now)) detached(callback)
      else this.#postpone(callback)
    }
  }

  #postpone(timer: () => void): void {
    this.#overdue.add(timer)
    this.defer(() => this.#overdue.delete(timer) && timer())
  }

  #hasTime(startedAt: number): boolean {
    const hasTime = this.#clock.now() - startedAt < maxTicksPerTurn * this.#tickMs
    this.#isBehind ||= !hasTime
    return hasTime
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
