/**
 * Does storage hold what was given out to be written? As it was before, the write was forgotten: a mistake of the caller, who can
 * make up for it. Neither as before nor as it should be, no forgotten call explains it: then storage is broken.
 */

import { ReadyMisuseError } from './errors.ts'
import { flawed } from './log/checked-reader.ts'
import type { Compacted, Unavailable } from './log/log-reader.ts'
import type { Raft } from './raft/state.ts'
import type { EntryId, HardState, LogIndex, NodeId, Term } from './types.ts'

/** What storage answers for a term. */
export type StoredTerm = Term | Compacted | Unavailable

/** Compares storage with what one node has given out. */
export class WriteCheck {
  readonly #raft: Raft
  /** No entry beyond this one was ever written. */
  #last: LogIndex = 0

  constructor(raft: Raft) {
    this.#raft = raft
    this.#last = raft.log.lastIndex
  }

  /** Is it this one that is stored? Without asynchronous writes there is but one under way. */
  holdsHardState(term: Term, vote: NodeId | null, commit: LogIndex): boolean {
    const reader = this.#raft.log.stored
    if (reader.holdsHardState(term, vote, commit)) return true
    const before = reader.lastHardState
    const stored = this.storedHardState()
    if (isSame(stored, before)) return false
    throw flawed('hardState()', neither, stored)
  }

  /** The hard state of storage: whichever writes are done, it is not beyond what this node knows. */
  storedHardState(): HardState | null {
    const { log, term } = this.#raft
    const stored = log.stored.hardState()
    if (stored !== null && (stored.term > term || stored.commit > log.committed))
      throw flawed('hardState()', neither, stored)
    return stored
  }

  /** What storage holds at `index`, before that is written. */
  termBefore(index: LogIndex): StoredTerm {
    return index > this.#last ? 'unavailable' : this.#raft.log.storedTerm(index)
  }

  /**
   * Is this entry stored, or compacted already?
   * @param before - what storage held at its index when the write was given out; `null` where several writes may be under way
   */
  holdsEntry({ index, term }: EntryId, before: StoredTerm | null): boolean {
    const { log } = this.#raft
    this.#last = Math.max(this.#last, index)
    if (log.stored.term(index) === term) return true
    const stored = log.storedTerm(index)
    if (stored === 'compacted') return true
    if (stored === 'unavailable') {
      const { offset, snapshot } = log.unstable
      const last = log.stored.lastIndex()
      // What was durable already is there still, unless a snapshot is about to take its place.
      if (last < index && (snapshot !== null || last >= offset - 1)) return false
    } else if (stored <= this.#raft.term && (before === null || stored === before)) return false
    throw flawed(`term(${index})`, neither, stored)
  }

  /**
   * Is the snapshot of `index` installed?
   * @param out - the indexes of snapshots that were handed out, whose writes are not said to be done
   */
  holdsSnapshot(index: LogIndex, out: readonly LogIndex[]): boolean {
    const first = this.#raft.log.storedFirstIndex()
    if (first > index) return true
    // Until then only what is applied can have been compacted, or an earlier snapshot have been installed.
    if (first <= this.#raft.log.applying + 1 || out.includes(first - 1)) return false
    throw flawed('firstIndex()', neither, first)
  }
}

const neither = 'it is not what was to be written'

function isSame(a: HardState | null, b: HardState | null): boolean {
  return a?.term === b?.term && a?.vote === b?.vote && a?.commit === b?.commit
}

/** With what a caller has done too early, and what comes first */
export function notWritten(missing: string, [what, fix]: readonly [string, string]): ReadyMisuseError {
  return new ReadyMisuseError(`${what}, but storage does not hold ${missing}`, fix)
}
