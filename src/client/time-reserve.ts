/**
 * Estimates the reserve: the time that a queued call must have left for `calls.ts` to send it. Under a
 * lasting overload, the oldest call of a queue is always about to time out. Without a reserve, every command
 * would be applied after its caller has given up.
 *
 * The member cannot prevent that. A client limits its calls in flight, so its own queue can grow while the
 * member has capacity to spare. At each response, the client therefore refuses the oldest queued calls that
 * have less time left than the reserve. It does not refuse them on arrival, because their callers would retry
 * sooner, and the retries would occupy the event loop.
 *
 * The estimate uses response times instead of the throughput, because even a call that times out yields a
 * response time.
 */

import type { RequestContext } from '../common/time/waiters.ts'

/** The least reserve, as a share of the timeout. It covers unforeseen pauses, such as garbage collection. */
const minShareOfTimeout = 0.1
const responseTimeFactor = 2

export class TimeReserve {
  /**
   * The peak of the recent response times. With n calls in flight, each response lowers it by 1/n, so it
   * falls to about a third per round trip.
   */
  #responseMs = 0

  msFor({ timeoutMs }: RequestContext): number {
    return Math.max(minShareOfTimeout * timeoutMs, responseTimeFactor * this.#responseMs)
  }

  /**
   * Records a response time. It counts only up to the reserve with which its call was sent, so the reserve
   * at most doubles per round trip. One long pause, such as an election, would otherwise make the client
   * refuse queued calls that have plenty of time.
   * @param inFlight - the number of calls in progress, including this one
   */
  record(responseMs: number, reservedMs: number, inFlight: number): void {
    this.#responseMs = Math.max(Math.min(responseMs, reservedMs), this.#responseMs * (1 - 1 / inFlight))
  }
}
