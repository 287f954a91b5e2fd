/**
 * Schedules the next attempt at a migration that was too slow in this process, which may only have been
 * paused. The delay doubles without a limit, because a migration that is always too slow blocks the leader
 * in each attempt.
 */

import type { Clock } from '../../common/time/clock.ts'

const firstDelayMs = 5000

export class MigrationRetry {
  readonly #retry: () => void
  #delayMs = firstDelayMs
  #cancelTimer: (() => void) | null = null

  constructor(retry: () => void) {
    this.#retry = retry
  }

  /** Has no effect while an attempt is scheduled. */
  schedule(clock: Clock): void {
    this.#cancelTimer ??= clock.setTimer(this.#delayMs, () => {
      this.#cancelTimer = null
      this.#delayMs *= 2
      this.#retry()
    })
  }

  cancel(): void {
    this.#cancelTimer?.()
  }
}
