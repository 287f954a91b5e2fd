/**
 * Limits the work in progress to the amount that completes within a target delay, like a delay-based
 * congestion window. The owner, `proposal-window.ts` or `query-limiter.ts`, chooses the unit of work, keeps
 * `used` up to date, and calls `record` for each piece of work that completes.
 *
 * For example, with a target of 1,000 ms, suppose that some work starts when 100 units are in progress:
 *
 * - If it takes 2,000 ms, half as much would have met the target, and the size becomes 50.
 * - If it takes 250 ms, four times as much might have met the target. The size grows by the square root of
 *   that factor, to 200.
 */

import type { Config } from '../runtime/config.ts'

/** The window's size is at most this multiple of an amount that has recently completed in time. */
const maxGrowth = 4
/**
 * Replaces `maxGrowth` once the target has been exceeded, like TCP's congestion avoidance. A low latency can
 * then be misleading: a slow follower responds quickly whenever it has just caught up. With `maxGrowth`, a
 * few such measurements would again allow far more work than that follower completes within the target delay.
 */
const congestedGrowth = 1.5
/**
 * The limits of a window are meant for a round trip of up to this many milliseconds. They grow in proportion
 * to a longer round trip, so that the round trip does not limit the throughput.
 */
export const localLatencyMs = 20

export class Window {
  /** The work in progress. */
  used = 0
  /**
   * The delay that work cannot avoid however little is in progress, or `Infinity` without a measurement. It
   * is the lowest recorded latency, unless the owner sets a better measurement.
   */
  roundTripMs: number = Number.POSITIVE_INFINITY
  readonly #options: Config<'clock' | 'limits'>
  readonly #targetMs: number
  #size = 0
  #measuredAt = 0
  #growth = maxGrowth

  constructor(options: Config<'clock' | 'limits'>, targetMs: number) {
    this.#options = options
    this.#targetMs = targetMs
  }

  /**
   * Forgets the measurements if the window has been idle for the target delay, and returns the work that may
   * be in progress. The size is 0 without a measurement, so the owner must apply a minimum.
   */
  refreshSize(): number {
    if (this.used === 0 && this.#options.clock.now() - this.#measuredAt > this.#targetMs) this.reset()
    return this.#size
  }

  /**
   * Records that some work took `latencyMs`, and that `usedAtStart` was in progress when it started.
   *
   * The cost of work is known only afterwards. If the window grew to hold a second's worth of cheap commands,
   * and the next commands were a thousand times slower, the log would hold many minutes of work that cannot
   * be withdrawn. The window therefore grows only as far as it is used, and has a maximum.
   */
  record(usedAtStart: number, latencyMs: number): void {
    const { clock, limits } = this.#options
    this.#measuredAt = clock.now()
    this.roundTripMs = Math.min(this.roundTripMs, latencyMs)
    const ratio = this.#targetMs / latencyMs
    if (ratio < 1) this.#growth = congestedGrowth
    // The latency may show the effect of a larger window only one round later, so growing by the full ratio
    // oscillates.
    const sizeForTarget = usedAtStart * (ratio < 1 ? ratio : Math.sqrt(ratio))
    const maxByGrowth = this.#growth * Math.max(usedAtStart, this.used)
    const maxSize = limits.maxWindow * Math.max(1, this.roundTripMs / localLatencyMs)
    this.#size = Math.min(sizeForTarget, maxByGrowth, maxSize)
  }

  /** Forgets all measurements. */
  reset(): void {
    this.#size = 0
    this.#growth = maxGrowth
    this.roundTripMs = Infinity
  }
}
