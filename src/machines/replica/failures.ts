/**
 * What has failed for one machine while this process was the leader, so that the process does not repeat it
 * at once. This state is not replicated, because another process may have corrected code. Unlike the draft,
 * it outlasts a term.
 */

import type { Clock } from '../../common/time/clock.ts'
import { RetryLimiter } from './retry-limiter.ts'

/** Identifies a run of the application's code. A timer has its due time and its key. */
export type Work = 'migration' | `timer ${number} ${string}`

const firstRetryDelayMs = 5000

export class LeaderFailures {
  readonly timerRetries: RetryLimiter = new RetryLimiter()
  /** Whether the initial values have not fitted into an effect. */
  areInitialValuesTooLarge = false
  /** The version of the migration that last failed, or 0. */
  failedVersion = 0
  /** The latest work that was too slow. */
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
