/** Runs any number of drivers on one timer and one deferred callback. */

import { type Clock, ticksPerHeartbeat, timeSliceMs } from '../api/clock.ts'

/** The number of awake replicas above which further ones are admitted slowly. */
const maxTickers = 500
/** The replicas that are admitted per tick. The minimum guarantees progress on a host whose groups are all busy. */
const admissions = { min: 2, max: 25 }

/** Added to the budget for each further driver. With a fixed budget, the heartbeats of many groups would starve their commands. */
const extraBudgetMs = 0.05

export class Scheduler {
  /** The time left for commands and queries in this turn of the event loop, for all drivers together. */
  budgetMs: number = timeSliceMs
  readonly #clock: Clock
  readonly #tickMs: number
  readonly #tickers = new Set<() => void>()
  /** Those of the tickers that need every tick. */
  readonly #preciseTickers = new Set<() => void>()
  #isLate = false
  #heartbeatAt = -Infinity
  readonly #paced = new Set<() => void>()
  #deferred: (() => void)[] = []
  #timer: { readonly dueAt: number; readonly cancel: () => void } | null = null

  constructor(clock: Clock, tickMs: number) {
    this.#clock = clock
    this.#tickMs = tickMs
  }

  /**
   * The number of replicas that may be resumed or created in this tick. It drops under load, because elections that take
   * longer than their timeout only cause more elections.
   */
  get admissions(): number {
    const room = this.#isLate ? 0 : maxTickers - this.#tickers.size
    return Math.max(admissions.min, Math.min(admissions.max, room))
  }

  /** Invokes `callback` after the other input of this turn of the event loop. Callbacks run in order, within the budget. */
  defer(callback: () => void): void {
    if (this.#deferred.push(callback) === 1) this.#clock.defer(this.#runDeferred)
  }

  /** Invokes `ticker` until it is removed: at each tick, or else once per heartbeat interval, together with all such tickers. */
  add(ticker: () => void, needsEveryTick = true): void {
    this.#tickers.add(ticker)
    if (needsEveryTick) this.#preciseTickers.add(ticker)
    else this.#preciseTickers.delete(ticker)
    this.#updateTimer()
  }

  /** Invokes `callback` once at a later tick. {@link Scheduler.admissions} of them run per tick. */
  pace(callback: () => void): void {
    this.#paced.add(callback)
    this.#updateTimer()
  }

  /** Removes a ticker or a paced callback. */
  remove(callback: () => void): void {
    this.#preciseTickers.delete(callback)
    if (this.#tickers.delete(callback) || this.#paced.delete(callback)) this.#updateTimer()
  }

  readonly #runDeferred = (): void => {
    const callbacks = this.#deferred
    this.#deferred = []
    this.budgetMs = timeSliceMs + extraBudgetMs * (callbacks.length - 1)
    let next = 0
    while (next < callbacks.length && this.budgetMs > 0) callbacks[next++]?.()
    if (next === callbacks.length) return
    if (this.#deferred.length === 0) this.#clock.defer(this.#runDeferred)
    // The remaining callbacks precede those of the drivers that have used up the budget.
    this.#deferred = callbacks.slice(next).concat(this.#deferred)
  }

  readonly #tick = (): void => {
    const now = this.#clock.now()
    this.#isLate = now - (this.#timer?.dueAt ?? now) > this.#tickMs
    this.#timer = null
    const isHeartbeat = now >= this.#heartbeatAt - this.#tickMs / 2
    if (isHeartbeat) this.#heartbeatAt = now + ticksPerHeartbeat * this.#tickMs
    this.#updateTimer()
    let count = this.admissions
    for (const callback of this.#paced) {
      if (count-- === 0) break
      this.remove(callback)
      callback()
    }
    for (const ticker of isHeartbeat ? this.#tickers : this.#preciseTickers) ticker()
  }

  #updateTimer(): void {
    const isEmpty = this.#tickers.size + this.#paced.size === 0
    const isPrecise = this.#preciseTickers.size + this.#paced.size > 0
    if (!isEmpty && !isPrecise && this.#timer !== null) return
    const now = this.#clock.now()
    const delayMs = isPrecise ? this.#tickMs : Math.max(this.#tickMs, this.#heartbeatAt - now)
    if (!isEmpty && (this.#timer?.dueAt ?? Infinity) <= now + delayMs) return
    this.#timer?.cancel()
    this.#timer = isEmpty ? null : { dueAt: now + delayMs, cancel: this.#clock.setTimer(delayMs, this.#tick) }
  }
}
