/**
 * Entries without a gap, as every log has them in memory: added and cut off at the end, dropped at the beginning, each O(1)
 * amortised for every entry. What is dropped leaves its slots to those that come: to grow an array anew costs more than to fill it.
 */

import { countWithin } from './entry-size.ts'
import { partOf } from './list-parts.ts'
import type { ByteCount, Entry, LogIndex } from './types.ts'

/** The entries from one index on. */
export class EntryList {
  // Slots before that of #first and from that of #next on are empty.
  #slots: (Entry | undefined)[] = []
  // Numbers from the beginning, here and wherever indexes are kept: a field that was `undefined` once is checked with each use.
  /** The index that slot 0 is for. */
  #base: LogIndex = 0
  #first: LogIndex = 0
  #next: LogIndex = 0
  readonly #mostKept: number

  /**
   * @param first - the index of the first entry there will be
   * @param mostKept - more slots are given up when their entries are: there may be thousands of groups in one process
   */
  constructor(first: LogIndex, mostKept: number) {
    this.#base = first
    this.#first = first
    this.#next = first
    this.#mostKept = mostKept
  }

  /** The index of the first entry, or that it would have. */
  get first(): LogIndex {
    return this.#first
  }

  /** One beyond the index of the last entry. */
  get next(): LogIndex {
    return this.#next
  }

  /** Entry `index`; `undefined` if it is not here. */
  at(index: LogIndex): Entry | undefined {
    return index < this.#first ? undefined : this.#slots[index - this.#base]
  }

  /** A copy of entries `[lo, hi)`, all of which must be here, up to `maxSize` bytes but at least one. */
  slice(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): Entry[] {
    const slots = this.#slots as Entry[]
    const from = lo - this.#base
    // First how many, then the copy: who asks for little of much must not pay for all of it.
    return partOf(slots, from, from + countWithin(slots, maxSize, from, hi - this.#base))
  }

  /** Adds one behind the last. */
  push(entry: Entry): void {
    this.#slots[this.#next++ - this.#base] = entry
  }

  /** Cuts off entry `index`, if it is here, and all behind it. */
  cutOff(index: LogIndex): void {
    if (index >= this.#next) return
    this.#slots.fill(undefined, index - this.#base, this.#next - this.#base)
    this.#next = index
  }

  /** Drops all before entry `index`, which is here or the next one. */
  dropBefore(index: LogIndex): void {
    const slots = this.#slots
    const head = index - this.#base
    // They are let go now; the rest moves down only when that is no more than what was dropped since the last time.
    for (let i = this.#first - this.#base; i < head; i++) slots[i] = undefined
    this.#first = index
    const rest = this.#next - index
    if (rest > head) return
    for (let i = 0; i < rest; i++) {
      slots[i] = slots[head + i]
      slots[head + i] = undefined
    }
    this.#base = index
    // A copy is as good, and new: of what is put into an old array V8's collector takes a note each time. It has as much room as is used.
    if (slots.length > 16) this.#slots = slots.slice(0, Math.min(2 * head, rest + this.#mostKept))
  }

  /** Drops all, and goes on with entry `index`. */
  restartAt(index: LogIndex): void {
    this.dropBefore(this.#next)
    this.#base = index
    this.#first = index
    this.#next = index
  }
}
