/**
 * What was handed out by `ready`, and has to be done in order: membership changes, which the application makes, and with
 * asynchronous writes snapshots, whose writes are said to be done. One that is forgotten shows only much later.
 */

import { ReadyMisuseError } from './errors.ts'
import type { Raft } from './raft/state.ts'
import type { Entry, LogIndex } from './types.ts'

/** Membership changes and snapshots that are out. */
export class HandedOut {
  readonly #raft: Raft
  /** The indexes of membership changes that were handed out to be applied, ascending. */
  readonly #confChanges: LogIndex[] = []
  /** The indexes of snapshots that were handed out and are not said to be written yet, ascending (async). */
  snapshots: LogIndex[] = []

  constructor(raft: Raft) {
    this.#raft = raft
  }

  /** These go to the application, to be applied. Answers whether there is a membership change among them. */
  noteConfChanges(committed: readonly Entry[]): boolean {
    const { length } = this.#confChanges
    for (let i = 0; i < committed.length; i++) {
      const { type, index } = committed[i] as Entry
      if (type !== 'EntryNormal') this.#confChanges.push(index)
    }
    return this.#confChanges.length > length
  }

  /** The snapshot at `index` is written, and with it all before. */
  snapshotWritten(index: LogIndex): void {
    this.snapshots = this.snapshots.filter((waiting) => waiting > index)
  }

  /** A membership change is about to be made or skipped: each that was handed out, in order, and none else. */
  checkConfChange(index: LogIndex): void {
    const next = this.#nextConfChange()
    if (index <= this.#raft.appliedConfigIndex || index === next) return
    throw new ReadyMisuseError(
      next === undefined
        ? `The membership change at index ${index} was not handed out to be applied`
        : `The membership change at index ${next} was not applied`,
      'Apply committedEntries in order, each once',
    )
  }

  /** Refuses entries up to `index` as applied while a membership change among them is not. */
  checkConfChangesApplied(index: LogIndex): void {
    if (this.#nextConfChange() === undefined) return
    // A snapshot that is written stands for the changes up to it, also before that has been said (async).
    const overtaken = Math.max(0, ...this.snapshots.filter((at) => at < this.#raft.log.storedFirstIndex()))
    const next = this.#confChanges.find((change) => change > overtaken)
    if (next !== undefined && next <= index)
      throw new ReadyMisuseError(
        `The membership change at index ${next} was not applied`,
        'Call applyConfChange or skipConfChange first',
      )
  }

  /** The first membership change that was handed out and is not in force yet. */
  #nextConfChange(): LogIndex | undefined {
    const { appliedConfigIndex } = this.#raft
    // Those that an installed snapshot has brought need not be applied any more.
    while (this.#confChanges[0] !== undefined && this.#confChanges[0] <= appliedConfigIndex)
      this.#confChanges.shift()
    return this.#confChanges[0]
  }
}
