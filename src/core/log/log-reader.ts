import type { ByteCount, ConfState, Entry, HardState, LogIndex, Snapshot, Term } from '../types.ts'

/** A configuration and the log index at which it was recorded. */
export interface StoredConfState {
  readonly confState: ConfState
  /** `confState` includes exactly the changes up to this index. 0 for an empty storage. */
  readonly index: LogIndex
}

/**
 * The synchronous, read-only view of storage that the core uses. The log is the contiguous range
 * `[firstIndex, lastIndex]`, plus the term of the entry before it. Missing entries are reported through
 * return values; any exception stops the node.
 */
export interface LogReader {
  /** Returns the last hard state written, or `null` if there is none. */
  hardState(): HardState | null
  /** Returns the configuration to restart from: the latest snapshot's, or one saved after it. */
  confState(): StoredConfState
  /** Returns the last compacted index plus one, or 1 for an empty storage. */
  firstIndex(): LogIndex
  /** Returns the index of the last entry, or `firstIndex() - 1` if there are no entries. */
  lastIndex(): LogIndex
  /**
   * Returns the term at `index`, `'compacted'` if `index < firstIndex() - 1`, or `'unavailable'` if
   * `index > lastIndex()`. Index 0 has term 0.
   */
  term(index: LogIndex): Term | 'compacted' | 'unavailable'
  /**
   * Returns the leading entries of `[lo, hi)` that fit in `maxSize` bytes (see `entrySize`), but at least
   * one. The caller owns the array; the entries are shared. Returns `'compacted'` if `lo < firstIndex()` and
   * `'unavailable'` if `hi > lastIndex() + 1`.
   */
  entries(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | 'compacted' | 'unavailable'
  /**
   * Returns the latest snapshot, whose index must be at least `firstIndex() - 1`. Return
   * `'temporarily-unavailable'` while one is being prepared; the leader will retry. A `Storage` or an
   * `AsyncStorage` returns that only if it has no snapshot.
   */
  snapshot(): Snapshot | 'temporarily-unavailable'
}
