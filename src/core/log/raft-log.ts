/**
 * A node's log: the entries in storage, the unstable tail, and the commit and apply positions (§5.3, figure
 * 2).
 *
 *     applied <= applying <= committed <= lastIndex
 *
 * `applying` is the last index returned in `Ready.committedEntries`; `applied` is the last one reported as
 * applied.
 */

import { invariant, InvariantError } from '../../base/errors.ts'
import { countWithin } from '../entry-size.ts'
import {
  type ByteCount,
  type ConfChangeEntry,
  emptyArray,
  type Entry,
  type EntryId,
  type LogIndex,
  type Snapshot,
  type Term,
} from '../types.ts'
import { CheckedReader, invalidStorageResult } from './checked-reader.ts'
import type { LogReader } from './log-reader.ts'
import { Unstable } from './unstable.ts'

/** Bytes per read when scanning the log. */
const pageSize = 1024 * 1024

/** The combined view of stable and unstable entries. Initially only the compacted prefix is committed. */
export class RaftLog {
  readonly unstable: Unstable
  /** Direct access to storage, bypassing the unstable tail. */
  readonly stored: CheckedReader
  readonly #maxApplyingSize: ByteCount
  /** The storage's first index when last read. It never decreases. */
  #storedFirst: LogIndex = 0
  #committed: LogIndex = 0
  #applying: LogIndex = 0
  #applied: LogIndex = 0
  #applyingSize: ByteCount = 0
  #applyingPaused = false
  /** With asynchronous writes, the highest persisted commit index. */
  #durableCommit: LogIndex = 0
  /** See `barrier`. `Infinity` if there is none. */
  #barrier: LogIndex = Infinity

  /** @param maxApplyingSize - limit on the size of the entries in `(applied, applying]`, in bytes */
  constructor(storage: LogReader, maxApplyingSize: ByteCount) {
    this.stored = new CheckedReader(storage)
    this.#maxApplyingSize = maxApplyingSize
    const first = this.stored.firstIndex()
    const last = this.stored.lastIndex()
    if (last < first - 1) throw invalidStorageResult('lastIndex()', `its log begins at ${first}`, last)
    this.unstable = new Unstable(last + 1, this.#readLastTerm(first, last))
    this.#committed = first - 1
    this.#applying = first - 1
    this.#applied = first - 1
    this.#storedFirst = first
  }

  get committed(): LogIndex {
    return this.#committed
  }

  get applying(): LogIndex {
    return this.#applying
  }

  get applied(): LogIndex {
    return this.#applied
  }

  /**
   * The index of a configuration change that is withheld until the persisted commit index covers it, if any.
   */
  get barrier(): LogIndex | null {
    return this.#barrier === Infinity ? null : this.#barrier
  }

  get firstIndex(): LogIndex {
    return this.unstable.firstIndex() ?? this.storedFirstIndex()
  }

  /** The last index plus one. Unlike `lastIndex`, it is not verified against storage. */
  get next(): LogIndex {
    return this.unstable.next
  }

  get lastIndex(): LogIndex {
    const last = this.next - 1
    const stored = this.unstable.lastIndex() ?? this.stored.lastIndex()
    if (stored !== last)
      throw invalidStorageResult('lastIndex()', `its log was written up to ${last}`, stored)
    return last
  }

  /** The term of the last entry. It is verified against storage because elections depend on it. */
  get lastTerm(): Term {
    const index = this.lastIndex
    const term = this.term(index) as Term
    const stored = this.unstable.lastIndex() === null ? this.stored.term(index) : term
    if (stored !== term) throw invalidStorageResult(`term(${index})`, `${term} was written`, stored)
    return term
  }

  /** Returns the term at `index`, for indexes in `[firstIndex - 1, lastIndex]`. */
  term(index: LogIndex): Term | 'compacted' | 'unavailable' {
    const { unstable } = this
    if (index >= unstable.next) return 'unavailable'
    // Most appends follow the last stable entry, so its term is cached.
    const knownTerm = index === unstable.offset - 1 ? unstable.stableTerm : unstable.term(index)
    if (knownTerm !== null) return knownTerm
    // The term at firstIndex - 1 is retained for the AppendEntries consistency check.
    if (index + 1 < this.#cachedFirstIndex()) return 'compacted'
    const term = this.stored.term(index)
    if (term === 'unavailable' || (term !== 'compacted' && term > unstable.maxStableTerm)) {
      throw invalidStorageResult(
        `term(${index})`,
        `a term of at most ${unstable.maxStableTerm} was written`,
        term,
      )
    }
    return term
  }

  /** Returns whether the log has an entry with this index and term. */
  matches(index: LogIndex, term: Term): boolean {
    return this.term(index) === term
  }

  /** Returns the entries from `lo` onward, limited as in `slice`. */
  entriesFrom(lo: LogIndex, maxSize: ByteCount): readonly Entry[] | 'compacted' {
    return lo < this.next ? this.slice(lo, this.next, maxSize) : emptyArray
  }

  /** Returns entries `[lo, hi)`, limited to `maxSize` bytes but at least one. */
  slice(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | 'compacted' {
    if (lo < this.#cachedFirstIndex()) return 'compacted'
    if (lo > hi || hi > this.next) throw new InvariantError(`[${lo}, ${hi}) is within the log`)
    if (lo === hi) return emptyArray
    const offset = this.unstable.offset
    if (lo >= offset) return this.unstable.slice(lo, hi, maxSize)

    const stableHi = Math.min(hi, offset)
    const stable = this.stored.entries(lo, stableHi, maxSize)
    if (stable === 'compacted') return stable
    if (stable === 'unavailable')
      throw invalidStorageResult(`entries(${lo}, ${stableHi})`, 'those entries were written', stable)
    this.#checkTerms(stable)
    // A short read means that maxSize was reached. Adding unstable entries would leave a gap.
    if (hi <= offset || stable.length < stableHi - lo) return stable
    const entries = [...stable, ...this.unstable.slice(offset, hi, maxSize)]
    entries.length = countWithin(entries, maxSize)
    return entries
  }

  /** Returns the snapshot to send to a follower that needs compacted entries (§7). */
  snapshot(): Snapshot | 'temporarily-unavailable' {
    const snapshot = this.unstable.snapshot ?? this.stored.snapshot()
    if (snapshot === 'temporarily-unavailable') return snapshot
    const { index, term } = snapshot
    const knownTerm = this.term(index)
    if (index === 0 || index > this.#committed || (typeof knownTerm === 'number' && knownTerm !== term)) {
      throw invalidStorageResult(
        'snapshot()',
        `its index ${index} and term ${term} match no committed entry (commit index ${this.#committed}, term in log ${knownTerm})`,
        snapshot,
      )
    }
    return snapshot
  }

  /** Returns the term that storage reports for `index`, without comparing it to the unstable tail. */
  storedTerm(index: LogIndex): Term | 'compacted' | 'unavailable' {
    return index + 1 < this.storedFirstIndex() ? 'compacted' : this.stored.term(index)
  }

  /** Returns the storage's first index, ignoring any unstable snapshot. */
  storedFirstIndex(): LogIndex {
    const index = this.stored.firstIndex()
    // Compaction of unapplied entries is detected later, by nextCommitted.
    if (index < this.#storedFirst || index > this.next) {
      throw invalidStorageResult(
        'firstIndex()',
        `its log spanned ${this.#storedFirst} to ${this.next - 1}`,
        index,
      )
    }
    this.#storedFirst = index
    return index
  }

  /**
   * Returns the index of the first entry that is missing from this log or has a different term, or `null` if
   * all match. The entry preceding `entries` must match.
   */
  findConflict(entries: readonly Entry[]): LogIndex | null {
    for (let i = 0; i < entries.length; i++) {
      const { index, term } = entries[i] as Entry
      if (!this.matches(index, term)) return index
    }
    return null
  }

  /**
   * Returns the last entry at or before `index` whose term is at most `term`. This skips a whole conflicting
   * term per round trip (§5.3, thesis §3.5). The returned term is 0 if the entry has been compacted.
   */
  findConflictByTerm(index: LogIndex, term: Term): EntryId {
    for (let i = index; i > 0; i--) {
      const entryTerm = this.term(i)
      if (typeof entryTerm === 'string') return { index: i, term: 0 }
      if (entryTerm <= term) return { index: i, term: entryTerm }
    }
    return { index: 0, term: 0 }
  }

  /** Appends entries, replacing any uncommitted entries at or after the first one's index. */
  append(entries: readonly Entry[]): void {
    const index = entries[0]?.index
    if (index === undefined) return
    if (index <= this.#committed)
      throw new InvariantError(`committed entry ${index} is never overwritten (§5.4)`)
    this.unstable.truncateAndAppend(entries)
  }

  /** Raises the commit index to `index`. Returns whether it advanced. */
  commitTo(index: LogIndex): boolean {
    if (index <= this.#committed) return false
    if (index >= this.next) throw new InvariantError(`commit index ${index} <= last index ${this.next - 1}`)
    this.#committed = index
    return true
  }

  /** Replaces the entire log with a snapshot. */
  restore(snapshot: Snapshot): void {
    this.unstable.restore(snapshot)
    this.#committed = snapshot.index
    this.#barrier = Infinity
  }

  /** Returns whether committed entries are ready to apply. */
  hasNextCommitted(allowUnstable: boolean): boolean {
    if (this.#applying === this.#committed || this.#applyingPaused || this.unstable.snapshot !== null)
      return false
    return this.#applying < Math.min(this.#maxAppliable(allowUnstable), this.#barrier - 1)
  }

  /**
   * Returns the next committed entries to apply, within `maxApplyingSize`. Returns none while a snapshot is
   * pending, because the snapshot must be applied first.
   *
   * With synchronous writes, `allowUnstable` is true and no `barrier` is needed, because the application
   * persists a Ready before it applies the entries. With asynchronous writes, this call may set `barrier`.
   * @param allowUnstable - include committed entries that this node has not yet persisted
   */
  nextCommitted(allowUnstable: boolean): readonly Entry[] {
    if (!this.hasNextCommitted(allowUnstable)) return emptyArray
    const hi = this.#maxAppliable(allowUnstable) + 1
    const entries = this.#readUnapplied(this.#applying + 1, hi, this.#maxApplyingSize - this.#applyingSize)
    return allowUnstable ? entries : this.#upToBarrier(entries)
  }

  /** Records that commit index `index` has been persisted. */
  commitStableTo(index: LogIndex): void {
    this.#durableCommit = Math.max(this.#durableCommit, index)
    if (this.#barrier <= this.#durableCommit) this.#barrier = Infinity
  }

  /**
   * Cuts `entries` before the first configuration change that the persisted commit index does not cover (ADR
   * 0004).
   *
   * Suppose that this node applies a removal, an operator shuts the removed node down, and a power loss
   * discards the unsynced commit index. This node would restart in the old configuration, and could wait
   * forever for the vote of the removed node.
   */
  #upToBarrier(entries: readonly Entry[]): readonly Entry[] {
    const position = entries.findIndex(
      ({ type, index }) => type !== 'EntryNormal' && index > this.#durableCommit,
    )
    if (position < 0) return entries
    this.#barrier = (entries[position] as Entry).index
    return entries.slice(0, position)
  }

  /** Records that entries up to `index`, totaling `size` bytes, were passed to the application. */
  acceptApplying(index: LogIndex, size: ByteCount, allowUnstable: boolean): void {
    invariant(index >= this.#applying && index <= this.#committed, 'applying <= committed (§5.3)')
    this.#applying = index
    this.unstable.acceptApplying(index)
    this.#applyingSize += size
    // Also pause if the batch was cut short. Otherwise the next Ready would return the entry that did not
    // fit.
    this.#applyingPaused =
      this.#applyingSize >= this.#maxApplyingSize || index < this.#maxAppliable(allowUnstable)
  }

  /** Records that entries up to `index`, totaling `size` bytes, have been applied. */
  appliedTo(index: LogIndex, size: ByteCount): void {
    if (index < this.#applied || index > this.#committed)
      throw new InvariantError(`applied ${this.#applied} <= ${index} <= committed ${this.#committed}`)
    this.#applied = index
    this.#applying = Math.max(this.#applying, index)
    this.#applyingSize = Math.max(0, this.#applyingSize - size)
    this.#applyingPaused = this.#applyingSize >= this.#maxApplyingSize
  }

  /** Returns whether `(applied, committed]` contains a configuration change. */
  hasUnappliedConfChange(): boolean {
    // Compacted entries have been applied, even if the acknowledgment is still in flight.
    const lo = Math.max(this.#applied + 1, this.firstIndex)
    return this.confChanges(lo, this.#committed + 1).next().done !== true
  }

  /** Returns whether `(committed, lastIndex]` contains a configuration change. */
  hasUncommittedConfChange(): boolean {
    return this.confChanges(this.#committed + 1, this.lastIndex + 1).next().done !== true
  }

  /** Yields the configuration changes in `[lo, hi)`, which must not be compacted. */
  *confChanges(lo: LogIndex, hi: LogIndex): Generator<ConfChangeEntry, void> {
    for (let index = lo; index < hi;) {
      const page = this.#readUnapplied(index, hi, pageSize)
      for (const entry of page) if (entry.type !== 'EntryNormal') yield entry
      index += page.length
    }
  }

  /** Reads unapplied entries, and throws if storage has compacted them. */
  #readUnapplied(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] {
    const entries = this.unstable.cachedBatch(lo, hi, maxSize) ?? this.slice(lo, hi, maxSize)
    if (entries === 'compacted')
      throw invalidStorageResult(`entries(${lo}, ${hi})`, 'they are not applied yet', entries)
    return entries
  }

  /** Checks the first and last of the stored `entries` against the terms that the log reports. */
  #checkTerms(entries: readonly Entry[]): void {
    const first = entries[0] as Entry
    const last = entries[entries.length - 1] as Entry
    const previousTerm = this.term(first.index - 1)
    if (
      this.term(last.index) === last.term &&
      (typeof previousTerm === 'string' || first.term >= previousTerm)
    )
      return
    throw invalidStorageResult(
      `entries(${first.index}, ${last.index + 1})`,
      `their terms disagree with term()`,
      entries,
    )
  }

  /** Returns the term of the last stored entry, checking that `term()` and `entries()` agree. */
  #readLastTerm(first: LogIndex, last: LogIndex): Term {
    const term = this.stored.term(last)
    if (typeof term === 'string') throw invalidStorageResult(`term(${last})`, 'its log ends there', term)
    const entries = last < first ? emptyArray : this.stored.entries(last, last + 1, 0)
    const entryTerm = typeof entries === 'string' ? entries : (entries[0]?.term ?? term)
    if (entryTerm !== term)
      throw invalidStorageResult(`term(${last})`, `entries() reports ${entryTerm}`, term)
    return term
  }

  /** Returns a lower bound on the first index without reading storage. */
  #cachedFirstIndex(): LogIndex {
    return this.unstable.firstIndex() ?? this.#storedFirst
  }

  #maxAppliable(allowUnstable: boolean): LogIndex {
    return allowUnstable ? this.#committed : Math.min(this.#committed, this.unstable.offset - 1)
  }
}
