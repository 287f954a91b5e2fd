/** Matches the sends and receives reported by live nodes, to animate messages between them. */

import type { PeerMessage } from 'quorate'

/** The displayed flight time. Real latency is too short to see. */
const flightDuration = 320_000
/** A message that has not been received after this time is shown as lost. */
const lossTimeout = 1_800_000
const maxTracked = 300

interface TrackedMessage {
  readonly id: number
  readonly key: string
  readonly message: PeerMessage
  readonly sentAt: number
  hasArrived: boolean
}

export interface MessageSink {
  sent(id: number, message: PeerMessage, arrival: number): void
  arrived(id: number, message: PeerMessage): void
  lost(id: number, message: PeerMessage): void
}

export class MessageTracker {
  readonly #sink: MessageSink
  readonly #inFlight: TrackedMessage[] = []
  /** Receives that were reported before the matching send, with their times. */
  readonly #earlyReceives = new Map<string, number>()
  #lastId = 0

  constructor(sink: MessageSink) {
    this.#sink = sink
  }

  sent(message: PeerMessage, now: number): void {
    if (this.#inFlight.length >= maxTracked) return
    const key = JSON.stringify(message)
    const hasArrived = this.#earlyReceives.delete(key)
    const id = ++this.#lastId
    this.#inFlight.push({ id, key, message, sentAt: now, hasArrived })
    this.#sink.sent(id, message, now + flightDuration)
  }

  received(message: PeerMessage, now: number): void {
    const key = JSON.stringify(message)
    const tracked = this.#inFlight.find((item) => !item.hasArrived && item.key === key)
    if (tracked !== undefined) tracked.hasArrived = true
    else if (this.#earlyReceives.size < maxTracked) this.#earlyReceives.set(key, now)
  }

  /** Completes the flights that are due. If the receiver's feed is offline, assumes delivery. */
  settle(now: number, isOnline: (node: number) => boolean): void {
    for (const tracked of this.#inFlight.slice()) {
      const age = now - tracked.sentAt
      if (age < flightDuration) continue
      const { id, message } = tracked
      if (tracked.hasArrived || !isOnline(message.to)) this.#sink.arrived(id, message)
      else if (age < lossTimeout) continue
      else this.#sink.lost(id, message)
      this.#inFlight.splice(this.#inFlight.indexOf(tracked), 1)
    }
    for (const [key, at] of this.#earlyReceives) if (now - at > lossTimeout) this.#earlyReceives.delete(key)
  }
}
