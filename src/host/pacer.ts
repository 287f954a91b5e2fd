/**
 * Limits how many replicas a host resumes or creates per tick.
 *
 * When a host restarts or loses a peer, thousands of groups need an election at the same moment. If all of them started,
 * each would take longer than its timeout, and the repeated elections would keep the host overloaded.
 *
 * This limits a rate, because an election may never end. `wake-queue.ts` limits the groups that have a leader and a request.
 */

import type { Scheduler } from '../node/embedding.ts'
import type { HostLimits } from './limits.ts'

type Limits = Pick<HostLimits, 'minResumesPerTick' | 'maxResumesPerTick' | 'maxTickingReplicas'>

export class Pacer {
  readonly #scheduler: Scheduler
  readonly #limits: Limits
  readonly #urgent = new Set<() => void>()
  readonly #queue = new Set<() => void>()
  /** The replicas that hold elections or exchange heartbeats of their own. */
  readonly #ticking = new Set<object>()

  constructor(scheduler: Scheduler, limits: Limits) {
    this.#limits = limits
    this.#scheduler = scheduler
  }

  get isOverloaded(): boolean {
    return this.#scheduler.isLate || this.#ticking.size >= this.#limits.maxTickingReplicas
  }

  /** The number of replicas that may be resumed or created in this tick. */
  get allowance(): number {
    const { minResumesPerTick, maxResumesPerTick, maxTickingReplicas } = this.#limits
    const room = this.#scheduler.isLate ? 0 : maxTickingReplicas - this.#ticking.size
    return Math.max(minResumesPerTick, Math.min(maxResumesPerTick, room))
  }

  setTicking(replica: object, isTicking: boolean): void {
    if (isTicking) this.#ticking.add(replica)
    else this.#ticking.delete(replica)
  }

  /** Invokes `callback` once, at a tick whose allowance permits it. */
  add(callback: () => void): void {
    this.#queue.add(callback)
    this.#scheduler.add(this.#tick)
  }

  /** Like {@link Pacer.add}, but ahead of its callbacks, and at once unless the host is overloaded. */
  addUrgent(callback: () => void): void {
    if (this.#urgent.size === 0 && !this.isOverloaded) return callback()
    this.#urgent.add(callback)
    this.#scheduler.add(this.#tick)
  }

  remove(callback: () => void): void {
    this.#urgent.delete(callback)
    this.#queue.delete(callback)
    if (this.#urgent.size + this.#queue.size === 0) this.#scheduler.remove(this.#tick)
  }

  readonly #tick = (): void => {
    // The second queue always advances, because requests to groups without a quorum may never end.
    for (const queue of [this.#urgent, this.#queue]) {
      let count = this.allowance
      for (const callback of queue) {
        if (count-- === 0) break
        this.remove(callback)
        callback()
      }
    }
  }
}
