/**
 * Limits how many quiesced replicas work on the requests that have resumed them. The others wait, and cost almost nothing.
 *
 * If a request to each of thousands of groups started at once, each step of each request would wait for the same step of
 * all others. They would all time out together, and a turn of the event loop would outlast an election timeout.
 * Reads and writes take turns, so that reads are served while writes wait for a slow state machine.
 *
 * Commands with `priority: 'high'` have places of their own. Behind the other requests, the renewal of a lock would wait
 * until its lease had expired. They cannot go without a limit, because the timers of all groups may be due at the same time.
 *
 * This counts groups, because resuming one costs the same CPU time for a read as for a write. `shared-window.ts` cannot limit
 * that cost: it sees no reads, and exempts the groups whose commands are fast.
 */

import {
  Admission,
  type Config,
  type Refusals,
  type RequestContext,
  type RequestKind,
} from '../node/embedding.ts'
import type { Pacer } from './pacer.ts'

/** Resumes a replica, and identifies it. */
type Resume = () => void

export class WakeQueue {
  readonly #maxWaking: number
  readonly #pacer: Pacer
  readonly #refusals: Refusals
  readonly #admission: Admission
  readonly #waking = { ordinary: new Set<Resume>(), high: new Set<Resume>() }
  readonly #waiting = { reads: new Set<Resume>(), writes: new Set<Resume>(), high: new Set<Resume>() }
  #isTurnOfReads = true

  constructor(options: Config<'clock' | 'limits'>, pacer: Pacer, refusals: Refusals, maxWaking: number) {
    this.#maxWaking = maxWaking
    this.#pacer = pacer
    this.#refusals = refusals
    this.#admission = new Admission(options)
  }

  /** Returns the rejection for a request that would time out in the queue, or else `null`. */
  refusal(context: RequestContext, kind: RequestKind): Promise<never> | null {
    const { reads, writes } = this.#waiting
    const [own, other] = kind === 'proposal' ? [writes, reads] : [reads, writes]
    const ahead = own.size + Math.min(own.size, other.size)
    const error = this.#admission.errorAtArrival(context, ahead > 0 ? ahead + this.#limit : 0)
    return error === null ? null : this.#refusals.reject(error)
  }

  /** Invokes `resume` once it has a place, which may be at once. */
  enter(resume: Resume, kind: RequestKind): void {
    const { reads, writes, high } = this.#waiting
    const queue = kind === 'high-priority' ? high : kind === 'proposal' ? writes : reads
    queue.add(resume)
    this.#advance()
  }

  /** Whether no replica is waiting for an ordinary place. */
  get isEmpty(): boolean {
    return this.#waiting.reads.size + this.#waiting.writes.size === 0
  }

  /** Returns whether a replica is waiting for a place. */
  has(resume: Resume): boolean {
    const { reads, writes, high } = this.#waiting
    return reads.has(resume) || writes.has(resume) || high.has(resume)
  }

  hasHighPriorityPlace(resume: Resume): boolean {
    return this.#waking.high.has(resume)
  }

  leave(resume: Resume): void {
    this.#stopWaiting(resume)
    if (this.#waking.ordinary.delete(resume)) this.#admission.completed(1)
    else if (!this.#waking.high.delete(resume)) return
    this.#advance()
  }

  /** A replica gives up its place after a while, finished or not. A slow host must therefore offer fewer, or all would wake. */
  get #limit(): number {
    return this.#pacer.isOverloaded ? this.#maxWaking / 8 : this.#maxWaking
  }

  #stopWaiting(resume: Resume): void {
    for (const queue of Object.values(this.#waiting)) queue.delete(resume)
  }

  #advance(): void {
    const { reads, writes, high } = this.#waiting
    while (high.size > 0 && this.#waking.high.size < this.#limit) this.#admitFirst(high, this.#waking.high)
    while (!this.isEmpty) {
      if (this.#waking.ordinary.size >= this.#limit) return this.#admission.saturated()
      const queue = writes.size === 0 || (this.#isTurnOfReads && reads.size > 0) ? reads : writes
      this.#isTurnOfReads = queue === writes
      this.#admitFirst(queue, this.#waking.ordinary)
    }
  }

  #admitFirst(queue: Set<Resume>, places: Set<Resume>): void {
    const resume = queue.values().next().value as Resume
    this.#stopWaiting(resume)
    places.add(resume)
    resume()
  }
}
