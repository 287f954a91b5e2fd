/** The terms and disk locations of a log's entries. Its size depends on the bytes in the log, and not on the number of entries. */

import type { ByteCount, Entry, LogIndex, Term } from '../../core/types.ts'
import type { RecordSpan } from './segment-scanner.ts'

/** A value that applies to the entries from `first` up to the next run. */
interface Run {
  readonly first: LogIndex
}

interface TermRun extends Run {
  readonly term: Term
}

/** Consecutive records that are read together. If they contain an index more than once, the last entry counts. */
export interface Extent extends Run {
  readonly span: RecordSpan
}

export class EntryIndex {
  readonly #maxExtentSize: ByteCount
  #terms: TermRun[] = []
  #extents: Extent[] = []
  #firstUnplaced: LogIndex = Infinity

  /** @param maxExtentSize - exceeded only by an extent of one record */
  constructor(maxExtentSize: ByteCount) {
    this.#maxExtentSize = maxExtentSize
  }

  /** The first entry that has no location yet, or `Infinity`. */
  get firstUnplaced(): LogIndex {
    return this.#firstUnplaced
  }

  /** Returns the term of an entry in the log. */
  term(index: LogIndex): Term {
    return (this.#terms[findRun(this.#terms, index)] as TermRun).term
  }

  /** Returns the extent of a placed entry, and the index at which the next extent starts. */
  locate(index: LogIndex): { readonly extent: Extent; readonly next: LogIndex } {
    const position = findRun(this.#extents, index)
    return { extent: this.#extents[position] as Extent, next: this.#extents[position + 1]?.first ?? Infinity }
  }

  /** Adds one or more entries, which replace all entries from the first one's index on. */
  append(entries: readonly Entry[]): void {
    const { index: from } = entries[0] as Entry
    dropFrom(this.#terms, from)
    let lastTerm = this.#terms.at(-1)?.term
    for (const { index, term } of entries) {
      if (term !== lastTerm) this.#terms.push({ first: index, term })
      lastTerm = term
    }
    this.unplace(from)
  }

  /** Forgets the locations of the entries from `index` on. */
  unplace(index: LogIndex): void {
    this.#firstUnplaced = Math.min(this.#firstUnplaced, index)
  }

  /** Sets the record that holds all unplaced entries. */
  place(record: RecordSpan): void {
    const first = this.#firstUnplaced
    if (first === Infinity) return
    this.#firstUnplaced = Infinity
    const extents = this.#extents
    dropFrom(extents, first)
    const last = extents.at(-1)
    if (last?.span.segment === record.segment && record.end - last.span.offset <= this.#maxExtentSize)
      // Replace the object, because the read cache uses it as a key.
      extents[extents.length - 1] = { first: last.first, span: { ...last.span, end: record.end } }
    else extents.push({ first, span: record })
  }

  /** Removes the entries before `index`. */
  dropBefore(index: LogIndex): void {
    for (const runs of [this.#terms, this.#extents]) runs.splice(0, findRun(runs, index))
  }

  clear(): void {
    this.#terms = []
    this.#extents = []
    this.#firstUnplaced = Infinity
  }
}

/** Returns the position of the last run that starts at or before `index`, or 0 if there is none. */
function findRun(runs: readonly Run[], index: LogIndex): number {
  let low = 0
  for (let high = runs.length - 1; low < high;) {
    const middle = (low + high + 1) >>> 1
    if ((runs[middle] as Run).first <= index) low = middle
    else high = middle - 1
  }
  return low
}

function dropFrom(runs: Run[], index: LogIndex): void {
  while (runs.length > 0 && (runs.at(-1) as Run).first >= index) runs.pop()
}
