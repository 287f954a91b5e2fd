/**
 * Refuses commands with new idempotency keys while there is no room for them. The cluster stores a limited
 * number of keys, and evicts none before `minKeyRetentionMs`. The leader calls `admit` for each command of a
 * batch before it appends the batch, and `endBatch` afterward, in one synchronous step.
 *
 * Only the leader can make this decision, before the command enters the log. A follower may not know yet that
 * a command is a retry, and a refusal in the applier would let the refused commands fill the log.
 */

import { overloadedError } from '../../common/api/errors.ts'
import type { LogIndex } from '../../core/types.ts'
import type { Timekeeper } from '../peers/time/timekeeper.ts'
import type { Applier } from '../state/applier.ts'
import type { Operation } from '../state/envelope.ts'

interface Parts {
  readonly applier: Pick<Applier, 'index' | 'appearsNew' | 'msUntilRoomForKey'>
  readonly timekeeper: Pick<Timekeeper, 'elapsed'>
}

/** Shared by the keys of one batch. `lastIndex` is known only at `endBatch`, and is `Infinity` until then. */
type KeyBatch = { lastIndex: LogIndex }

export class KeyAdmission {
  readonly #parts: Parts
  /** The admitted keys that the applier has yet to reach, oldest first, each with its batch. */
  readonly #inFlight = new Map<string, KeyBatch>()
  /** The current batch, or `null` until it has a command with a key. */
  #batch: KeyBatch | null = null

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** @throws RefusedError (`overloaded`) if the operation has a new key, for which there is no room */
  admit(operation: Operation): void {
    if (operation.type !== 'command' || operation.idempotencyKey === null) return
    const { applier, timekeeper } = this.#parts
    const key = operation.idempotencyKey
    if (this.#batch === null) {
      this.#forgetApplied()
      this.#batch = { lastIndex: Infinity }
    }
    if (this.#inFlight.has(key) || !applier.appearsNew(operation)) return
    const waitMs = applier.msUntilRoomForKey(this.#inFlight.size, timekeeper.elapsed())
    if (waitMs > 0) throw overloadedError('The cluster has no room for another idempotency key', waitMs)
    this.#inFlight.set(key, this.#batch)
  }

  /**
   * Ends the current batch. Its keys take up room until `lastIndex` is applied, even if they were not
   * appended.
   */
  endBatch(lastIndex: LogIndex): void {
    if (this.#batch !== null) this.#batch.lastIndex = lastIndex
    this.#batch = null
  }

  /** Forgets the keys of the applied batches, which the applier now counts itself. */
  #forgetApplied(): void {
    for (const [key, { lastIndex }] of this.#inFlight) {
      if (lastIndex > this.#parts.applier.index) return
      this.#inFlight.delete(key)
    }
  }
}
