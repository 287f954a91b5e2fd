/**
 * The entries and snapshot that are not yet known to be durable. Where they overlap storage they take
 * precedence, because they are about to overwrite it.
 *
 *     storage  1 2 3 4 5
 *     entries        4 5 6 7      offset = 4, offsetInProgress = 6: the writes of 4 and 5 are in flight
 */

import { invariant } from '../../base/errors.ts'
import { EntryList } from '../entry-list.ts'
import { countWithin } from '../entry-size.ts'
import {
  type ByteCount,
  emptyArray,
  type Entry,
  type EntryId,
  type LogIndex,
  type Snapshot,
  type Term,
} from '../types.ts'

/** Enough capacity for a typical Ready. */
const maxSpareSlots = 1024

/** The unpersisted tail of the log. */
export class Unstable {
  readonly #entries: EntryList
  #offsetInProgress: LogIndex = 0
  #stableTerm: Term | null
  #snapshot: Snapshot | null = null
  #snapshotInProgress = false
  /** The batch most recently returned by `nextEntries`, cached until it is passed on to be applied. */
  #cachedBatch: readonly Entry[] = emptyArray

  /**
   * @param offset - the index of the first entry that storage does not hold
   * @param stableTerm - the term at `offset - 1`
   */
  constructor(offset: LogIndex, stableTerm: Term) {
    this.#stableTerm = stableTerm
    this.#entries = new EntryList(offset, maxSpareSlots)
    this.#offsetInProgress = offset
  }

  /** The index of the first unstable entry. Equals `next` if there is none. */
  get offset(): LogIndex {
    return this.#entries.first
  }

  /** The log's last index plus one. */
  get next(): LogIndex {
    return this.#entries.next
  }

  /** The term at `offset - 1`, or `null` if unknown. Always known when there are no unstable entries. */
  get stableTerm(): Term | null {
    return this.#stableTerm
  }

  /** An upper bound on the terms of the entries before `offset`. */
  get maxStableTerm(): Term {
    return this.#stableTerm ?? (this.#entries.at(this.offset) as Entry).term
  }

  /** The unstable snapshot, whether or not its write is in flight. */
  get snapshot(): Snapshot | null {
    return this.#snapshot
  }

  /** The last unstable entry, whether or not its write is in flight. */
  get lastEntry(): Entry | null {
    return this.#entries.at(this.#entries.next - 1) ?? null
  }

  /** Whether any entries are waiting for their write to start. */
  get hasNextEntries(): boolean {
    return this.#entries.next > this.#offsetInProgress
  }

  /** Returns the entries to write next. */
  nextEntries(): readonly Entry[] {
    return (this.#cachedBatch = this.#entries.slice(this.#offsetInProgress, this.#entries.next, Infinity))
  }

  /**
   * Returns the last written batch if it is exactly `[lo, hi)`. It usually commits next, so this saves a
   * storage read.
   */
  cachedBatch(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | null {
    const cachedBatch = this.#cachedBatch
    // The length check also covers a caller that drained `Ready.entries`.
    if (hi > this.offset || cachedBatch[0]?.index !== lo || cachedBatch.length !== hi - lo) return null
    return countWithin(cachedBatch, maxSize) < hi - lo ? null : cachedBatch
  }

  /** Releases the cached batch once all of it has been passed on to be applied. */
  acceptApplying(index: LogIndex): void {
    if ((this.#cachedBatch.at(-1)?.index ?? 0) <= index) this.#cachedBatch = emptyArray
  }

  /** Returns the snapshot to write next, if any. */
  nextSnapshot(): Snapshot | null {
    return this.#snapshotInProgress ? null : this.#snapshot
  }

  /** Returns the log's first index if there is an unstable snapshot, otherwise `null`. */
  firstIndex(): LogIndex | null {
    return this.#snapshot === null ? null : this.#snapshot.index + 1
  }

  /** Returns the log's last index, or `null` if nothing is unstable. */
  lastIndex(): LogIndex | null {
    // Not snapshot.index: entries after the snapshot can become stable before the snapshot does.
    return this.next > this.offset || this.#snapshot !== null ? this.next - 1 : null
  }

  /** Returns the term at `index`, or `null` if that index is not unstable. */
  term(index: LogIndex): Term | null {
    if (index >= this.offset) return this.#entries.at(index)?.term ?? null
    return this.#snapshot?.index === index ? this.#snapshot.term : null
  }

  /** Returns a new array of the unstable entries `[lo, hi)`, limited to `maxSize` bytes but at least one. */
  slice(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): Entry[] {
    return this.#entries.slice(lo, hi, maxSize)
  }

  /** Marks all entries and the snapshot as being written. */
  acceptInProgress(): void {
    this.#offsetInProgress = this.#entries.next
    this.#snapshotInProgress = true
  }

  /**
   * Marks the entries up to `id` as stable. Ignores the call if that entry was replaced while its write was
   * in flight, because the replacement is not durable yet. `storageAppended` handles an entry that was
   * replaced and then restored.
   */
  stableTo(id: EntryId): void {
    if (this.#entries.at(id.index)?.term !== id.term) return
    this.#entries.dropBefore(id.index + 1)
    this.#stableTerm = id.term
    if (this.#offsetInProgress < this.offset) this.#offsetInProgress = this.offset
  }

  /** Marks the snapshot at `index` as stable, unless a newer one has replaced it. */
  stableSnapTo(index: LogIndex): void {
    if (this.#snapshot?.index === index) this.#snapshot = null
  }

  /** Replaces the entire log with `snapshot`. */
  restore(snapshot: Snapshot): void {
    this.#entries.reset(snapshot.index + 1)
    this.#stableTerm = snapshot.term
    this.#offsetInProgress = this.offset
    this.#snapshot = snapshot
    this.#snapshotInProgress = false
    this.#cachedBatch = emptyArray
  }

  /** Appends one entry. */
  push(entry: Entry): void {
    invariant(entry.index === this.#entries.next, 'entries are appended without a gap')
    this.#entries.push(entry)
  }

  /** Appends `entries`, replacing any entries at or after the first one's index. */
  truncateAndAppend(entries: readonly Entry[]): void {
    const index = entries[0]?.index
    if (index === undefined) return
    invariant(index <= this.#entries.next, 'entries are appended without a gap')
    if (index < this.offset) {
      this.#stableTerm = null
      this.#entries.reset(index)
    } else this.#entries.truncateFrom(index)
    for (const entry of entries) this.#entries.push(entry)
    // In-flight writes at or after `index` are obsolete, and their replacements still need to be written.
    if (index < this.#offsetInProgress) this.#offsetInProgress = index
  }
}
