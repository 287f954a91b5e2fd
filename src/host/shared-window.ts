/**
 * Limits the work that all groups of a host have submitted and not yet applied.
 *
 * The window of a group never falls below one command. If the groups share the event loop or a database, the commands of a
 * thousand groups add up to a backlog in which every request times out. Groups therefore also take turns in this window. A
 * group whose commands complete quickly is exempt, because it does not share the bottleneck. Commands with
 * `priority: 'high'` count, but do not wait.
 *
 * This counts commands, and adapts to the time that they take. `wake-queue.ts` cannot limit them: a busy group does not pass
 * through it, and a group that does may submit any number.
 */

import type { RefusedError } from '../node/api/errors.ts'
import {
  Admission,
  type Config,
  type Refusals,
  type RequestContext,
  Window,
  type WindowShare,
} from '../node/embedding.ts'

type Options = Config<'clock' | 'limits'>

/** A group's place in the queue, or its turn. */
interface Turn {
  readonly wake: () => void
  /** The work that is reserved for the group's next pass. */
  granted: number
  /** The number of proposals in the group's queue. */
  queued: number
}

export class SharedWindow {
  readonly #options: Options
  readonly #window: Window
  readonly #admission: Admission
  readonly #refusals: Refusals
  /** The groups that wait for a turn, in order. */
  readonly #waiting = new Set<Turn>()
  #granted = 0
  #queued = 0
  /** Changes when the work in progress stops counting. */
  #epoch = 0
  #progressAt = 0

  constructor(options: Options, refusals: Refusals) {
    this.#options = options
    this.#refusals = refusals
    this.#window = new Window(options, options.limits.maxBacklogMs)
    this.#admission = new Admission(options)
  }

  /** Returns the view of one group. */
  join(wake: () => void): WindowShare {
    return new GroupShare(this, this.#options, wake)
  }

  room({ granted }: Turn): number {
    return Math.max(granted, this.#waiting.size === 0 ? this.#free() : 0)
  }

  wait(turn: Turn): void {
    this.#waiting.add(turn)
    this.#admission.saturated()
  }

  /** Counts work, and returns the function that ends it with its latency, or with `null` if it was not applied. */
  add(work: number): (latencyMs: number | null) => void {
    if (this.#window.used === 0) this.#progressAt = this.#options.clock.now()
    const [used, epoch] = [(this.#window.used += work), this.#epoch]
    return (latencyMs) => {
      if (epoch !== this.#epoch) return
      if (latencyMs !== null) this.#window.record(used, latencyMs)
      this.#window.used -= work
      this.#grant()
    }
  }

  completed(work: number): void {
    this.#progressAt = this.#options.clock.now()
    this.#admission.completed(work)
  }

  /** Ends a group's turn, whether or not it has used it. */
  endTurn(turn: Turn, queued: number): void {
    this.#granted -= turn.granted
    this.#queued += queued - turn.queued
    turn.granted = 0
    turn.queued = queued
    if (queued === 0) this.#waiting.delete(turn)
    this.#grant()
  }

  /** The groups take turns, so a request waits for at most as many proposals of each other group as of its own. */
  refusal(turn: Turn, context: RequestContext, queued: number): Promise<never> | null {
    const others = Math.min(this.#queued - turn.queued, (queued + 1) * this.#waiting.size)
    const error = this.#admission.errorAtArrival(context, this.#window.used + queued + others)
    return error === null ? null : this.#refusals.reject(error)
  }

  errorAtStart(context: RequestContext): RefusedError | null {
    return this.#admission.errorAtStart(context, this.#window.used, this.#granted)
  }

  #grant(): void {
    const { clock, limits } = this.#options
    if (this.#waiting.size === 0) return
    // Groups whose state machines hang would otherwise hold the window forever.
    if (this.#window.used > 0 && clock.now() - this.#progressAt > limits.maxBacklogMs) {
      this.#epoch++
      this.#window.used = 0
    }
    for (const turn of this.#waiting) {
      if (this.#free() <= 0) return
      const work = this.#turnSize()
      turn.granted += work
      this.#granted += work
      this.#waiting.delete(turn)
      turn.wake()
    }
  }

  #size(): number {
    const { minWindow } = this.#options.limits
    return Math.max(minWindow / 4, this.#window.size() || minWindow)
  }

  #free(): number {
    return this.#size() - this.#window.used - this.#granted
  }

  #turnSize(): number {
    return Math.max(1, Math.floor(this.#size() / (1 + this.#waiting.size)))
  }
}

class GroupShare implements WindowShare, Turn {
  granted = 0
  queued = 0
  readonly wake: () => void
  readonly #shared: SharedWindow
  readonly #options: Options
  /** The times of the submissions in progress, in order. */
  readonly #startTimes: number[] = []
  #exemptUntil = -Infinity

  constructor(shared: SharedWindow, options: Options, wake: () => void) {
    this.#shared = shared
    this.#options = options
    this.wake = wake
  }

  room(): number {
    return this.#isExempt() ? Infinity : this.#shared.room(this)
  }

  wait(): void {
    this.#shared.wait(this)
  }

  submitted(work: number): (isApplied: boolean) => void {
    const { clock, limits } = this.#options
    const end = this.#isExempt() ? null : this.#shared.add(work)
    const startedAt = clock.now()
    this.#startTimes.push(startedAt)
    return (isApplied) => {
      const now = clock.now()
      this.#startTimes.splice(this.#startTimes.indexOf(startedAt), 1)
      this.#exemptUntil = isApplied && this.#isFast(now - startedAt) ? now + limits.maxBacklogMs : -Infinity
      end?.(isApplied ? now - startedAt : null)
    }
  }

  completed(work: number): void {
    if (!this.#isExempt()) this.#shared.completed(work)
  }

  endTurn(queued: number): void {
    this.#shared.endTurn(this, queued)
  }

  refusal(context: RequestContext, queued: number): Promise<never> | null {
    return this.#isExempt() ? null : this.#shared.refusal(this, context, queued)
  }

  errorAtStart(context: RequestContext): RefusedError | null {
    return this.#isExempt() ? null : this.#shared.errorAtStart(context)
  }

  #isExempt(): boolean {
    const now = this.#options.clock.now()
    return now < this.#exemptUntil && this.#isFast(now - (this.#startTimes[0] ?? now))
  }

  #isFast(latencyMs: number): boolean {
    return latencyMs < this.#options.limits.maxBacklogMs / 4
  }
}
