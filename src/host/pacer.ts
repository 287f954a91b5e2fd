/**
 * Limits how many replicas a host resumes or creates per tick.
 *
 * When a host restarts or loses a peer, thousands of groups need an election at the same moment. If all of them started,
 * each would take longer than its timeout, and the repeated elections would keep the host overloaded.
 */

import type { Scheduler } from '../node/runtime/scheduler.ts'
import type { HostLimits } from './limits.ts'

export class Pacer {
  readonly #scheduler: Scheduler
  readonly #limits: HostLimits
  readonly #queue = new Set<() => void>()

  constructor(scheduler: Scheduler, limits: HostLimits) {
    this.#limits = limits
    this.#scheduler = scheduler
  }

  /** The number of replicas that may be resumed or created in this tick. */
  get allowance(): number {
    const { isLate, size } = this.#scheduler
    const { minResumesPerTick, maxResumesPerTick, maxTickingReplicas } = this.#limits
    return Math.max(minResumesPerTick, Math.min(maxResumesPerTick, isLate ? 0 : maxTickingReplicas - size))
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
