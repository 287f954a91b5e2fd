/** The part of a log that is visible to reads: its state, an index of its entries, and the caches. */

import { emptyConfState } from '../../core/conf-state.ts'
import { countWithin, entrySize } from '../../core/entry-size.ts'
import { invariant } from '../../core/errors.ts'
import type { Compacted, StoredConfState, Unavailable } from '../../core/log/log-reader.ts'
import type { ByteCount, Entry, EntryId, LogIndex, Snapshot, Term } from '../../core/types.ts'
import type { LogBounds } from '../validate.ts'
import { type ReadCache, TailCache } from './entry-cache.ts'
import type { EntryIndex } from './entry-index.ts'
import { liveEntries, type LogState, type Operation, stateAfter } from './operations.ts'
import type { RecordSpan } from './segment-scanner.ts'

export class StoredLog implements LogBounds {
  #state: LogState
  readonly #index: EntryIndex
  readonly #tail: TailCache
  readonly #readCache: ReadCache

  constructor(state: LogState, index: EntryIndex, tailSize: ByteCount, readCache: ReadCache) {
    this.#state = state
    this.#index = index
    this.#tail = new TailCache(tailSize, state.lastIndex + 1)
    this.#readCache = readCache
  }

  get state(): LogState {
    return this.#state
  }

  get snapshot(): Snapshot | null {
    return this.#state.snapshot
  }

  get compacted(): EntryId {
    return this.#state.compacted
  }

  get lastIndex(): LogIndex {
    return this.#state.lastIndex
  }

  confState(): StoredConfState {
    const { snapshot, confState: saved } = this.#state
    const { confState, index } = snapshot ?? { confState: emptyConfState, index: 0 }
    return saved !== null && saved.index > index ? saved : { confState, index }
  }

  term(index: LogIndex): Term | Compacted | Unavailable {
    const { compacted, lastIndex } = this.#state
    if (index > compacted.index) return index > lastIndex ? 'unavailable' : this.#index.term(index)
    return index === compacted.index ? compacted.term : 'compacted'
  }

  entries(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | Compacted | Unavailable {
    if (lo <= this.compacted.index) return 'compacted'
    if (hi > this.lastIndex + 1) return 'unavailable'
    if (lo >= this.#tail.first) return this.#tail.slice(lo, hi, maxSize)
    const entries: Entry[] = []
    let size = 0
    while (lo + entries.length < hi) {
      for (const entry of this.#entriesFrom(lo + entries.length, hi, maxSize - size)) {
        size += entrySize(entry)
        if (size > maxSize && entries.length > 0) return entries
        entries.push(entry)
      }
      if (size >= maxSize) break
    }
    return entries
  }

  /** Makes operations visible. Their entries stay in memory at least until `markWritten`. */
  apply(operations: readonly Operation[]): void {
    for (const operation of operations) {
      this.#state = stateAfter(this.#state, operation)
      const first = this.compacted.index + 1
      if (operation.type === 'entries') this.#append(liveEntries(operation.entries, first))
      else if (operation.type === 'install') {
        this.#index.clear()
        this.#tail.reset(first)
      } else if (operation.type === 'compact') {
        this.#index.dropBefore(first)
        this.#tail.dropBefore(first)
      }
    }
  }

  /** Sets the record that holds all operations applied since the previous call. */
  markWritten(record: RecordSpan): void {
    this.#index.place(record)
    this.#tail.evict(Infinity)
  }

  #append(entries: readonly Entry[]): void {
    if (entries.length === 0) return
    this.#index.append(entries)
    this.#tail.append(entries)
    this.#tail.evict(this.#index.firstUnplaced)
  }

  /** Returns one or more leading entries of `[lo, hi)`, from a single extent or from the tail. */
  #entriesFrom(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] {
    if (lo >= this.#tail.first) return this.#tail.slice(lo, hi, maxSize)
    const { extent, next } = this.#index.locate(lo)
    const entries = this.#readCache.get(extent)
    const from = lo - extent.first
    const to = Math.min(hi, next, this.#tail.first) - extent.first
    invariant(to <= entries.length, 'an extent contains the entries that the index assigns to it')
    return entries.slice(from, from + countWithin(entries, maxSize, from, to))
  }
}
