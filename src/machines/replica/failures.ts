/**
 * Only the leader initializes a machine's data, migrates it, and runs its timer handlers. This file remembers
 * which of that work has failed in this process, so that the process does not repeat that work at once, even
 * in a later term. This state is not replicated, because another process may have corrected code.
 */

import type { Clock } from '../../common/time/clock.ts'
import { RetryLimiter } from './retry-limiter.ts'

/** Identifies a migration, or the handler of a timer by the timer's due time and key. */
export type Work = 'migration' | `timer ${number} ${string}`

const firstRetryDelayMs = 5000

export class LeaderFailures {
  readonly timerRetries: RetryLimiter = new RetryLimiter()
  /** Whether the result of the machine's `state()` was too large for a log entry, so it is not retried. */
  areInitialValuesTooLarge = false
  /** The version of the migration that last failed, or 0. */
  failedVersion = 0
  /**
   * The latest work that exceeded `maxCommandMs`. It fails without running the next time, because blocking
   * again could cost the leader its term before the failure is committed.
   */
  slowWork: Work | null = null
  readonly #onMigrationRetry: () => void
  #retryDelayMs = firstRetryDelayMs
  #cancelRetry: (() => void) | null = null

  /** @param onMigrationRetry - called when a migration that was too slow may run again */
  constructor(onMigrationRetry: () => void) {
    this.#onMigrationRetry = onMigrationRetry
  }

  /**
   * Forgets the failure of a slow migration after a delay, because the process may only have been paused. The
   * delay doubles without a limit, since a migration that is always too slow blocks the leader each time.
   */
  scheduleMigrationRetry(clock: Clock): void {
    this.#cancelRetry ??= clock.setTimer(this.#retryDelayMs, () => {
      this.#cancelRetry = null
      this.#retryDelayMs *= 2
      this.failedVersion = 0
      if (this.slowWork === 'migration') this.slowWork = null
      this.#onMigrationRetry()
    })
  }

  cancelMigrationRetry(): void {
    this.#cancelRetry?.()
  }
}
