import { countWithin } from './entry-size.ts'
import type { ByteCount, Entry, LogIndex } from './types.ts'

/**
 * A contiguous range of log entries in memory. Appending and truncating at either end take amortized O(1)
 * time per entry. Freed slots are reused, which avoids regrowing the array for every Ready.
 */
export class EntryList {
  /** Slots outside the log range `[#first, #next)` are empty. */
  #slots: (Entry | undefined)[] = []
  /** The log index of slot 0. */
  #base: LogIndex = 0
  #first: LogIndex = 0
  #next: LogIndex = 0
  readonly #maxSpareSlots: number

  /**
   * @param first - the index of the first entry to be appended
   * @param maxSpareSlots - the number of empty slots to retain after entries are dropped
   */
  constructor(first: LogIndex, maxSpareSlots: number) {
    this.#base = first
    this.#first = first
    this.#next = first
    this.#maxSpareSlots = maxSpareSlots
  }

  /** The index of the first entry. Equals `next` if the list is empty. */
  get first(): LogIndex {
    return this.#first
  }

  /** The index of the last entry plus one. */
  get next(): LogIndex {
    return this.#next
  }

  /** Returns the entry at log index `index`, or `undefined` if it is out of range. */
  at(index: LogIndex): Entry | undefined {
    return index < this.#first ? undefined : this.#slots[index - this.#base]
  }

  /**
   * Returns entries `[lo, hi)`, limited to `maxSize` bytes but at least one. The range must be in the list.
   */
  slice(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): Entry[] {
    const slots = this.#slots as Entry[]
    const from = lo - this.#base
    // Single-entry reads are common, and a literal is much cheaper than `slice`.
    if (hi - lo === 1) return [slots[from] as Entry]
    return slots.slice(from, from + countWithin(slots, maxSize, from, hi - this.#base))
  }

  push(entry: Entry): void {
    this.#slots[this.#next++ - this.#base] = entry
  }

  /** Removes the entries at and after `index`. */
  truncateFrom(index: LogIndex): void {
    if (index >= this.#next) return
    this.#slots.fill(undefined, index - this.#base, this.#next - this.#base)
    this.#next = index
  }

  /** Removes the entries before `index`, which must be in `[first, next]`. */
  dropBefore(index: LogIndex): void {
    const slots = this.#slots
    const freed = index - this.#base
    for (let i = this.#first - this.#base; i < freed; i++) slots[i] = undefined
    this.#first = index
    const remaining = this.#next - index
    // Shift only once the freed prefix is as long as the remainder, which amortizes the cost.
    if (remaining > freed) return
    for (let i = 0; i < remaining; i++) {
      slots[i] = slots[freed + i]
      slots[freed + i] = undefined
    }
    this.#base = index
    // The copy releases excess capacity. It is also faster to fill, because V8's garbage collector has to
    // record each new entry that is stored in a long-lived array.
    if (slots.length > 16) this.#slots = slots.slice(0, Math.min(2 * freed, remaining + this.#maxSpareSlots))
  }

  /** Removes all entries. The next one appended has index `index`. */
  reset(index: LogIndex): void {
    this.dropBefore(this.#next)
    this.#base = index
    this.#first = index
    this.#next = index
  }
}
