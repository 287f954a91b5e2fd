/**
 * Decides which requests are refused at the two ends of a queue: when they arrive, and when they are about to
 * start. Proposals and queries each have a load shedder. The decision needs only the throughput, regardless
 * of whether the state machine, a disk or a link is the bottleneck.
 *
 * The throughput is the work that completes per millisecond. The unit of work is one query, or one small
 * command (a large command counts as several). The throughput is measured in consecutive intervals, and only
 * while requests have to wait:
 *
 * ```text
 * Stage      `#interval`  `#throughput`  Begins when                  Refuses for a deadline
 * ─────────  ───────────  ─────────────  ───────────────────────────  ──────────────────────
 * idle       null         Infinity       `reset` is called            no
 * measuring  set          Infinity       a request has to wait        no
 * estimated  set          the estimate   the throughput stops rising  yes
 * ```
 *
 * A request is never refused between its arrival and its start. The throughput is an estimate, and a single
 * pause of the network can lower the estimate. Applying the estimate to the whole queue would then refuse
 * most of a burst that has plenty of time to finish.
 */

import { overloadedError, type RefusedError } from '../../common/api/errors.ts'
import type { RequestContext } from '../../common/time/waiters.ts'
import type { Config } from '../runtime/config.ts'

/**
 * As in BBR's startup, the capacity is known once the best throughput has not risen by this factor for
 * `steadyIntervals`.
 */
const growthFactor = 1.25
const steadyIntervals = 2
/** The estimate is the best throughput in this many intervals, so that a pause does not lower it. */
const maxSamples = 4
/** On arrival, the expected wait is multiplied by this factor, because the estimate is optimistic. */
const arrivalMargin = 1.25
/**
 * The factor for starting a request is higher, because a request that starts and then times out wastes
 * capacity, and has an unknown outcome.
 */
const startMargin = 1.5
/**
 * Requests exceed the capacity if this many arrive per completed request. Callers that wait for their
 * responses never reach this ratio.
 */
const excessFactor = 1.1
/** `maxBacklogMs` is the time within which submitted commands should be applied. */
const intervalsPerMaxBacklog = 4
/** A wait or a refusal counts as recent for this many intervals. */
const recentIntervals = 2

export class LoadShedder {
  readonly #options: Config<'clock' | 'limits'>
  /** The current interval, or `null` if no request has had to wait recently. */
  #interval: { readonly startedAt: number; work: number; arrivals: number } | null = null
  /** The throughput in the latest intervals. */
  #samples: readonly number[] = []
  /** The estimate, or `Infinity` while there is none, so that every wait is expected to be 0. */
  #throughput = Infinity
  /** When a request last had to wait. */
  #saturatedAt = 0
  /** When a request was last refused because of its deadline. */
  #refusedAt = -Infinity
  /** The time for which requests have been arriving faster than they complete. */
  #excessMs = 0
  /** Shared by the refusals of one interval, because creating an error is slow. */
  #error: RefusedError | null = null

  constructor(options: Config<'clock' | 'limits'>) {
    this.#options = options
  }

  /**
   * Records that a request has to wait for capacity. The throughput is measured only then: one client that
   * waits for each response may complete 500 commands per second on a cluster that can do 100,000.
   */
  saturated(): void {
    this.#saturatedAt = this.#options.clock.now()
    this.#interval ??= { startedAt: this.#saturatedAt, work: 0, arrivals: 0 }
  }

  /** Records completed work, and updates the estimate at the end of an interval. */
  completed(work: number): void {
    const interval = this.#interval
    if (interval === null) return
    const now = this.#options.clock.now()
    const ms = now - interval.startedAt
    interval.work += work
    if (ms < this.#intervalMs) return
    // No request has had to wait for a while, so the throughput no longer shows the capacity.
    if (interval.startedAt - this.#saturatedAt > recentIntervals * this.#intervalMs) return this.reset()
    this.#interval = { startedAt: now, work: 0, arrivals: 0 }
    this.#error = null
    const isExcess = interval.arrivals > excessFactor * interval.work
    this.#excessMs = isExcess ? this.#excessMs + this.#intervalMs : 0
    this.#addSample(interval.work / ms)
  }

  #addSample(throughput: number): void {
    this.#samples = [...this.#samples, throughput].slice(-maxSamples)
    const best = Math.max(...this.#samples)
    const earlierBest = Math.max(0, ...this.#samples.slice(0, -steadyIntervals))
    // Only the first estimate waits until the throughput has stopped rising.
    if (this.#throughput < Infinity || best < growthFactor * earlierBest) this.#throughput = best
  }

  /** Forgets the estimate, and stops measuring. */
  reset(): void {
    this.#interval = null
    this.#samples = []
    this.#throughput = Infinity
    this.#excessMs = 0
  }

  /**
   * Counts a new request. Returns an error if it should not wait for the work `ahead` of it, or else `null`.
   * @param queued - the part of `ahead` that counts toward `maxStandingQueue`, the limit of the queue in a
   * lasting overload
   */
  checkArrival(context: RequestContext, ahead: number, queued: number): RefusedError | null {
    if (this.#interval === null) return null
    this.#interval.arrivals++
    // Once all earlier work is done, the estimate is discarded, because the next work may be much cheaper. It
    // is kept after a recent refusal, because the refused callers are about to retry.
    if (ahead === 0 && this.#options.clock.now() - this.#refusedAt > recentIntervals * this.#intervalMs)
      this.reset()
    return this.#checkStandingQueue(context, queued) ?? this.checkDeadline(context, arrivalMargin * ahead)
  }

  /**
   * Returns an error if a request should not start, or else `null`.
   *
   * A request always starts if nothing is running. Only completed work corrects the estimate. After a period
   * of very slow requests, every later request would otherwise be refused, however fast it is.
   * @param running - the work in progress
   * @param joining - further work that is about to start
   */
  checkStart(context: RequestContext, running: number, joining = 0): RefusedError | null {
    return running === 0 ? null : this.checkDeadline(context, startMargin * (running + joining))
  }

  /**
   * Returns an error if the work `ahead` of a request is expected to last beyond its deadline, or else
   * `null`. A refusal counts as saturation, so that the measurement continues.
   */
  checkDeadline({ deadline }: RequestContext, ahead: number): RefusedError | null {
    const waitMs = ahead / this.#throughput
    if (waitMs === 0) return null
    const leftMs = deadline - this.#options.clock.now()
    if (waitMs <= leftMs) return null
    this.saturated()
    this.#refusedAt = this.#saturatedAt
    return (this.#error ??= overloadedError(
      `The request cannot complete within its timeout, because it would wait about ${Math.ceil(waitMs)} ms for earlier ones, and has ${Math.max(0, Math.floor(leftMs))} ms left`,
      Math.max(this.#intervalMs, waitMs - leftMs),
    ))
  }

  /**
   * Returns an error if the queue is standing, that is, long because of a lasting overload, or else `null`.
   *
   * A long queue absorbs a burst, but is of no use under a lasting overload, which only keeps it full (CoDel,
   * RFC 8289). On a fast node the queue then holds so many objects that garbage collection takes most of the
   * time, so a standing queue is kept short. An overload counts as a burst for half of a request's timeout,
   * so that a caller can choose to wait through a long burst.
   */
  #checkStandingQueue({ timeoutMs }: RequestContext, queued: number): RefusedError | null {
    const { maxStandingQueue, maxBacklogMs } = this.#options.limits
    if (this.#excessMs < Math.max(maxBacklogMs, timeoutMs / 2) || queued < maxStandingQueue) return null
    return (this.#error ??= overloadedError(
      `Cannot accept the request, because requests have been arriving faster than they complete for ${this.#excessMs} ms`,
      maxBacklogMs,
    ))
  }

  get #intervalMs(): number {
    return this.#options.limits.maxBacklogMs / intervalsPerMaxBacklog
  }
}
