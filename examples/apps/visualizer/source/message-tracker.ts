/** Matches the sends and receives reported by live nodes, to animate messages between them. */

import type { PeerMessage } from 'quorate-raft'

/** The shortest displayed flight time. Latency without an injected delay is too short to see. */
const minFlightDuration = 320_000
/** A message that has not been received this long after its flight is shown as lost. */
const lossTimeout = 1_500_000
const maxTracked = 300

interface TrackedMessage {
  readonly id: number
  readonly key: string
  readonly message: PeerMessage
  /** The end of the flight. It is postponed while the receiver is paused. */
  due: number
  isReceived: boolean
  /** Whether the message is shown in the receiver's queue. */
  isQueued: boolean
}

/** `unknown` means that the page has no working feed from the node. */
export type Receiver = 'observed' | 'failed' | 'paused' | 'unknown'

export interface MessageSink {
  sent(id: number, message: PeerMessage, arrival: number): void
  arrived(id: number, message: PeerMessage): void
  received(id: number, message: PeerMessage): void
  lost(id: number, message: PeerMessage): void
}

export class MessageTracker {
  readonly #sink: MessageSink
  readonly #inFlight: TrackedMessage[] = []
  /** Receives that were reported before the matching send. Successive heartbeats have the same key. */
  #earlyReceives: { readonly key: string; readonly at: number }[] = []
  #lastId = 0

  constructor(sink: MessageSink) {
    this.#sink = sink
  }

  /** @param delay - The delay that is injected at the receiver. */
  sent(message: PeerMessage, now: number, delay: number): void {
    if (this.#inFlight.length >= maxTracked) return
    const key = keyOf(message)
    const early = this.#earlyReceives.findIndex((item) => item.key === key)
    const isReceived = early >= 0
    if (isReceived) this.#earlyReceives.splice(early, 1)
    const id = ++this.#lastId
    const due = now + Math.max(minFlightDuration, delay)
    this.#inFlight.push({ id, key, message, due, isReceived, isQueued: false })
    this.#sink.sent(id, message, due)
  }

  received(message: PeerMessage, now: number): void {
    const key = keyOf(message)
    const tracked = this.#inFlight.find((item) => !item.isReceived && item.key === key)
    if (tracked !== undefined) tracked.isReceived = true
    else if (this.#earlyReceives.length < maxTracked) this.#earlyReceives.push({ key, at: now })
  }

  /** Completes the flights that are due. Assumes delivery if the receiver's state is unknown. */
  settle(now: number, stateOf: (node: number) => Receiver): void {
    for (const tracked of this.#inFlight.slice()) {
      const { id, message, due, isReceived, isQueued } = tracked
      if (now < due) continue
      const state = stateOf(message.to)
      if (state === 'paused' && !isReceived) {
        if (!isQueued) this.#sink.arrived(id, message)
        tracked.isQueued = true
        tracked.due = now
        continue
      }
      const isDelivered = isReceived || state === 'unknown'
      if (!isDelivered && state !== 'failed' && now - due < lossTimeout) continue
      if (isDelivered && !isQueued) this.#sink.arrived(id, message)
      if (isDelivered || isQueued) this.#sink.received(id, message)
      else this.#sink.lost(id, message)
      this.#inFlight.splice(this.#inFlight.indexOf(tracked), 1)
    }
    this.#earlyReceives = this.#earlyReceives.filter(({ at }) => now - at <= lossTimeout)
  }
}

/** Only the received copy of a message has a fingerprint, and a codec may reorder its fields. */
function keyOf(message: PeerMessage): string {
  const fields = Object.entries(message).filter(([name]) => name !== 'fingerprint')
  return JSON.stringify(fields.sort(([a], [b]) => (a < b ? -1 : 1)))
}
