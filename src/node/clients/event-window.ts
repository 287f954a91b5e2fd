/**
 * Limits the events that a member has sent to a client, but that the client has not acknowledged. These
 * events are **in flight**, and the **window** is the total length that they may have.
 *
 * A fixed window allows only so much per round trip, so a watcher could fall behind the history on a link
 * with capacity to spare. A large window would delay the responses to calls on a slow link. The window
 * therefore starts at `eventWindow`, and grows only while the client acknowledges a full window almost as
 * quickly as it ever has.
 *
 * A response also waits while the client handles the preceding events. That time depends on their number, so
 * a window that has grown with large events must not fill with many small ones. Each event therefore has a
 * **weight**, which is its length up to `maxEventWeight`, and the weight in flight is always limited to
 * `eventWindow`.
 */

import { eventWindow } from '../../client/protocol.ts'
import type { Clock } from '../../common/time/clock.ts'

const maxSize = 2 ** 23
/** A grown window holds at most 32 events of this length or more. */
export const maxEventWeight: number = eventWindow / 32
/** The time by which a grown window may delay a response. */
const maxQueueingMs = 50
/**
 * If acknowledging a full window takes longer than this, the cause is assumed to be bandwidth, not latency.
 */
const maxRoundTripMs = 300

export class EventWindow {
  readonly #clock: Clock
  #size = eventWindow
  /** The total length of all batches so far. */
  #sent = 0
  #acknowledged = 0
  /** The batches in flight, oldest first. `end` is `#sent` after the batch. */
  readonly #batches: { readonly end: number; readonly weight: number }[] = []
  /** The total weight of `#batches`. */
  #weight = 0
  #minRoundTripMs = maxRoundTripMs
  /**
   * Times the acknowledgment of a full window. `at` is when it became full, `end` was then `#sent`, and
   * `size` was the part of the window in use.
   */
  #measurement: { readonly at: number; readonly end: number; readonly size: number } | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isFull(): boolean {
    return this.#inFlight >= this.#size || this.#weight >= eventWindow
  }

  get #inFlight(): number {
    return this.#sent - this.#acknowledged
  }

  /**
   * Returns the length that the next batch may have. Even with a grown window, at most `eventWindow` may wait
   * in the channel's queue, where events take the member's memory and delay responses.
   */
  room(queuedBytes: number): number {
    const queued = Math.min(this.#inFlight, queuedBytes)
    return Math.min(this.#size - this.#inFlight, eventWindow - this.#weight, eventWindow - queued)
  }

  recordSent(length: number, weight: number): void {
    this.#sent += length
    this.#weight += weight
    this.#batches.push({ end: this.#sent, weight })
    // If the weight has filled the window, the measurement says nothing about the unused rest of `#size`.
    const size = Math.min(this.#size, this.#inFlight)
    if (this.isFull) this.#measurement ??= { at: this.#clock.now(), end: this.#sent, size }
  }

  acknowledge(length: number): void {
    this.#acknowledged += length
    const received = this.#batches.findLastIndex(({ end }) => end <= this.#acknowledged) + 1
    for (const { weight } of this.#batches.splice(0, received)) this.#weight -= weight
    if (this.#measurement === null || this.#acknowledged < this.#measurement.end) return

    const { at, size } = this.#measurement
    const tookMs = this.#clock.now() - at
    this.#measurement = null
    this.#minRoundTripMs = Math.min(this.#minRoundTripMs, tookMs)
    // Scales the window to a size that would take `maxQueueingMs` longer than the fastest round trip, but at
    // most doubles it.
    const factor = Math.min(2, (this.#minRoundTripMs + maxQueueingMs) / tookMs)
    this.#size = Math.max(eventWindow, Math.min(maxSize, factor * size))
  }

  reset(): void {
    this.#size = eventWindow
    this.#measurement = null
  }
}
