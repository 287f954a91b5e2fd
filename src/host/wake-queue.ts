/**
 * Limits how many quiesced replicas work on the requests that have resumed them. The others wait, and cost almost nothing.
 *
 * If a request to each of thousands of groups started at once, each step of each request would wait for the same step of
 * all others. They would all time out together, and a turn of the event loop would outlast an election timeout.
 */

import { Admission } from '../node/requests/admission.ts'
import type { Config } from '../node/runtime/config.ts'
import type { RequestContext } from '../node/runtime/waiters.ts'
import type { Pacer } from './pacer.ts'

export class WakeQueue {
  readonly #maxWaking: number
  readonly #pacer: Pacer
  readonly #admission: Admission
  readonly #waking = new Set<() => void>()
  readonly #waiting = new Set<() => void>()

  constructor(options: Config<'clock' | 'tickMs' | 'limits' | 'scheduler'>, pacer: Pacer, maxWaking: number) {
    const when = (condition: () => boolean): Promise<void> =>
      new Promise((resolve) =>
        options.scheduler.add(function poll() {
          if (condition()) resolve(options.scheduler.remove(poll))
        }),
      )
    this.#maxWaking = maxWaking
    this.#pacer = pacer
    this.#admission = new Admission(options, { when })
  }

  /** Returns the rejection for a request that would time out in the queue, or else `null`. */
  refusal(context: RequestContext): Promise<never> | null {
    return this.#admission.check(context, this.#waiting.size > 0 ? this.#waiting.size + this.#limit : 0)
  }

  /** Invokes `resume` once it has a place, which may be at once. */
  enter(resume: () => void): void {
    this.#waiting.add(resume)
    this.#advance()
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0
  }

  /** Returns whether a replica is waiting for a place. */
  has(resume: () => void): boolean {
    return this.#waiting.has(resume)
  }

  leave(resume: () => void): void {
    this.#waiting.delete(resume)
    if (!this.#waking.delete(resume)) return
    this.#admission.completed(1)
    this.#advance()
  }

  /** A replica gives up its place after a while, finished or not. A slow host must therefore offer fewer, or all would wake. */
  get #limit(): number {
    return this.#pacer.isOverloaded ? this.#maxWaking / 8 : this.#maxWaking
  }

  #advance(): void {
    for (const resume of this.#waiting) {
      if (this.#waking.size >= this.#limit) return this.#admission.saturated()
      this.#waiting.delete(resume)
      this.#waking.add(resume)
      resume()
    }
  }
}
