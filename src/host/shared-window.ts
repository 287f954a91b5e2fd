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

import { overloadedError, type RefusedError } from '../node/api/errors.ts'
import { type Config, Window, type WindowShare } from '../node/embedding.ts'
import type { WakeQueue } from './wake-queue.ts'

type Options = Config<'clock' | 'limits'> & { readonly wakeQueue: Pick<WakeQueue, 'refuse'> }

/** A group's place in the queue, or its turn. */
interface Turn {
  readonly wake: () => void
  /** The work that is reserved for the group's next pass. */
  granted: number
}

/** A request starts only if it has this multiple of the recent latency left. Otherwise its outcome would often be unknown. */
const startMargin = 1.5

export class SharedWindow {
  readonly #options: Options
  readonly #window: Window
  /** The groups that wait for a turn, with the time at which each began to. */
  readonly #waiting = new Map<Turn, number>()
  #granted = 0
  /** Changes when the work in progress stops counting. */
  #epoch = 0
  #progressAt = 0
  #latencyMs = 0
  /** Shared by the refusals between two turns, because creating an error is slow. */
  #error: RefusedError | null = null

  constructor(options: Options) {
    this.#options = options
    this.#window = new Window(options, options.limits.maxBacklogMs)
  }

  /** Returns the view of one group. */
  join(wake: () => void): WindowShare {
    return new GroupShare(this, this.#options, wake)
  }

  room({ granted }: Turn): number {
    return Math.max(granted, this.#waiting.size === 0 ? this.#free() : 0)
  }

  wait(turn: Turn): void {
    if (!this.#waiting.has(turn)) this.#waiting.set(turn, this.#options.clock.now())
  }

  /** Counts work, and returns the function that ends it with its latency, or with `null` if it was not applied. */
  add(work: number): (latencyMs: number | null) => void {
    if (this.#window.used === 0) this.recordProgress()
    const [used, epoch] = [(this.#window.used += work), this.#epoch]
    return (latencyMs) => {
      if (epoch !== this.#epoch) return
      if (latencyMs !== null) this.#window.record(used, (this.#latencyMs = latencyMs))
      this.#window.used -= work
      this.#grant()
    }
  }

  recordProgress(): void {
    this.#progressAt = this.#options.clock.now()
  }

  /** Ends a group's turn, whether or not it has used it. */
  endTurn(turn: Turn, hasQueue: boolean): void {
    this.#granted -= turn.granted
    turn.granted = 0
    if (!hasQueue) this.#waiting.delete(turn)
    this.#grant()
  }

  errorIfLate(turn: Turn, deadline: number, workAhead: number): RefusedError | null {
    if (this.#waiting.size === 0 && turn.granted === 0) return null
    const now = this.#options.clock.now()
    const [oldest = now] = this.#waiting.values()
    const delayMs = (now - oldest) * (workAhead / this.#turnSize()) + startMargin * this.#latencyMs
    if (now + delayMs <= deadline) return null
    return (this.#error ??= overloadedError(
      `The request cannot complete within its timeout, because it would wait about ${Math.ceil(delayMs)} ms for the commands of all groups on this host`,
      Math.max(this.#latencyMs, now + delayMs - deadline),
    ))
  }

  #grant(): void {
    const { clock, limits } = this.#options
    if (this.#waiting.size === 0) return
    // Groups whose state machines hang would otherwise hold the window forever.
    if (this.#window.used > 0 && clock.now() - this.#progressAt > limits.maxBacklogMs) {
      this.#epoch++
      this.#window.used = 0
    }
    for (const turn of this.#waiting.keys()) {
      if (this.#free() <= 0) return
      const work = this.#turnSize()
      turn.granted += work
      this.#granted += work
      this.#waiting.delete(turn)
      this.#error = null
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

  recordProgress(): void {
    if (!this.#isExempt()) this.#shared.recordProgress()
  }

  endTurn(hasQueue: boolean): void {
    this.#shared.endTurn(this, hasQueue)
  }

  errorIfLate(deadline: number, workAhead: number): RefusedError | null {
    const error = this.#shared.errorIfLate(this, deadline, workAhead)
    return error === null || this.#isExempt() ? null : error
  }

  refuse(error: RefusedError): Promise<never> {
    return this.#options.wakeQueue.refuse(error)
  }

  #isExempt(): boolean {
    const now = this.#options.clock.now()
    return now < this.#exemptUntil && this.#isFast(now - (this.#startTimes[0] ?? now))
  }

  #isFast(latencyMs: number): boolean {
    return latencyMs < this.#options.limits.maxBacklogMs / 4
  }
}
