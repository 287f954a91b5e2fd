/**
 * Use this class in place of `RawNode` with `readOnly: 'lease-based'`. It detects a pause before each read,
 * including one that another node has forwarded. If a tick is missing, it releases the lease, and the leader
 * uses heartbeats until it has a new one.
 *
 * The check needs a clock that keeps running. If the clock itself can stop, as on a suspended virtual
 * machine, do not use leases.
 */

import { RawNode, type Message, type ReadIndexResult } from 'quorate-raft'

const tickMs = 100 // The interval at which you call tick().

export class LeaseNode extends RawNode {
  #tickDueAt = 0

  override tick(): void {
    // Delays add up, and an early tick does not offset a later delay.
    this.#tickDueAt = Math.min(this.#tickDueAt, performance.now()) + tickMs
    super.tick()
  }

  override readIndex(context: Uint8Array, requireQuorum = false): ReadIndexResult {
    this.#releaseLeaseIfLate()
    return super.readIndex(context, requireQuorum)
  }

  override step(message: Message): ReturnType<RawNode['step']> {
    if (message.type === 'MsgReadIndex') this.#releaseLeaseIfLate()
    return super.step(message)
  }

  #releaseLeaseIfLate(): void {
    const now = performance.now()
    if (now < this.#tickDueAt) return
    this.releaseLease()
    this.#tickDueAt = now + tickMs
  }
}
