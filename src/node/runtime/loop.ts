/** Schedules the passes and the timer of one node. */

import type { Config } from './config.ts'
import type { Lifecycle } from './lifecycle.ts'

/** How often the timer of a node fires. */
export type TimerRate = 'off' | 'every-heartbeat' | 'every-tick'

export class Loop {
  readonly #options: Config<'scheduler'>
  readonly #lifecycle: Lifecycle
  #onPass = (): void => {}
  #onTimer = (): void => {}
  #rate: TimerRate = 'off'
  #isPassScheduled = false

  constructor(options: Config<'scheduler'>, lifecycle: Lifecycle) {
    this.#options = options
    this.#lifecycle = lifecycle
    lifecycle.onRemoved(() => this.wake())
    lifecycle.onStopped(() => options.scheduler.remove(this.runTimer))
  }

  get rate(): TimerRate {
    return this.#rate
  }

  get isPassScheduled(): boolean {
    return this.#isPassScheduled
  }

  /** Sets the callbacks. Nothing is scheduled until the node has started. */
  attach(onPass: () => void, onTimer: () => void): void {
    this.#onPass = onPass
    this.#onTimer = onTimer
  }

  replaceTimer(onTimer: () => void): void {
    this.#onTimer = onTimer
  }

  /** Schedules a pass after the other input of this turn of the event loop, so that it is all handled together. */
  wake(): void {
    if (this.#isPassScheduled || !this.#lifecycle.isStarted) return
    this.#isPassScheduled = true
    this.startTimer()
    this.#options.scheduler.defer(this.#runPass)
  }

  /** Starts the timer at the lowest rate, unless it is running. */
  startTimer(): void {
    if (this.#rate === 'off') this.setRate('every-heartbeat')
  }

  setRate(rate: TimerRate): void {
    if (rate === this.#rate || !this.#lifecycle.isStarted) return
    const { scheduler } = this.#options
    this.#rate = rate
    if (rate === 'off') scheduler.remove(this.runTimer)
    else scheduler.add(this.runTimer, rate === 'every-tick')
  }

  /** Does the work of the timer now. */
  readonly runTimer = (): void => this.#onTimer()

  readonly #runPass = (): void => {
    this.#isPassScheduled = false
    this.#onPass()
  }
}
