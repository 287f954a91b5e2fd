/**
 * Limits the events that a member has sent to a client, but that the client has not acknowledged.
 *
 * A fixed window allows only so much per round trip, so a watcher could fall behind the history on a link
 * with capacity to spare. A large window would delay the responses to calls on a slow link. The window
 * therefore starts at `eventWindow`, and grows only while a full window takes little longer than the fastest
 * one did.
 *
 * Only large events may use the growth. A response also waits while the client handles the preceding events,
 * and that time depends on their number, about which a measurement with large events says nothing. Each event
 * therefore has a **weight**, which is its length up to `maxEventWeight`, and the weight in flight is always
 * limited to `eventWindow`.
 */

import { eventWindow } from '../../client/protocol.ts'
import type { Clock } from '../../common/time/clock.ts'

const maxSize = 2 ** 23
/** A grown window holds at most 32 events of this length or more. */
export const maxEventWeight: number = eventWindow / 32
/** The time by which a grown window may delay a response. */
const maxQueueingMs = 50
/** A window that takes longer than this is taken to be limited by the bandwidth, and not by the distance. */
const maxRoundTripMs = 300

export class EventWindow {
  readonly #clock: Clock
  #size = eventWindow
  #sent = 0
  #acknowledged = 0
  /** The batches in flight, oldest first. `end` is `#sent` after the batch. */
  readonly #batches: { readonly end: number; readonly weight: number }[] = []
  /** The sum of their weights. */
  #weight = 0
  #roundTripMs = maxRoundTripMs
  /** The measurement in progress: the moment at which the window was full, `#sent`, and the part in use. */
  #probe: { readonly at: number; readonly end: number; readonly size: number } | null = null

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
   * Returns the length that the next batch may have. What exceeds `eventWindow` must be on its way, because
   * in the channel's queue it would take the member's memory, and hold back results.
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
    if (this.isFull) this.#probe ??= { at: this.#clock.now(), end: this.#sent, size }
  }

  acknowledge(length: number): void {
    this.#acknowledged += length
    const received = this.#batches.findLastIndex(({ end }) => end <= this.#acknowledged) + 1
    for (const { weight } of this.#batches.splice(0, received)) this.#weight -= weight
    if (this.#probe === null || this.#acknowledged < this.#probe.end) return

    const { at, size } = this.#probe
    const tookMs = this.#clock.now() - at
    this.#probe = null
    this.#roundTripMs = Math.min(this.#roundTripMs, tookMs)
    const factor = Math.min(2, (this.#roundTripMs + maxQueueingMs) / tookMs)
    this.#size = Math.max(eventWindow, Math.min(maxSize, factor * size))
  }

  reset(): void {
    this.#size = eventWindow
    this.#probe = null
  }
}
