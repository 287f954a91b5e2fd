/**
 * Limits the rate of new idempotency keys, because no key is evicted before `minKeyRetentionMs`. The leader
 * calls `admit` for each command of a batch before it appends the batch, and `endBatch` afterward.
 *
 * The leader decides, before the command enters the log. A follower may not know yet that a command is a
 * retry, and a refusal in the applier would let the refused commands fill the log.
 */

import { overloadedError } from '../../common/errors.ts'
import type { LogIndex } from '../../core/types.ts'
import type { Timekeeper } from '../peers/time/timekeeper.ts'
import type { Applier } from '../state/applier.ts'
import type { Operation } from '../state/envelope.ts'

interface Parts {
  readonly applier: Pick<Applier, 'index' | 'appearsNew' | 'msUntilRoomForKey'>
  readonly timekeeper: Pick<Timekeeper, 'elapsed'>
}

export class KeyAdmission {
  readonly #parts: Parts
  /** The admitted keys that the applier has yet to reach, oldest first, each with its batch. */
  readonly #inFlight = new Map<string, { lastIndex: LogIndex }>()
  /** Shared by the keys of the current batch, whose last index is known only at `endBatch`. */
  #batch = { lastIndex: Infinity }
  /** The applied index at which `#releaseApplied` last ran for the current batch, or `null` if it has not. */
  #releasedAt: LogIndex | null = null

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** @throws RefusedError (`overloaded`) if the operation has a new key, for which there is no room */
  admit(operation: Operation): void {
    if (operation.type !== 'command' || operation.idempotencyKey === null) return
    const { applier, timekeeper } = this.#parts
    const key = operation.idempotencyKey
    if (applier.index !== this.#releasedAt) this.#releaseApplied(applier.index)
    if (this.#inFlight.has(key) || !applier.appearsNew(operation)) return
    const waitMs = applier.msUntilRoomForKey(this.#inFlight.size, timekeeper.elapsed())
    if (waitMs > 0) throw overloadedError('The cluster has no room for another idempotency key', waitMs)
    this.#inFlight.set(key, this.#batch)
  }

  /**
   * Ends the current batch. A key that was admitted but not appended counts until `lastIndex` is applied too.
   */
  endBatch(lastIndex: LogIndex): void {
    this.#batch.lastIndex = lastIndex
    this.#batch = { lastIndex: Infinity }
    this.#releasedAt = null
  }

  /** Forgets the keys of the applied batches, which the applier now counts itself. */
  #releaseApplied(appliedIndex: LogIndex): void {
    this.#releasedAt = appliedIndex
    for (const [key, { lastIndex }] of this.#inFlight) {
      if (lastIndex > appliedIndex) return
      this.#inFlight.delete(key)
    }
  }
}
