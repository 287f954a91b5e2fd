/** The time after which a missing response suggests that a message was lost. Used for reads and for RPCs. */

import type { Config } from './config.ts'

type Options = Config<'heartbeatIntervalMs' | 'electionTimeoutMs'>

/** Follows the recent response times, so that distance and overload do not cause further messages. */
export class RetryDelay {
  readonly #options: Options
  #latestMs = 0
  /** The lower of the two latest response times. */
  #usualMs = 0

  constructor(options: Options) {
    this.#options = options
  }

  /** Records a response time. One slow response has no effect, because a loss may have caused it. */
  record(ms: number): void {
    this.#usualMs = Math.min(ms, this.#latestMs)
    this.#latestMs = ms
  }

  /**
   * Returns a heartbeat interval more than a response usually takes, doubled for each retry, and at most an
   * election timeout.
   */
  after(retries: number): number {
    const { heartbeatIntervalMs, electionTimeoutMs } = this.#options
    return Math.min((heartbeatIntervalMs + this.#usualMs) * 2 ** retries, electionTimeoutMs)
  }
}
