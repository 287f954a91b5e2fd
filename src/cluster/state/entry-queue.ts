/**
 * The committed entries that are not applied yet. The applier adds them, and `batch-runner.ts` takes them one
 * by one. An entry that has been taken counts as pending until its whole batch is finished.
 */

import type { Entry } from '../../core/types.ts'
import { operationCount } from './envelope.ts'

export class EntryQueue {
  pendingEntries = 0
  /** The operations, such as commands, in the pending entries. One entry may hold several. */
  pendingOperations = 0
  /** The entries, in the groups in which they arrived, so that adding a group copies nothing. */
  readonly #groups: (readonly Entry[])[] = []
  /** The number of entries that have been taken from the first group. */
  #offset = 0

  get hasNext(): boolean {
    return this.#groups.length > 0
  }

  add(entries: readonly Entry[]): void {
    this.#groups.push(entries)
    this.pendingEntries += entries.length
    for (const entry of entries) this.pendingOperations += operationCount(entry)
  }

  take(): Entry {
    const entries = this.#groups[0] as readonly Entry[]
    const entry = entries[this.#offset++] as Entry
    if (this.#offset === entries.length) {
      this.#groups.shift()
      this.#offset = 0
    }
    return entry
  }

  /** Stops counting the entries of a finished batch as pending. */
  finish(batch: { readonly entries: readonly Entry[]; readonly operations: number }): void {
    this.pendingEntries -= batch.entries.length
    this.pendingOperations -= batch.operations
  }
}
