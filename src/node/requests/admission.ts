/**
 * Admission control for one kind of request: measures the throughput under overload, and refuses the requests that cannot
 * complete in time at that rate. It does not need to know whether the state machine, a disk or a link is the bottleneck.
 *
 * Only a saturated node shows its capacity. One client that waits for each response may complete 500 commands per second
 * on a cluster that can do 100,000, and that rate would refuse a harmless burst. There is therefore no estimate, and no
 * refusal by estimate, until requests have been waiting and the throughput has stopped growing.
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
/** Several times the CPU time that a refusal costs. */
const delayPerRefusalMs = 0.025

export class Admission {
  readonly #options: Options
  readonly #tasks: Pick<Tasks, 'when'>
  /** The current interval, or `null` if the node is not overloaded. */
  #interval: { readonly startedAt: number; work: number } | null = null
  #samples: readonly { readonly work: number; readonly ms: number }[] = []
  /** The work per millisecond, or `Infinity` while there is no estimate. */
  #rate = Infinity
  #saturatedAt = 0
  /** The rejection that is about to be delivered, and the number of requests that share it. */
  #refusal: Promise<never> | null = null
  #refused = 0
  /** The error for the requests that are too late by the current estimate. */
  #error: RefusedError | null = null

  constructor(options: Options, tasks: Pick<Tasks, 'when'>) {
    this.#options = options
    this.#tasks = tasks
  }

  /** Records that a request has to wait for capacity. */
  saturated(): void {
    this.#saturatedAt = this.#options.clock.now()
    this.#interval ??= { startedAt: this.#saturatedAt, work: 0 }
  }

  /** Records completed work. Returns whether there is a new estimate. */
  completed(work: number): boolean {
    const interval = this.#interval
    if (interval === null) return false
    const now = this.#options.clock.now()
    const ms = now - interval.startedAt
    interval.work += work
    if (ms < this.#intervalMs) return false
    this.#interval = { startedAt: now, work: 0 }
    if (interval.startedAt - this.#saturatedAt > 2 * this.#intervalMs) this.reset()
    else this.#sample(interval.work, ms)
    return this.#rate < Infinity
  }

  /** Forgets the estimate. */
  reset(): void {
    this.#interval = null
    this.#samples = []
    this.#rate = Infinity
  }

  /** Returns the rejection for a new request that cannot complete in time after the work `ahead` of it, or else `null`. */
  check(context: RequestContext, ahead: number): Promise<never> | null {
    if (this.#interval === null) return null
    if (ahead === 0 && this.#options.clock.now() - this.#saturatedAt > 2 * this.#intervalMs) this.reset()
    const error = this.errorIfLate(context, queueMargin * ahead)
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
   * the overload would never end and the node would lose its leadership. The delay grows with the number of refused
   * requests, so that thousands of such callers still leave most of the time to the others.
   */
  refuse(refusal: RefusedError): Promise<never> {
    const { clock, tickMs } = this.#options
    this.#refused++
    if (this.#refusal !== null) return this.#refusal
    const startedAt = clock.now()
    const delayMs = (): number => Math.min(tickMs / 2 + this.#refused * delayPerRefusalMs, this.#intervalMs)
    return (this.#refusal = this.#tasks
      .when(() => clock.now() - startedAt >= delayMs())
      .then(() => {
        this.#refusal = null
        this.#refused = 0
        throw refusal
      }))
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
