import { emptyConfState } from '../../../../src/core/conf-state.ts'
import { countWithin } from '../../../../src/core/entry-size.ts'
import type { StoredConfState } from '../../../../src/core/log/log-reader.ts'
import type {
  ByteCount,
  Entry,
  EntryId,
  HardState,
  LogIndex,
  Snapshot,
  Term,
} from '../../../../src/core/types.ts'

/** An atomic disk write. */
export type DiskRecord =
  | {
      readonly kind: 'write'
      readonly hardState: HardState | null
      readonly entries: readonly Entry[]
      readonly snapshot: Snapshot | null
    }
  /** A snapshot of the node's own state machine. */
  | { readonly kind: 'snapshot'; readonly snapshot: Snapshot }
  | { readonly kind: 'compact'; readonly index: LogIndex }

/** The contents of a disk at one point in time: hard state, snapshot and entries. */
export class DiskImage {
  hardState: HardState | null = null
  snapshot: Snapshot | null = null
  /** The position just before the first stored entry. */
  #base: { readonly index: LogIndex; readonly term: Term } = { index: 0, term: 0 }
  #entries: Entry[] = []

  clone(): DiskImage {
    const copy = new DiskImage()
    copy.hardState = this.hardState
    copy.snapshot = this.snapshot
    copy.#base = this.#base
    copy.#entries = this.#entries.slice()
    return copy
  }

  get firstIndex(): LogIndex {
    return this.#base.index + 1
  }

  get lastIndex(): LogIndex {
    return this.#base.index + this.#entries.length
  }

  /** The id of the last entry, or the compaction point if there are no entries. */
  get last(): EntryId {
    const { lastIndex } = this
    return { index: lastIndex, term: this.#entries.at(-1)?.term ?? this.#base.term }
  }

  /** The configuration stored in the snapshot. */
  get confState(): StoredConfState {
    const { snapshot } = this
    return snapshot === null
      ? { confState: emptyConfState, index: 0 }
      : { confState: snapshot.confState, index: snapshot.index }
  }

  term(index: LogIndex): Term | 'compacted' | 'unavailable' {
    if (index < this.#base.index) return 'compacted'
    if (index === this.#base.index) return this.#base.term
    return this.#entries[index - this.#base.index - 1]?.term ?? 'unavailable'
  }

  /** Returns whether the given entry is in the log or has been compacted. */
  holds(index: LogIndex, term: Term): boolean {
    return index < this.firstIndex - 1 || this.term(index) === term
  }

  entries(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | 'compacted' | 'unavailable' {
    if (lo < this.firstIndex) return 'compacted'
    if (hi > this.lastIndex + 1) return 'unavailable'
    const from = lo - this.firstIndex
    return this.#entries.slice(from, from + countWithin(this.#entries, maxSize, from, hi - this.firstIndex))
  }

  at(index: LogIndex): Entry | undefined {
    return this.#entries[index - this.firstIndex]
  }

  apply(record: DiskRecord): void {
    if (record.kind === 'compact') this.#compact(record.index)
    else if (record.kind === 'snapshot') this.snapshot = record.snapshot
    else {
      if (record.snapshot !== null) this.#install(record.snapshot)
      if (record.entries.length > 0) this.#append(record.entries)
      if (record.hardState !== null) this.hardState = record.hardState
    }
  }

  /** Removes the entries from `index` on. */
  truncate(index: LogIndex): void {
    this.#entries.length = Math.max(0, index - this.firstIndex)
  }

  #install(snapshot: Snapshot): void {
    this.snapshot = snapshot
    this.#base = { index: snapshot.index, term: snapshot.term }
    this.#entries = []
  }

  #append(entries: readonly Entry[]): void {
    const first = (entries[0] as Entry).index
    // A delayed write may start in a range that has since been compacted.
    const skipped = Math.max(0, this.firstIndex - first)
    if (skipped >= entries.length) return
    const slot = first + skipped - this.firstIndex
    if (slot > this.#entries.length)
      throw new Error(`cannot append at index ${first}: the log ends at ${this.lastIndex}`)
    if (slot < this.#entries.length) this.truncate(first + skipped)
    for (let i = skipped; i < entries.length; i++) this.#entries.push(entries[i] as Entry)
  }

  #compact(index: LogIndex): void {
    const term = this.term(index)
    if (index < this.firstIndex || typeof term === 'string') return
    this.#entries = this.#entries.slice(index - this.#base.index)
    this.#base = { index, term }
  }
}
