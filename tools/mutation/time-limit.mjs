/** An end for what may never end, in time of this process and not of the clock: on a busy machine the two have little in common. */

import { Script } from 'node:vm'

const script = new Script('globalThis.__runWithin()')

/** @returns {number} milliseconds that this process has computed */
export function computed() {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/** How long the clock goes on while this process computes for one millisecond, as last seen. */
let pace = 1

/**
 * Runs `action`, which is synchronous and may be begun again, for up to so many milliseconds of computing.
 * @template T @param {number} limit @param {() => T} action @returns {T | 'endless'}
 */
export function runWithin(limit, action) {
  Object.assign(globalThis, { __runWithin: action })
  for (let timeout = limit * pace; ; timeout *= 2) {
    const [start, clock] = [computed(), performance.now()]
    try {
      return script.runInThisContext({ timeout: Math.ceil(timeout) })
    } catch (error) {
      if (error?.code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error
      if (computed() - start >= limit * 0.9) return 'endless'
    } finally {
      const spent = computed() - start
      if (spent > 20) pace = Math.min(50, Math.max(1, (performance.now() - clock) / spent))
    }
  }
}
