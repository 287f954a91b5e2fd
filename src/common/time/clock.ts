/** Time and randomness. RaftNode receives both as options, so that a simulation can replay a run exactly. */

import { defer } from '../../base/defer.ts'
import type { Random } from '../../core/random.ts'

/** The source of time and timers for a node. */
export interface Clock {
  /** Returns monotonic time in milliseconds. */
  now(): number
  /**
   * Returns the time in milliseconds since the epoch, like `Date.now`. It is used for timestamps only, and
   * may jump.
   */
  wallTime(): number
  /** Invokes `callback` once after `ms` milliseconds. Returns a function that cancels the timer. */
  setTimer(ms: number, callback: () => void): () => void
  /** Invokes `callback` in a later turn of the event loop, after pending I/O, like `setImmediate`. */
  defer(callback: () => void): void
}

/** `setTimeout` fires immediately for longer delays. */
const maxDelayMs = 2 ** 31 - 1

export const systemClock: Clock = {
  now: () => performance.now(),
  wallTime: () => Date.now(),
  setTimer(ms, callback) {
    const timer = setTimeout(callback, Math.min(ms, maxDelayMs))
    return () => clearTimeout(timer)
  },
  defer,
}

/** With several ticks per heartbeat, a timer that fires a tick late hardly delays the heartbeat. */
export const ticksPerHeartbeat = 5

/** The longest time that a node works on one backlog before it yields to the event loop. */
export const timeSliceMs = 4

/** Random numbers are fetched in bulk, because `getRandomValues` takes microseconds for any size. */
const randomPool = /* @__PURE__ */ new Uint32Array(256)
let unusedCount = 0

/**
 * The default source of randomness. Unlike `Math.random`, it cannot be seeded or mocked to repeat across
 * processes.
 */
export function systemRandom(): number {
  if (unusedCount === 0) unusedCount = crypto.getRandomValues(randomPool).length
  return (randomPool[--unusedCount] as number) / 2 ** 32
}

/** The exclusive upper bound of random ids. The sum of two ids is still a safe integer. */
export const idRange: number = 2 ** 52

/** Returns a random id. It takes two draws, because a generator may have only 32 bits of resolution. */
export function randomId(random: Random): number {
  return Math.floor(random() * 2 ** 26) * 2 ** 26 + Math.floor(random() * 2 ** 26)
}
