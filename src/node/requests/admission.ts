/**
 * Admission control for one kind of request: measures the throughput under overload, and refuses the requests that cannot
 * complete in time at that rate. It does not need to know whether the state machine, a disk or a link is the bottleneck.
 *
 * Only a saturated node shows its capacity. One client that waits for each response may complete 500 commands per second
 * on a cluster that can do 100,000, and that rate would refuse a harmless burst. There is therefore no estimate, and no
 * refusal by estimate, until requests have been waiting and the throughput has stopped growing.
 *
 * A long queue absorbs a burst, but is of no use under a lasting overload, which only keeps it full (CoDel, RFC 8289). On a
 * fast node it then holds so many objects that garbage collection takes most of the time, so a standing queue is kept short.
 */

import { overloadedError, type RefusedError } from '../api/errors.ts'
import type { Config } from '../runtime/config.ts'
import type { Tasks } from '../runtime/tasks.ts'
import type { RequestContext } from '../runtime/waiters.ts'

type Options = Config<'clock' | 'tickMs' | 'limits'>

/** The throughput is still growing if it has risen within two intervals by this factor, as in BBR's startup. */
const growthFactor = 1.25
/** The estimate is the mean of this many intervals without the slowest, so that a single pause does not lower it. */
const intervals = 5
/** A new request must fit with this margin, so that it still fits after a small error of the estimate. */
const queueMargin = 1.2
/** The margin for starting a request. One that starts and then times out wastes capacity, and has an unknown outcome. */
const startMargin = 1.5
/** Requests exceed the capacity if this many arrive per completed one. Callers that wait for their responses never do. */
const excessFactor = 1.1
/** Several times the CPU time that a refusal costs. */
const delayPerRefusalMs = 0.025

export class Admission {
  readonly #options: Options
  readonly #tasks: Pick<Tasks, 'when'>
  /** The current interval, or `null` if the node is not overloaded. */
  #interval: { readonly startedAt: number; work: number; arrivals: number } | null = null
  #samples: readonly { readonly work: number; readonly ms: number }[] = []
  /** The work per millisecond, or `Infinity` while there is no estimate. */
  #rate = Infinity
  #saturatedAt = 0
  #refusedAt = -Infinity
  /** The number of consecutive intervals in which the requests have exceeded the capacity. */
  #excessIntervals = 0
  /** The rejection that is about to be delivered, and the number of requests that share it. */
  #refusal: Promise<never> | null = null
  #refused = 0
  /** The error for the requests that are refused until the next estimate. */
  #error: RefusedError | null = null

  constructor(options: Options, tasks: Pick<Tasks, 'when'>) {
    this.#options = options
    this.#tasks = tasks
  }

  /** Records that a request has to wait for capacity. */
  saturated(): void {
    this.#saturatedAt = this.#options.clock.now()
    this.#interval ??= { startedAt: this.#saturatedAt, work: 0, arrivals: 0 }
  }

  /** Records completed work. Returns whether there is a new estimate. */
  completed(work: number): boolean {
    const interval = this.#interval
    if (interval === null) return false
    const now = this.#options.clock.now()
    const ms = now - interval.startedAt
    interval.work += work
    if (ms < this.#intervalMs) return false
    this.#interval = { startedAt: now, work: 0, arrivals: 0 }
    this.#excessIntervals = interval.arrivals > excessFactor * interval.work ? this.#excessIntervals + 1 : 0
    if (interval.startedAt - this.#saturatedAt > 2 * this.#intervalMs) this.reset()
    else this.#sample(interval.work, ms)
    return this.#rate < Infinity
  }

  /** Forgets the estimate. */
  reset(): void {
    this.#interval = null
    this.#samples = []
    this.#rate = Infinity
    this.#excessIntervals = 0
  }

  /**
   * Returns the rejection for a new request that should not wait for the work `ahead` of it, or else `null`.
   * @param queued - the part of `ahead` that counts toward `maxStandingQueue`
   */
  check(context: RequestContext, ahead: number, queued = 0): Promise<never> | null {
    if (this.#interval === null) return null
    this.#interval.arrivals++
    // All earlier work is done, and the next may be much cheaper. After a refusal, however, the callers are about to retry.
    if (ahead === 0 && this.#options.clock.now() - this.#refusedAt > 2 * this.#intervalMs) this.reset()
    const error = this.#errorIfStanding(context, queued) ?? this.errorIfLate(context, queueMargin * ahead)
    return error === null ? null : this.refuse(error)
  }

  /** Returns an error if a request should not start behind the work that is `running`, or else `null`. */
  errorAtStart(context: RequestContext, running: number): RefusedError | null {
    return this.errorIfLate(context, startMargin * running)
  }

  /** Returns an error if the work `ahead` of a request is expected to last beyond its deadline, or else `null`. */
  errorIfLate({ deadline }: RequestContext, ahead: number): RefusedError | null {
    const waitMs = ahead / this.#rate
    if (waitMs === 0) return null
    const excessMs = this.#options.clock.now() + waitMs - deadline
    if (excessMs <= 0) return null
    this.saturated()
    this.#refusedAt = this.#saturatedAt
    // A new estimate may refuse a whole queue, and creating an error per request would block for seconds.
    return (this.#error ??= overloadedError(
      `The request cannot complete within its timeout, because it would wait about ${Math.ceil(waitMs)} ms for earlier ones, and has ${Math.max(0, Math.floor(waitMs - excessMs))} ms left`,
      Math.max(this.#intervalMs, excessMs),
    ))
  }

  /**
   * Returns a promise that rejects a few milliseconds later, with the error of the first request refused by then.
   *
   * A caller that retries an immediate rejection in a loop runs in microtasks only. No timer or socket would be served, so
   * the overload would never end and the node would lose its leadership. The delay grows with the number of requests
   * refused at its start, so that thousands of such callers still leave most of the time to the others. Later ones are not
   * retries. If they counted, a high rate of them would always cause the longest delay, and keep their callers in memory.
   */
  refuse(refusal: RefusedError): Promise<never> {
    const { clock, tickMs } = this.#options
    this.#refused++
    if (this.#refusal !== null) return this.#refusal
    const startedAt = clock.now()
    let delayMs: number | null = null
    const isDue = (): boolean => {
      const waitedMs = clock.now() - startedAt
      if (waitedMs < tickMs / 2) return false
      delayMs ??= Math.min(tickMs / 2 + this.#refused * delayPerRefusalMs, this.#intervalMs)
      return waitedMs >= delayMs
    }
    return (this.#refusal = this.#tasks.when(isDue).then(() => {
      this.#refusal = null
      this.#refused = 0
      throw refusal
    }))
  }

  /** An overload counts as a burst for half of a request's timeout, so that a caller can choose to wait through a long one. */
  #errorIfStanding({ timeoutMs }: RequestContext, queued: number): RefusedError | null {
    const { maxStandingQueue, maxBacklogMs } = this.#options.limits
    const excessMs = this.#excessIntervals * this.#intervalMs
    const isBurst = this.#rate === Infinity || excessMs < Math.max(maxBacklogMs, timeoutMs / 2)
    if (isBurst || queued < maxStandingQueue) return null
    return (this.#error ??= overloadedError(
      `Cannot accept the request, because requests have been arriving faster than they complete for ${excessMs} ms`,
      maxBacklogMs,
    ))
  }

  #sample(work: number, ms: number): void {
    const earlier = this.#samples.at(-2)
    const isGrowing = earlier === undefined || work / ms >= (growthFactor * earlier.work) / earlier.ms
    this.#samples = [...this.#samples, { work, ms }].slice(-intervals)
    if (isGrowing && this.#rate === Infinity) return
    const best = this.#samples.toSorted((a, b) => a.work / a.ms - b.work / b.ms).slice(1)
    this.#rate =
      best.reduce((sum, sample) => sum + sample.work, 0) / best.reduce((sum, sample) => sum + sample.ms, 0)
    this.#error = null
  }

  get #intervalMs(): number {
    return this.#options.limits.maxBacklogMs / 4
  }
}
