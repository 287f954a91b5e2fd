/** The part of a computer's disk that belongs to an on-disk state machine. */

import type { LogIndex } from '../../../src/core/types.ts'
import type { Rng } from '../common/env/rng.ts'

/** The disk as a `DurableStateMachine` sees it. */
export interface SimulatedDisk {
  /** Returns the stored value, or `undefined` if the disk is empty. */
  read(): unknown
  /**
   * Atomically replaces the stored value, which must not be modified afterward. A power loss may undo the
   * latest writes.
   */
  write(value: unknown): void
  /** Makes all earlier writes durable. */
  sync(): void
}

export class Database {
  /** The durable value, followed by the values that were written after it. */
  #values: unknown[] = [undefined]
  /** The index of the last batch that was committed before a completed `sync` of the state machine. */
  syncedIndex: LogIndex = 0
  /** Whether a restore has begun and no command has been applied since, so that the node may repeat it. */
  mayBeIncomplete = false
  /**
   * The index to which a recovery has skipped. Until a commit reaches it, the node restores the copy that it
   * made then.
   */
  recoveredAt: LogIndex = 0

  open(): SimulatedDisk {
    return {
      read: () => this.#values.at(-1),
      write: (value) => void this.#values.push(value),
      sync: () => void (this.#values = this.#values.slice(-1)),
    }
  }

  powerLoss(rng: Rng): void {
    this.#values = [rng.pick([this.#values[0], this.#values.at(-1), rng.pick(this.#values)])]
  }
}
