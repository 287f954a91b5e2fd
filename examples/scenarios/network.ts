/**
 * An in-memory network with configurable latency and faults. It is deterministic: messages that are due
 * in the same tick arrive in the order they were sent.
 */

import type { NodeId, PeerMessage } from 'quorate-raft'

export type LossReason = 'dropped' | 'muted' | 'partitioned' | 'stopped'

/** A message in flight. */
export interface Envelope {
  /** A sequence number, starting at 1. */
  readonly id: number
  /** Differs from `message.from` when the message was forwarded. */
  readonly sender: NodeId
  /** The delivery tick. */
  readonly due: number
  readonly message: PeerMessage
}

/** The outcome of sending a snapshot. The leader pauses replication to that follower while it waits. */
type SnapshotReport = Readonly<{ from: NodeId; to: NodeId; outcome: 'finish' | 'failure' }>

export interface NetworkObserver {
  sent(envelope: Envelope): void
  received(envelope: Envelope): void
  lost(envelope: Envelope, reason: LossReason): void
}

export class Network {
  readonly #observer: NetworkObserver
  readonly #latencies = new Map<string, number>()
  readonly #dropRules = new Set<(message: PeerMessage) => boolean>()
  readonly #muted = new Set<NodeId>()
  #sides = new Map<NodeId, number>()
  readonly #inFlight: Envelope[] = []
  #snapshotReports: SnapshotReport[] = []
  #lastId = 0

  constructor(observer: NetworkObserver) {
    this.#observer = observer
  }

  /** Sets the one-way latency of a link. The default is 1; 0 delivers within the same tick. */
  setLatency(from: NodeId, to: NodeId, ticks: number): void {
    this.#latencies.set(`${from}-${to}`, ticks)
  }

  resetLatencies(): void {
    this.#latencies.clear()
  }

  /** Drops messages that match `rule`. Returns a function that removes the rule. */
  drop(rule: (message: PeerMessage) => boolean): () => void {
    this.#dropRules.add(rule)
    return () => void this.#dropRules.delete(rule)
  }

  /** Drops all messages to and from a node. To its peers, this looks like a crash. */
  mute(id: NodeId): void {
    this.#muted.add(id)
  }

  unmute(id: NodeId): void {
    this.#muted.delete(id)
  }

  /** Allows traffic only within each side. A node that is not listed is isolated. */
  partition(...sides: readonly (readonly NodeId[])[]): void {
    this.#sides = new Map(sides.flatMap((ids, side) => ids.map((id) => [id, side])))
  }

  /** Removes the partition. */
  heal(): void {
    this.#sides.clear()
  }

  send(sender: NodeId, message: PeerMessage, now: number): void {
    const latency = this.#latencies.get(`${sender}-${message.to}`) ?? 1
    const envelope = { id: ++this.#lastId, sender, due: now + latency, message }
    this.#observer.sent(envelope)
    const reason = this.#blockedBy(envelope) ?? (this.#isDropped(message) ? 'dropped' : null)
    if (reason === null) this.#inFlight.push(envelope)
    else this.#reportLoss(envelope, reason)
  }

  /**
   * Delivers the messages that are due by tick `now`.
   * @param receiverOf - Returns a node's message handler, or `undefined` if the node is not running.
   */
  deliver(now: number, receiverOf: (id: NodeId) => ((message: PeerMessage) => void) | undefined): void {
    // Take one message at a time, because its response may be due in the same tick.
    for (let next = this.#takeDue(now); next !== undefined; next = this.#takeDue(now)) {
      const receive = receiverOf(next.message.to)
      // A fault also drops the messages that were already in flight.
      const reason = this.#blockedBy(next)
      if (receive === undefined || reason !== null) {
        this.#reportLoss(next, reason ?? 'stopped')
        continue
      }
      this.#observer.received(next)
      this.#reportSnapshot(next, 'finish')
      receive(next.message)
    }
  }

  /** Returns the snapshot outcomes since the previous call. */
  takeSnapshotReports(): readonly SnapshotReport[] {
    const reports = this.#snapshotReports
    this.#snapshotReports = []
    return reports
  }

  #reportLoss(envelope: Envelope, reason: LossReason): void {
    this.#observer.lost(envelope, reason)
    this.#reportSnapshot(envelope, 'failure')
  }

  #reportSnapshot({ sender: from, message: { type, to } }: Envelope, outcome: 'finish' | 'failure'): void {
    if (type === 'MsgSnap') this.#snapshotReports.push({ from, to, outcome })
  }

  /** Removes and returns the earliest due message. Ties are broken by send order. */
  #takeDue(now: number): Envelope | undefined {
    let earliest: Envelope | undefined
    for (const envelope of this.#inFlight) {
      if (envelope.due <= now && (earliest === undefined || envelope.due < earliest.due)) earliest = envelope
    }
    if (earliest !== undefined) this.#inFlight.splice(this.#inFlight.indexOf(earliest), 1)
    return earliest
  }

  #isDropped(message: PeerMessage): boolean {
    return [...this.#dropRules].some((rule) => rule(message))
  }

  #blockedBy({ sender, message: { to } }: Envelope): LossReason | null {
    if (this.#muted.has(sender) || this.#muted.has(to)) return 'muted'
    if (this.#sides.size === 0) return null
    const side = this.#sides.get(sender)
    return side !== undefined && side === this.#sides.get(to) ? null : 'partitioned'
  }
}
