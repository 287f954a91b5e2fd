/**
 * The queue of reads that wait for a heartbeat round to confirm leadership (thesis §6.4), and the send times
 * of the rounds, from which a lease is derived.
 *
 * The leader numbers the rounds itself. Suppose that they were identified by the read's context, and a client
 * retried a read with the same context after another leader had taken over. Delayed responses to the first
 * attempt would confirm the retry, which would return stale data (ADR 0006).
 *
 * With `readOnly: 'lease-based'`:
 *
 * - Every heartbeat starts a round.
 * - A read is confirmed immediately if the latest round acknowledged by a quorum was *sent* less than
 *   `electionTick - 1` ticks ago.
 * - Sending MsgTimeoutNow revokes the lease for the rest of the term, even if the transfer is aborted,
 *   because any copy of the message may still arrive. In a later term, the target ignores it.
 * - A restarted node grants no votes for an election timeout, because it may have extended a lease before it
 *   stopped.
 */

import type { LogIndex, NodeId } from '../types.ts'

/** A request for a read index. */
export interface ReadRequest {
  /** The requesting node: the leader itself or a follower. */
  readonly from: NodeId
  readonly context: Uint8Array
  /** Confirm with a quorum even if the leader holds a lease. */
  readonly requireQuorum?: boolean
}

interface WaitingRead extends ReadRequest {
  /** The commit index when the request arrived. */
  readonly index: LogIndex
  /** The first round sent after the request arrived. */
  readonly round: number
}

/** A read that may be served once `index` is applied. */
export interface ConfirmedRead extends ReadRequest {
  readonly index: LogIndex
}

/** The pending reads of a leader in one term. */
export class ReadOnly {
  /** Reads received before the leader committed an entry of its own term (§8). */
  readonly awaitingCommit: ReadRequest[] = []
  /** Whether a read has arrived since the last round. */
  roundDue = false
  // Reads before #head are confirmed. They are removed in batches to keep confirmation amortized O(1).
  #waiting: WaitingRead[] = []
  #head = 0
  #round = 0
  readonly #roundSentAt: { readonly round: number; readonly tick: number }[] = []
  readonly #acks = new Map<NodeId, number>()

  /** The number of the last round sent; 0 before the first. */
  get round(): number {
    return this.#round
  }

  /** Whether any read is waiting for a round. */
  get isWaiting(): boolean {
    return this.#waiting.length > this.#head
  }

  /** Returns all unconfirmed reads. */
  pending(): readonly ReadRequest[] {
    return [...this.awaitingCommit, ...this.#waiting.slice(this.#head)]
  }

  /** Queues a read at `index` for the next round. */
  add(request: ReadRequest, index: LogIndex): void {
    this.#waiting.push({ from: request.from, context: request.context, index, round: this.#round + 1 })
    this.roundDue = true
  }

  /** Starts a round and returns its number. */
  nextRound(): number {
    this.roundDue = false
    return ++this.#round
  }

  /**
   * Records the tick at which the current round was sent.
   * @param oldestTick - rounds sent before this tick are too old for a lease and are discarded
   */
  recordSent(tick: number, oldestTick: number): void {
    while ((this.#roundSentAt[0]?.tick ?? Infinity) < oldestTick) this.#roundSentAt.shift()
    // There may be one round per read, so keep only the first of each tick.
    if (this.#roundSentAt.at(-1)?.tick !== tick) this.#roundSentAt.push({ round: this.#round, tick })
  }

  /** Discards the rounds sent so far as a basis for a lease. */
  releaseLease(): void {
    this.#roundSentAt.length = 0
  }

  /** Records that `from` has acknowledged `round`, which implies all earlier rounds. */
  acknowledge(from: NodeId, round: number): void {
    if (round > this.acknowledgedRound(from)) this.#acks.set(from, round)
  }

  /** Returns the latest round that `id` has acknowledged. */
  acknowledgedRound(id: NodeId): number {
    return this.#acks.get(id) ?? 0
  }

  /** Removes and returns, in arrival order, the reads confirmed by a quorum's acknowledgment of `round`. */
  confirm(round: number): readonly ConfirmedRead[] {
    const waiting = this.#waiting
    let end = this.#head
    while (end < waiting.length && (waiting[end] as WaitingRead).round <= round) end++
    const confirmed = waiting.slice(this.#head, end)
    this.#head = end
    // Compact once at least half of the array is confirmed.
    if (2 * end >= waiting.length) {
      this.#waiting = waiting.slice(end)
      this.#head = 0
    }
    return confirmed
  }

  /**
   * Returns the tick at which `round` was sent, or null if it is no longer recorded. Discards earlier rounds.
   */
  leaseStart(round: number): number | null {
    // Only the first round of each tick is recorded, so the last record at or before `round` has its tick.
    while (this.#roundSentAt.length > 1 && (this.#roundSentAt[1]?.round ?? Infinity) <= round)
      this.#roundSentAt.shift()
    const oldest = this.#roundSentAt[0]
    return oldest !== undefined && oldest.round <= round ? oldest.tick : null
  }
}
