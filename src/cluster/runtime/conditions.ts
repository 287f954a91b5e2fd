/** The conditions for which asynchronous code waits. `tasks.ts` decides when they are evaluated. */

import { deferred } from '../../common/time/async.ts'

export class Conditions {
  /** Each returns true once it has settled its promise. */
  readonly #checks = new Set<() => boolean>()
  #isClosed = false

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
