/**
 * Limits the commands that a node has in the log to the number that its throughput has recently needed.
 *
 * An entry cannot be withdrawn, so if `apply` becomes slower, every request waits for the commands that are already in the
 * log. A second of commands that take 1 ms each would block the cluster for half a minute once they take 30 ms. Only a
 * lasting, heavy load on a fast state machine gains anything from a large window, so nothing else may open it.
 */

import type { Config } from '../runtime/config.ts'
import { timeSliceMs } from '../util/clock.ts'
import { localLatencyMs } from './window.ts'

/** `apply` counts as the bottleneck after this many consecutive slow batches. Fewer may be due to garbage collection. */
const slowBatches = 4
/** The time in which an unused limit is halved, as in TCP's congestion window validation (RFC 7661). */
const halfLifeMs = 30_000
/** A node that starts to propose gets this part of the minimum window, however busy the others are. */
const minShare = 1 / 4

export class WindowLimit {
  readonly #options: Config<'clock' | 'limits'>
  /** The time per command in each of the last batches, or 0 for one that took less than a time slice. */
  readonly #recentCosts = Array.from({ length: slowBatches }, () => 0)
  /** The limit on a local network, as of `#updatedAt`. */
  #limit = 0
  #updatedAt = 0
  /** The moving average of the fraction of the applied commands that this node has proposed. */
  #ownFraction = 1

  constructor(options: Config<'clock' | 'limits'>) {
    this.#options = options
  }

  /** Whether `apply` is the bottleneck. */
  get isApplySlow(): boolean {
    return this.#msPerCommand > 0
  }

  /** This node's part of the minimum window. The commands of all nodes wait for the same `apply`, so their windows add up. */
  get share(): number {
    return this.isApplySlow ? Math.max(minShare, this.#ownFraction) : 1
  }

  /** Returns the limit in commands. If `apply` is the bottleneck, two round trips of work keep the state machine busy. */
  at(roundTripMs: number): number {
    return Math.min(
      this.#decayedLimit * Math.max(1, roundTripMs / localLatencyMs),
      Math.max(localLatencyMs, 2 * roundTripMs) / this.#msPerCommand,
    )
  }

  /**
   * Records an applied batch, during which this node had `used` in the log. The limit grows additively, as in TCP's congestion
   * avoidance, so that a burst is over before the window is large. After slow commands it has to grow again.
   * @param own - the number of `commands` that this node has proposed
   */
  record(commands: number, own: number, durationMs: number, used: number): void {
    const { clock, limits } = this.#options
    const weight = Math.min(1, commands / (4 * limits.minWindow))
    this.#ownFraction += weight * (Math.min(1, own / commands) - this.#ownFraction)
    this.#recentCosts.shift()
    this.#recentCosts.push(durationMs >= timeSliceMs ? durationMs / commands : 0)
    const limit = this.#decayedLimit
    const increase = used >= limit / 2 ? commands / (limits.minWindow / 2) : 0
    this.#limit = Math.min(limit + increase, (2 * localLatencyMs) / this.#msPerCommand, limits.maxWindow)
    this.#updatedAt = clock.now()
  }

  /** The time per command if `apply` is the bottleneck, or else 0. */
  get #msPerCommand(): number {
    return Math.min(...this.#recentCosts)
  }

  get #decayedLimit(): number {
    const { clock, limits } = this.#options
    return Math.max(limits.minWindow, this.#limit * 2 ** ((this.#updatedAt - clock.now()) / halfLifeMs))
  }
}
