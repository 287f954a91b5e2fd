/**
 * Limits how many quiesced replicas work on the requests that have resumed them. The others wait, and cost almost nothing.
 *
 * If a request to each of thousands of groups started at once, each step of each request would wait for the same step of
 * all others. They would all time out together, and a turn of the event loop would outlast an election timeout.
 * Reads and writes take turns, so that reads are served while writes wait for a slow state machine.
 */

import type { RefusedError } from '../node/api/errors.ts'
import { Admission } from '../node/requests/admission.ts'
import type { Config } from '../node/runtime/config.ts'
import type { RequestContext } from '../node/runtime/waiters.ts'
import type { Pacer } from './pacer.ts'

export class WakeQueue {
  readonly #maxWaking: number
  readonly #pacer: Pacer
  readonly #admission: Admission
  readonly #waking = new Set<() => void>()
  readonly #waiting = { reads: new Set<() => void>(), writes: new Set<() => void>() }
  #isTurnOfReads = true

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
  refusal(context: RequestContext, isRead: boolean): Promise<never> | null {
    const { reads, writes } = this.#waiting
    const own = (isRead ? reads : writes).size
    const ahead = own + Math.min(own, (isRead ? writes : reads).size)
    return this.#admission.check(context, ahead > 0 ? ahead + this.#limit : 0)
  }

  /** See {@link Admission.refuse}. All groups share the delay. */
  refuse(error: RefusedError): Promise<never> {
    return this.#admission.refuse(error)
  }

  /** Invokes `resume` once it has a place, which may be at once. */
  enter(resume: () => void, isRead: boolean): void {
    this.#waiting[isRead ? 'reads' : 'writes'].add(resume)
    this.#advance()
  }

  get isEmpty(): boolean {
    return this.#waiting.reads.size + this.#waiting.writes.size === 0
  }

  /** Returns whether a replica is waiting for a place. */
  has(resume: () => void): boolean {
    return this.#waiting.reads.has(resume) || this.#waiting.writes.has(resume)
  }

  leave(resume: () => void): void {
    this.#stopWaiting(resume)
    if (!this.#waking.delete(resume)) return
    this.#admission.completed(1)
    this.#advance()
  }

  /** A replica gives up its place after a while, finished or not. A slow host must therefore offer fewer, or all would wake. */
  get #limit(): number {
    return this.#pacer.isOverloaded ? this.#maxWaking / 8 : this.#maxWaking
  }

  #stopWaiting(resume: () => void): void {
    this.#waiting.reads.delete(resume)
    this.#waiting.writes.delete(resume)
  }

  #advance(): void {
    const { reads, writes } = this.#waiting
    while (!this.isEmpty) {
      if (this.#waking.size >= this.#limit) return this.#admission.saturated()
      const queue = writes.size === 0 || (this.#isTurnOfReads && reads.size > 0) ? reads : writes
      const resume = queue.values().next().value as () => void
      this.#isTurnOfReads = queue === writes
      this.#stopWaiting(resume)
      this.#waking.add(resume)
      resume()
    }
  }
}
