/**
 * Limits how many replicas a host resumes or creates per tick.
 *
 * When a host restarts or loses a peer, thousands of groups need an election at the same moment. If all of them started,
 * each would take longer than its timeout, and the repeated elections would keep the host overloaded.
 */

import type { Scheduler } from '../node/runtime/scheduler.ts'

/** The number of ticking replicas above which only the minimum is resumed. */
const maxTicking = 500
/** The minimum guarantees progress on a host whose groups are all busy. */
const resumesPerTick = { min: 2, max: 25 }

export class Pacer {
  readonly #scheduler: Scheduler
  readonly #queue = new Set<() => void>()

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  /** The number of replicas that may be resumed or created in this tick. */
  get allowance(): number {
    const { isLate, size } = this.#scheduler
    return Math.max(resumesPerTick.min, Math.min(resumesPerTick.max, isLate ? 0 : maxTicking - size))
  }

  /** Invokes `callback` once, at a tick whose allowance permits it. */
  add(callback: () => void): void {
    this.#queue.add(callback)
    this.#scheduler.add(this.#tick)
  }

  remove(callback: () => void): void {
    if (this.#queue.delete(callback) && this.#queue.size === 0) this.#scheduler.remove(this.#tick)
  }

  readonly #tick = (): void => {
    let count = this.allowance
    for (const callback of this.#queue) {
      if (count-- === 0) break
      this.remove(callback)
      callback()
    }
  }
}
