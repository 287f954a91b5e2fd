/**
 * Limits the time and the log lines that one process spends on the failing timers of one machine. The backoff
 * of each timer does not suffice: a million such timers, or a few whose handler is too slow, would still
 * occupy the leader all the time.
 */

/**
 * A pause lasts this many times as long as the failed batch, so retries take about 2% of the time at most.
 */
const pauseFactor = 50
/** Lets the retries that fall due at nearly the same time share a log entry. */
const minPauseMs = 100
const logIntervalMs = 10_000

/** All times are the cluster's `elapsed`: how long it has run, by monotonic clocks. */
export class RetryLimiter {
  /** No timer is retried before this time. Only `pause` changes it. */
  resumesAt = 0
  #nextLogAt = 0

  /**
   * Starts a pause after a batch of timers in which a handler has failed. A pause is never extended, so
   * retries cannot starve.
   */
  pause(now: number, batchMs: number): void {
    if (now >= this.resumesAt) this.resumesAt = now + Math.max(minPauseMs, pauseFactor * batchMs)
  }

  /** Calls `write`, unless another failure was logged recently. */
  log(now: number, write: () => void): void {
    if (now < this.#nextLogAt) return
    this.#nextLogAt = now + logIntervalMs
    write()
  }
}
