/**
 * Estimates the reserve: the time that a queued call must have left for `calls.ts` to send it. Under a
 * lasting overload, the oldest call of a queue is always about to time out. Without a reserve, every command
 * would be applied after its caller has given up.
 *
 * A client has a fixed window, so its own queue can grow while its member has capacity to spare. At each
 * response, it refuses the calls at the head of the queue that lack the reserve. The estimate uses response
 * times instead of the throughput, because calls that time out also measure them. No call is refused at its
 * arrival because of an estimate: the callers of a service would retry sooner, and their retries would occupy
 * its event loop.
 */

import type { RequestContext } from '../common/time/waiters.ts'

/** Covers a pause that earlier responses do not predict, such as a garbage collection. */
const minShareOfTimeout = 0.1
const responseTimeFactor = 2

export class TimeReserve {
  /** The peak of the recent response times. It decays by a factor of about e per round trip. */
  #responseMs = 0

  msFor({ timeoutMs }: RequestContext): number {
    return Math.max(minShareOfTimeout * timeoutMs, responseTimeFactor * this.#responseMs)
  }

  /**
   * Records a response time. It counts only up to the reserve with which its call was sent, so the reserve
   * at most doubles per round trip. One long pause, such as an election, would otherwise refuse the rest of a
   * burst that has plenty of time.
   * @param inFlight - the number of calls in progress, including this one
   */
  record(responseMs: number, reservedMs: number, inFlight: number): void {
    this.#responseMs = Math.max(Math.min(responseMs, reservedMs), this.#responseMs * (1 - 1 / inFlight))
  }
}
