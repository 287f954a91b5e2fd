/** Runs any number of drivers on one timer and one deferred callback. */

import { type Clock, timeSliceMs } from './clock.ts'

/** The largest number of tickers at which paced callbacks still run at full speed. */
const maxTickers = 1000
/** The paced callbacks per tick. The minimum guarantees progress on a host whose groups are all busy. */
const pacing = { min: 4, max: 100 }

/** Added to the budget for each further driver. With a fixed budget, the heartbeats of many groups would starve their commands. */
const extraBudgetMs = 0.05

/** With several ticks per heartbeat, a timer that fires a tick late hardly delays the heartbeat. */
export const ticksPerHeartbeat = 5

export class Scheduler {
  /** The time left for commands and queries in this turn of the event loop, for all drivers together. */
  budgetMs: number = timeSliceMs
  readonly #clock: Clock
  readonly #tickMs: number
  /** The value tells whether a ticker needs every tick. */
  readonly #tickers = new Map<() => void, boolean>()
  #heartbeatAt = -Infinity
  readonly #paced = new Set<() => void>()
  #deferred: (() => void)[] = []
  #cancelTimer: (() => void) | null = null

  constructor(clock: Clock, tickMs: number) {
    this.#clock = clock
    this.#tickMs = tickMs
  }

  /** Invokes `callback` after the other input of this turn of the event loop. Callbacks run in order, within the budget. */
  defer(callback: () => void): void {
    if (this.#deferred.push(callback) === 1) this.#clock.defer(this.#runDeferred)
  }

  /** Invokes `ticker` until it is removed: at each tick, or else once per heartbeat interval, together with all such tickers. */
  add(ticker: () => void, needsEveryTick = true): void {
    this.#tickers.set(ticker, needsEveryTick)
    this.#updateTimer()
  }

  /** Invokes `callback` once at a later tick. A limited number run per tick, so that elections do not all start at once. */
  pace(callback: () => void): void {
    this.#paced.add(callback)
    this.#updateTimer()
  }

  /** Removes a ticker or a paced callback. */
  remove(callback: () => void): void {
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
    this.#cancelTimer = null
    this.#updateTimer()
    let count = Math.max(pacing.min, Math.min(pacing.max, maxTickers - this.#tickers.size))
    for (const callback of this.#paced) {
      if (count-- === 0) break
      this.remove(callback)
      callback()
    }
    const now = this.#clock.now()
    const isHeartbeat = now >= this.#heartbeatAt
    if (isHeartbeat) this.#heartbeatAt = now + (ticksPerHeartbeat - 0.1) * this.#tickMs
    for (const [ticker, needsEveryTick] of this.#tickers) if (needsEveryTick || isHeartbeat) ticker()
  }

  #updateTimer(): void {
    if (this.#tickers.size + this.#paced.size > 0)
      this.#cancelTimer ??= this.#clock.setTimer(this.#tickMs, this.#tick)
    else {
      this.#cancelTimer?.()
      this.#cancelTimer = null
    }
  }
}
