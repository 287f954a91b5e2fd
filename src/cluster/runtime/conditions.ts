/** Lets asynchronous code wait for a state of the node. */

import { deferred } from '../../common/async.ts'
import type { Clock } from '../../common/clock.ts'

/** Pending conditions, which the driver evaluates after each pass. */
export class Conditions {
  readonly #clock: Clock
  /** Each returns true once it has settled its promise. */
  readonly #checks = new Set<() => boolean>()
  #isClosed = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get size(): number {
    return this.#checks.size
  }

  /** Resolves once `condition` holds or {@link Conditions.close} is called. Rejects if `condition` throws. */
  when(condition: () => boolean): Promise<void> {
    const { promise, resolve, reject } = deferred()
    const check = (): boolean => {
      try {
        if (!this.#isClosed && !condition()) return false
        resolve()
      } catch (error) {
        reject(error)
      }
      return true
    }
    const isSettled = check()
    if (!isSettled) this.#checks.add(check)
    return promise
  }

  /** Resolves after `ms` milliseconds, or earlier if {@link Conditions.close} is called. */
  sleep(ms: number): Promise<void> {
    const end = this.#clock.now() + ms
    return this.when(() => this.#clock.now() >= end)
  }

  evaluate(): void {
    for (const check of this.#checks) {
      const isSettled = check()
      if (isSettled) this.#checks.delete(check)
    }
  }

  close(): void {
    this.#isClosed = true
    this.evaluate()
  }
}
