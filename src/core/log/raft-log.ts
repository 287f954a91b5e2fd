/**
 * The replicated log of one node: what storage holds, the unstable tail above it, and how far it is committed and applied.
 *
 *     applied <= applying <= committed <= lastIndex
 *
 * `applying` is what has been handed out to be applied, `applied` what is known to be (§5.3, figure 2).
 */

import { InvariantError } from '../errors.ts'
import { invariant } from '../invariant.ts'
import type { ByteCount, ConfChangeEntry, Entry, EntryId, LogIndex, Snapshot, Term } from '../types.ts'
import { CheckedReader, flawed } from './checked-reader.ts'
import { countWithin } from '../entry-size.ts'
import { none } from '../list-parts.ts'
import type { Compacted, LogReader, Unavailable } from './log-reader.ts'
import { Unstable } from './unstable.ts'

/** Bytes that are read at once where all of a long log is gone through. */
const pageSize = 1024 * 1024

/** The log. It starts out with nothing committed beyond the storage's snapshot. */
export class RaftLog {
  readonly unstable: Unstable
  /** Storage itself, whatever the unstable tail says. */
  readonly stored: CheckedReader
  readonly #maxApplyingSize: ByteCount
  /** Where storage's log began when it was last looked at: that only goes forward. */
  #storedFirst: LogIndex = 0
  #committed: LogIndex = 0
  #applying: LogIndex = 0
  #applied: LogIndex = 0
  #applyingSize: ByteCount = 0
  #applyingPaused = false
  /** With asynchronous writes: what is durably known to be committed. */
  #durableCommit: LogIndex = 0
  /** The membership change that waits for that; `Infinity` if none does. */
  #barrier: LogIndex = Infinity

  /**
   * @param storage - what is durable
   * @param maxApplyingSize - limit on the entries handed out and not yet applied, in bytes
   */
  constructor(storage: LogReader, maxApplyingSize: ByteCount) {
    this.stored = new CheckedReader(storage)
    this.#maxApplyingSize = maxApplyingSize
    const first = this.stored.firstIndex()
    const last = this.stored.lastIndex()
    if (last < first - 1) throw flawed('lastIndex()', `its log begins at ${first}`, last)
    this.unstable = new Unstable(last + 1, this.#termAtStart(first, last))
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

  /** The membership change that is not handed out before its being committed is durable; `null` if none waits. */
  get barrier(): LogIndex | null {
    return this.#barrier === Infinity ? null : this.#barrier
  }

  get firstIndex(): LogIndex {
    return this.unstable.firstIndex() ?? this.storedFirstIndex()
  }

  /** One beyond the last entry. If storage does not hold any more what was written, that shows by `lastIndex`, or when it is read. */
  get next(): LogIndex {
    return this.unstable.next
  }

  get lastIndex(): LogIndex {
    const last = this.next - 1
    const stored = this.unstable.lastIndex() ?? this.stored.lastIndex()
    if (stored !== last) throw flawed('lastIndex()', `its log was written up to ${last}`, stored)
    return last
  }

  /** An election may be won with it: so storage is asked, although it is known. */
  get lastTerm(): Term {
    const index = this.lastIndex
    const term = this.term(index) as Term
    const stored = this.unstable.lastIndex() === null ? this.stored.term(index) : term
    if (stored !== term) throw flawed(`term(${index})`, `${term} was written`, stored)
    return term
  }

  /** The term of entry `index`, of the one before the first too. */
  term(index: LogIndex): Term | Compacted | Unavailable {
    const { unstable } = this
    if (index >= unstable.next) return 'unavailable'
    // What storage ends with is what most messages follow. It is known, and need not be asked for.
    const known = index === unstable.offset - 1 ? unstable.stableTerm : unstable.term(index)
    if (known !== null) return known
    // The entry before the first is gone, yet its term is known: the consistency check of the first one needs it.
    if (index + 1 < this.#knownFirst()) return 'compacted'
    const term = this.stored.term(index)
    // Believed, a wrong term would be told to others.
    if (term === 'unavailable' || (term !== 'compacted' && term > unstable.maxStableTerm))
      throw flawed(`term(${index})`, `of term ${unstable.maxStableTerm} at most`, term)
    return term
  }

  /** Is entry `index` of term `term`? */
  matches(index: LogIndex, term: Term): boolean {
    return this.term(index) === term
  }

  /** Entries from `lo` to the end, up to `maxSize` bytes, at least one unless there is none. */
  entriesFrom(lo: LogIndex, maxSize: ByteCount): readonly Entry[] | Compacted {
    return lo < this.next ? this.slice(lo, this.next, maxSize) : none
  }

  /** Entries `[lo, hi)`, up to `maxSize` bytes but at least one. */
  slice(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | Compacted {
    if (lo < this.#knownFirst()) return 'compacted'
    if (lo > hi || hi > this.next) throw new InvariantError(`[${lo}, ${hi}) lies in the log`)
    if (lo === hi) return none
    const offset = this.unstable.offset
    if (lo >= offset) return this.unstable.slice(lo, hi, maxSize)

    const cut = Math.min(hi, offset)
    const stable = this.stored.entries(lo, cut, maxSize)
    if (stable === 'compacted') return stable
    if (stable === 'unavailable') throw flawed(`entries(${lo}, ${cut})`, 'its log holds them', stable)
    this.#checkTerms(stable)
    // Fewer than asked for: storage has reached the limit, and what comes after would leave a gap.
    if (hi <= offset || stable.length < cut - lo) return stable
    const entries = [...stable, ...this.unstable.slice(offset, hi, maxSize)]
    entries.length = countWithin(entries, maxSize)
    return entries
  }

  /** The snapshot to send to a follower that is too far behind (§7). */
  snapshot(): Snapshot | 'temporarily-unavailable' {
    const snapshot = this.unstable.snapshot ?? this.stored.snapshot()
    if (snapshot === 'temporarily-unavailable') return snapshot
    const { index, term } = snapshot
    const known = this.term(index)
    if (index === 0 || index > this.#committed || (typeof known === 'number' && known !== term))
      throw flawed(
        'snapshot()',
        `it is of index ${index} and term ${term}, with ${this.#committed} committed, and that entry of term ${known}`,
        snapshot,
      )
    return snapshot
  }

  /** The term storage itself gives for `index`, whatever the unstable tail says, and be it what it may: to compare, not to believe. */
  storedTerm(index: LogIndex): Term | Compacted | Unavailable {
    return index + 1 < this.storedFirstIndex() ? 'compacted' : this.stored.term(index)
  }

  /** The first index of storage itself. */
  storedFirstIndex(): LogIndex {
    const index = this.stored.firstIndex()
    // Beyond what is applied is too far as well, which shows when that is to be handed out (see nextCommitted).
    if (index < this.#storedFirst || index > this.next)
      throw flawed('firstIndex()', `its log went from ${this.#storedFirst} to ${this.next - 1}`, index)
    this.#storedFirst = index
    return index
  }

  /**
   * The first of `entries` that this log does not hold: one beyond its end, or one of another term. `null` if it holds all.
   * They must continue an entry that matches.
   */
  findConflict(entries: readonly Entry[]): LogIndex | null {
    for (let i = 0; i < entries.length; i++) {
      const { index, term } = entries[i] as Entry
      if (!this.matches(index, term)) return index
    }
    return null
  }

  /**
   * The last entry at or below `index` that may have come from a leader of `term` or before: its own term is not later.
   * Skips a whole conflicting term at once instead of one index per round trip (§5.3, thesis §3.5).
   * Where the log has been compacted the term is not known: 0.
   */
  findConflictByTerm(index: LogIndex, term: Term): EntryId {
    for (let at = index; at > 0; at--) {
      const own = this.term(at)
      if (typeof own === 'string') return { index: at, term: 0 }
      if (own <= term) return { index: at, term: own }
    }
    return { index: 0, term: 0 }
  }

  /** Adds entries at the end, or in place of everything from the first of them on. Committed ones are never replaced. */
  append(entries: readonly Entry[]): void {
    const index = entries[0]?.index
    if (index === undefined) return
    if (index <= this.#committed) throw new InvariantError(`committed entry ${index} stays as it is (§5.4)`)
    this.unstable.truncateAndAppend(entries)
  }

  /** Marks everything up to `index` as committed. Never goes back. */
  commitTo(index: LogIndex): boolean {
    if (index <= this.#committed) return false
    if (index >= this.next)
      throw new InvariantError(`commit index ${index} lies in the log, up to ${this.next - 1}`)
    this.#committed = index
    return true
  }

  /** Replaces the whole log by a snapshot. */
  restore(snapshot: Snapshot): void {
    this.unstable.restore(snapshot)
    this.#committed = snapshot.index
    this.#barrier = Infinity
  }

  /** Are there committed entries to hand out? */
  hasNextCommitted(allowUnstable: boolean): boolean {
    if (this.#applying === this.#committed || this.#applyingPaused || this.unstable.snapshot !== null)
      return false
    return this.#applying < Math.min(this.#maxAppliable(allowUnstable), this.#barrier - 1)
  }

  /**
   * The committed entries to apply next, within the limit on what may be under way.
   * None while a snapshot waits: it would not be clear which of the two comes first.
   * @param allowUnstable - hand out entries too that are not durable here, although they are on a majority
   */
  nextCommitted(allowUnstable: boolean): readonly Entry[] {
    if (!this.hasNextCommitted(allowUnstable)) return none
    const hi = this.#maxAppliable(allowUnstable) + 1
    const entries = this.#unapplied(this.#applying + 1, hi, this.#maxApplyingSize - this.#applyingSize)
    return allowUnstable ? entries : this.#upToBarrier(entries)
  }

  /** That entries up to `index` are committed is durable. */
  durableTo(index: LogIndex): void {
    this.#durableCommit = Math.max(this.#durableCommit, index)
    if (this.#barrier <= this.#durableCommit) this.#barrier = Infinity
  }

  /**
   * A membership that shows is one that a restart does not take back: others may rely on it, and stop who is removed. Where
   * writes and applies go their own ways, a change waits until it is durable that it is committed.
   */
  #upToBarrier(entries: readonly Entry[]): readonly Entry[] {
    const at = entries.findIndex(({ type, index }) => type !== 'EntryNormal' && index > this.#durableCommit)
    if (at < 0) return entries
    this.#barrier = (entries[at] as Entry).index
    return entries.slice(0, at)
  }

  /** Entries up to `index`, of `size` bytes, have been handed out to be applied. */
  acceptApplying(index: LogIndex, size: ByteCount, allowUnstable: boolean): void {
    invariant(index >= this.#applying && index <= this.#committed, 'applying <= committed (§5.3)')
    this.#applying = index
    this.unstable.acceptApplying(index)
    this.#applyingSize += size
    // Stop at the limit, and just before an entry that would go beyond it: else a large entry could be split off for ever.
    this.#applyingPaused =
      this.#applyingSize >= this.#maxApplyingSize || index < this.#maxAppliable(allowUnstable)
  }

  /** Entries up to `index`, of `size` bytes, have been applied. */
  appliedTo(index: LogIndex, size: ByteCount): void {
    if (index < this.#applied || index > this.#committed)
      throw new InvariantError(`applied ${this.#applied} <= ${index} <= committed ${this.#committed}`)
    this.#applied = index
    this.#applying = Math.max(this.#applying, index)
    this.#applyingSize = Math.max(0, this.#applyingSize - size)
    this.#applyingPaused = this.#applyingSize >= this.#maxApplyingSize
  }

  /** Is there a change of membership in `(applied, committed]`? */
  hasUnappliedConfChange(): boolean {
    // What is compacted is applied, even if that has not been said yet.
    const lo = Math.max(this.#applied + 1, this.firstIndex)
    return this.confChanges(lo, this.#committed + 1).next().done !== true
  }

  /** The changes of membership in `[lo, hi)`, all of which must be there. */
  *confChanges(lo: LogIndex, hi: LogIndex): Generator<ConfChangeEntry, void> {
    for (let at = lo; at < hi;) {
      const page = this.#unapplied(at, hi, pageSize)
      for (const entry of page) if (entry.type !== 'EntryNormal') yield entry
      at += page.length
    }
  }

  /** Entries that the state machine has yet to see: storage must not have compacted them. */
  #unapplied(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] {
    const entries = this.unstable.written(lo, hi, maxSize) ?? this.slice(lo, hi, maxSize)
    if (entries === 'compacted') throw flawed(`entries(${lo}, ${hi})`, 'they are not applied yet', entries)
    return entries
  }

  /** Entries of storage are of the terms that it says they have, and follow those before them. In between they do not fall. */
  #checkTerms(entries: readonly Entry[]): void {
    const first = entries[0] as Entry
    const end = entries[entries.length - 1] as Entry
    const before = this.term(first.index - 1)
    if (this.term(end.index) === end.term && (typeof before === 'string' || first.term >= before)) return
    throw flawed(
      `entries(${first.index}, ${end.index + 1})`,
      `their terms are not what term() answers`,
      entries,
    )
  }

  /** The term of the last entry, as the entry itself has it. */
  #termAtStart(first: LogIndex, last: LogIndex): Term {
    const term = this.stored.term(last)
    if (typeof term === 'string') throw flawed(`term(${last})`, 'its log ends there', term)
    const entries = last < first ? none : this.stored.entries(last, last + 1, 0)
    const found = typeof entries === 'string' ? entries : (entries[0]?.term ?? term)
    if (found !== term) throw flawed(`term(${last})`, `its last entry is of ${found}`, term)
    return term
  }

  /** Where the log begins, or did when storage was last asked: what has been dropped since, it will say itself. */
  #knownFirst(): LogIndex {
    return this.unstable.firstIndex() ?? this.#storedFirst
  }

  #maxAppliable(allowUnstable: boolean): LogIndex {
    return allowUnstable ? this.#committed : Math.min(this.#committed, this.unstable.offset - 1)
  }
}
