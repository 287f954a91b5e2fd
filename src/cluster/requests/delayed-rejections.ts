/**
 * Delivers the refusals of an overloaded node after a short delay, and reports them to the health check.
 * Proposals and reads each have an instance, for the requests that they refuse on arrival.
 */

import type { RefusedError } from '../../common/api/errors.ts'
import type { HealthCheck } from '../peers/health/health-check.ts'
import type { Config } from '../runtime/config.ts'
import type { Tasks } from '../runtime/tasks.ts'

type Options = Config<'clock' | 'tickMs' | 'limits'>

interface Parts {
  readonly tasks: Pick<Tasks, 'waitUntil'>
  readonly health: Pick<HealthCheck, 'recordOverload'>
}

/** The delay that each refused request adds. It is several times the CPU time that a refusal costs. */
const delayPerRefusalMs = 0.025
/** The longest delay, as a share of `maxBacklogMs`, the target time for applying a submitted command. */
const maxDelayShare = 0.25

export class DelayedRejections {
  readonly #options: Options
  readonly #parts: Parts
  /** The rejection that is about to be delivered. */
  #pending: Promise<never> | null = null
  /** The number of requests that share `#pending`. */
  #count = 0

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
  }

  /**
   * Returns a promise that rejects a few milliseconds later. The requests that are refused in the meantime
   * share that promise, and so get the error of the first request.
   *
   * A caller that retries an immediate rejection in a loop runs in microtasks only. No timer or socket would
   * be served, so the overload would never end and the node would lose its leadership. The delay grows with
   * the number of refused requests, so that thousands of such callers still leave most of the time to other
   * work.
   *
   * The delay is computed once, after half a tick, when all looping callers have retried. Later requests come
   * from new callers. If those extended the delay, a high rate of arrivals would always cause the longest
   * delay, and keep their callers in memory.
   */
  reject(refusal: RefusedError): Promise<never> {
    const { clock, tickMs, limits } = this.#options
    this.#count++
    if (this.#pending !== null) return this.#pending
    this.#parts.health.recordOverload()
    const startedAt = clock.now()
    let delayMs: number | null = null
    const isDue = (): boolean => {
      const waitedMs = clock.now() - startedAt
      if (waitedMs < tickMs / 2) return false
      delayMs ??= Math.min(tickMs / 2 + this.#count * delayPerRefusalMs, limits.maxBacklogMs * maxDelayShare)
      return waitedMs >= delayMs
    }
    return (this.#pending = this.#parts.tasks.waitUntil(isDue).then(() => {
      this.#pending = null
      this.#count = 0
      throw refusal
    }))
  }
}
