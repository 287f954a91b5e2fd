/**
 * The part of the log that is not yet known to be durable: a tail of entries, and a snapshot that is to be installed.
 * It may overlap what storage already holds, and then it counts: it is what storage is about to be overwritten with.
 *
 *     storage  1 2 3 4 5
 *     entries        4 5 6 7      offset = 4, offsetInProgress = 6: the writes of 4 and 5 are under way
 */

import { invariant } from '../invariant.ts'
import type { ByteCount, Entry, EntryId, LogIndex, Snapshot, Term } from '../types.ts'
import { EntryList } from '../entry-list.ts'
import { countWithin } from '../entry-size.ts'
import { lastOf, none } from '../list-parts.ts'

/** Slots for entries that are kept while there are none: what one Ready brings is seldom more. */
const mostKept = 1024

/** Entries and a snapshot on their way to storage. */
export class Unstable {
  readonly #entries: EntryList
  #offsetInProgress: LogIndex = 0
  #stableTerm: Term | null
  #snapshot: Snapshot | null = null
  #snapshotInProgress = false
  /** What was handed out last to be written, until it is handed out to be applied. */
  #written: readonly Entry[] = none

  /**
   * @param offset - the index of the first entry that storage does not hold
   * @param stableTerm - the term of the one before it
   */
  constructor(offset: LogIndex, stableTerm: Term) {
    this.#stableTerm = stableTerm
    this.#entries = new EntryList(offset, mostKept)
    this.#offsetInProgress = offset
  }

  /** The index of the first unstable entry, or that it would have. */
  get offset(): LogIndex {
    return this.#entries.first
  }

  /** One beyond the index of the last entry of the log, be it here or durable. */
  get next(): LogIndex {
    return this.#entries.next
  }

  /** The term of the last entry below `offset`; `null` where that is not known, which it is whenever nothing is unstable. */
  get stableTerm(): Term | null {
    return this.#stableTerm
  }

  /** No entry below `offset` is of a later term: from one entry to the next, terms never fall. */
  get maxStableTerm(): Term {
    return this.#stableTerm ?? (this.#entries.at(this.offset) as Entry).term
  }

  /** The snapshot to install, handed out already or not; `null` if there is none. */
  get snapshot(): Snapshot | null {
    return this.#snapshot
  }

  /** The last entry that is not durable, handed out already or not; `null` if all are. */
  get lastEntry(): Entry | null {
    return this.#entries.at(this.#entries.next - 1) ?? null
  }

  /** Are there entries that have not been handed out yet? */
  get hasNextEntries(): boolean {
    return this.#entries.next > this.#offsetInProgress
  }

  /** The entries to write next. */
  nextEntries(): readonly Entry[] {
    return (this.#written = this.#entries.slice(this.#offsetInProgress, this.#entries.next, Infinity))
  }

  /** Entries `[lo, hi)`, if they are what was written last, and all of it: mostly that is committed next, and storage need not be asked. */
  written(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | null {
    const written = this.#written
    // Its array has been in other hands: it may be shorter than it was.
    if (hi > this.offset || written[0]?.index !== lo || written.length !== hi - lo) return null
    return countWithin(written, maxSize) < hi - lo ? null : written
  }

  /** Everything up to `index` has been handed out to be applied: what was written is let go, in whichever way it was read. */
  acceptApplying(index: LogIndex): void {
    if ((lastOf(this.#written)?.index ?? 0) <= index) this.#written = none
  }

  /** The snapshot to write next; `null` if there is none. */
  nextSnapshot(): Snapshot | null {
    return this.#snapshotInProgress ? null : this.#snapshot
  }

  /** The first index of the log, if a snapshot decides it. */
  firstIndex(): LogIndex | null {
    return this.#snapshot === null ? null : this.#snapshot.index + 1
  }

  /** The last index of the log, if it lies here. */
  lastIndex(): LogIndex | null {
    // Entries behind the snapshot may be durable before that has been said of the snapshot, and they have been acknowledged.
    return this.next > this.offset || this.#snapshot !== null ? this.next - 1 : null
  }

  /** The term of entry `index`, if it lies here. */
  term(index: LogIndex): Term | null {
    if (index >= this.offset) return this.#entries.at(index)?.term ?? null
    return this.#snapshot?.index === index ? this.#snapshot.term : null
  }

  /** Entries `[lo, hi)`, all of which must lie here, up to `maxSize` bytes but at least one. The array is the caller's. */
  slice(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): Entry[] {
    return this.#entries.slice(lo, hi, maxSize)
  }

  /** Everything here has been handed out to be written. */
  acceptInProgress(): void {
    this.#offsetInProgress = this.#entries.next
    this.#snapshotInProgress = true
  }

  /**
   * Storage holds everything up to `id`. Index and term must both match: an answer about an entry that has been
   * overwritten since says nothing about the one that is there now (etcd-io/raft, the append ABA race).
   */
  stableTo(id: EntryId): void {
    if (this.#entries.at(id.index)?.term !== id.term) return
    this.#entries.dropBefore(id.index + 1)
    this.#stableTerm = id.term
    if (this.#offsetInProgress < this.offset) this.#offsetInProgress = this.offset
  }

  /** Storage has installed the snapshot of `index`, unless another has taken its place meanwhile. */
  stableSnapTo(index: LogIndex): void {
    if (this.#snapshot?.index === index) this.#snapshot = null
  }

  /** The whole log gives way to `snapshot`. */
  restore(snapshot: Snapshot): void {
    this.#entries.restartAt(snapshot.index + 1)
    this.#stableTerm = snapshot.term
    this.#offsetInProgress = this.offset
    this.#snapshot = snapshot
    this.#snapshotInProgress = false
    this.#written = none
  }

  /** Adds one entry at the end: what most proposals are. */
  push(entry: Entry): void {
    invariant(entry.index === this.#entries.next, 'entries are appended without a gap')
    this.#entries.push(entry)
  }

  /** Puts `entries` in place of everything from the index of the first of them on. They must not leave a gap. */
  truncateAndAppend(entries: readonly Entry[]): void {
    const index = entries[0]?.index
    if (index === undefined) return
    invariant(index <= this.#entries.next, 'entries are appended without a gap')
    if (index < this.offset) {
      this.#stableTerm = null
      this.#entries.restartAt(index)
    } else this.#entries.cutOff(index)
    // By index: they come from a transport, whose arrays may have methods of their own.
    for (let i = 0; i < entries.length; i++) this.#entries.push(entries[i] as Entry)
    // Writes that are under way beyond this point are void: what replaces them has yet to be handed out.
    if (index < this.#offsetInProgress) this.#offsetInProgress = index
  }
}
