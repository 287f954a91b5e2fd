/** Deliberately broken storages that mishandle log bounds, overwrites or reads. */

import { type Entry, entrySize, type LogIndex, type Term, type WriteBatch } from 'quorate-raft'
import { payloadSize } from '../../../src/core/entry-size.ts'
import { type BrokenStorage, JournalStorage } from './journal-storage.ts'

type Slice = readonly Entry[] | 'compacted' | 'unavailable'

class WrongFirst extends JournalStorage {
  override firstIndex(): LogIndex {
    return Math.max(1, super.firstIndex() - 1)
  }
}

class StartsAtZero extends JournalStorage {
  override firstIndex(): LogIndex {
    return super.firstIndex() === 1 && super.lastIndex() === 0 ? 0 : super.firstIndex()
  }
}

class WrongLast extends JournalStorage {
  override lastIndex(): LogIndex {
    return super.lastIndex() < super.firstIndex() ? 0 : super.lastIndex()
  }
}

class KeepsTail extends JournalStorage {
  override append(batch: WriteBatch): void {
    const end = batch.entries.at(-1)?.index ?? Infinity
    const isConflict = batch.snapshot === null && end < this.lastIndex() && end >= this.firstIndex()
    const rest = isConflict ? (this.entries(end + 1, this.lastIndex() + 1, Infinity) as readonly Entry[]) : []
    const { term = 1 } = batch.entries.at(-1) ?? {}
    const kept = rest.map((entry) => Object.assign({}, entry, { term: Math.max(term, entry.term) }))
    super.append({ ...batch, entries: [...batch.entries, ...kept] })
  }
}

class WritesPartOfTail extends JournalStorage {
  override append(batch: WriteBatch): void {
    const isConflict = (batch.entries[0]?.index ?? Infinity) <= this.lastIndex() && batch.snapshot === null
    super.append({ ...batch, entries: isConflict ? batch.entries.slice(0, 1) : batch.entries })
  }
}

class IgnoresKnownEntries extends JournalStorage {
  override append(batch: WriteBatch): void {
    const isKnown = batch.entries.every(({ index, term }) => this.term(index) === term)
    super.append({ ...batch, entries: isKnown ? [] : batch.entries })
  }
}

class KeepsFirstEntry extends JournalStorage {
  override append(batch: WriteBatch): void {
    const overwritesWholeLog =
      batch.entries[0]?.index === this.firstIndex() && this.lastIndex() >= this.firstIndex()
    const skipsFirst = batch.snapshot === null && overwritesWholeLog
    super.append({ ...batch, entries: skipsFirst ? batch.entries.slice(1) : batch.entries })
  }
}

class StaleTerms extends JournalStorage {
  readonly #terms = new Map<LogIndex, Term>()

  override term(index: LogIndex): Term | 'compacted' | 'unavailable' {
    const term = super.term(index)
    if (typeof term === 'number') this.#terms.set(index, term)
    return term === 'unavailable' ? (this.#terms.get(index) ?? term) : term
  }
}

class LosesCompactedTerm extends JournalStorage {
  override term(index: LogIndex): Term | 'compacted' | 'unavailable' {
    return index > 0 && index < this.firstIndex() ? 'compacted' : super.term(index)
  }
}

class CompactedTermsAreZero extends JournalStorage {
  override term(index: LogIndex): Term | 'compacted' | 'unavailable' {
    const term = super.term(index)
    return term === 'compacted' ? 0 : term
  }
}

class UnknownTermsAreZero extends JournalStorage {
  override term(index: LogIndex): Term | 'compacted' | 'unavailable' {
    const term = super.term(index)
    return term === 'unavailable' ? 0 : term
  }
}

class ThrowsCompacted extends JournalStorage {
  override entries(lo: LogIndex, hi: LogIndex, maxSize: number): Slice {
    const found = super.entries(lo, hi, maxSize)
    if (found === 'compacted') throw new Error('compacted')
    return found
  }
}

class ClampsRange extends JournalStorage {
  override entries(lo: LogIndex, hi: LogIndex, maxSize: number): Slice {
    return super.entries(lo, Math.max(lo, Math.min(hi, this.lastIndex() + 1)), maxSize)
  }
}

class IgnoresLimit extends JournalStorage {
  override entries(lo: LogIndex, hi: LogIndex, _maxSize: number): Slice {
    return super.entries(lo, hi, Infinity)
  }
}

/** Lets a subclass implement `maxSize`. */
abstract class CustomLimit extends JournalStorage {
  override entries(lo: LogIndex, hi: LogIndex, maxSize: number): Slice {
    const all = super.entries(lo, hi, Infinity)
    return typeof all === 'string' || maxSize === Infinity ? all : this.applyLimit(all, maxSize)
  }

  protected abstract applyLimit(all: readonly Entry[], maxSize: number): readonly Entry[]
}

class LimitsPayload extends CustomLimit {
  protected applyLimit(all: readonly Entry[], maxSize: number): readonly Entry[] {
    let size = 0
    return all.filter((entry, i) => (size += payloadSize(entry)) <= maxSize || i === 0)
  }
}

class OneTooMany extends CustomLimit {
  protected applyLimit(all: readonly Entry[], maxSize: number): readonly Entry[] {
    let size = 0
    return all.filter(
      (entry) => (size += entrySize(entry)) - entrySize(entry) < maxSize || size === entrySize(entry),
    )
  }
}

class NoneIfTooLarge extends CustomLimit {
  protected applyLimit(all: readonly Entry[], maxSize: number): readonly Entry[] {
    let size = 0
    return all.filter((entry) => (size += entrySize(entry)) <= maxSize)
  }
}

class LimitsFromLogStart extends JournalStorage {
  override entries(lo: LogIndex, hi: LogIndex, maxSize: number): Slice {
    const from = this.firstIndex()
    if (lo < from || hi > this.lastIndex() + 1 || maxSize === Infinity) return super.entries(lo, hi, maxSize)
    const all = super.entries(from, hi, maxSize) as readonly Entry[]
    return lo - from < all.length ? all.slice(lo - from) : super.entries(lo, hi, 0)
  }
}

class ExceedsRange extends JournalStorage {
  override entries(lo: LogIndex, hi: LogIndex, maxSize: number): Slice {
    const isInRange = lo >= this.firstIndex() && hi <= this.lastIndex() + 1 && maxSize !== Infinity
    return super.entries(lo, isInRange ? this.lastIndex() + 1 : hi, maxSize)
  }
}

class CachesArray extends JournalStorage {
  readonly #cache = new Map<string, Slice>()

  override append(batch: WriteBatch): void {
    super.append(batch)
    this.#cache.clear()
  }

  override compact(index: LogIndex): void {
    super.compact(index)
    this.#cache.clear()
  }

  override entries(lo: LogIndex, hi: LogIndex, maxSize: number): Slice {
    const key = [lo, hi, maxSize].join(' ')
    const found = this.#cache.get(key) ?? super.entries(lo, hi, maxSize)
    this.#cache.set(key, found)
    return found
  }
}

class ReusesArray extends JournalStorage {
  readonly #page: Entry[] = []

  override entries(lo: LogIndex, hi: LogIndex, maxSize: number): Slice {
    const found = super.entries(lo, hi, maxSize)
    if (typeof found === 'string') return found
    this.#page.splice(0, Infinity, ...found)
    return this.#page
  }
}

class ReversesEntries extends JournalStorage {
  override entries(lo: LogIndex, hi: LogIndex, maxSize: number): Slice {
    const found = super.entries(lo, hi, maxSize)
    return typeof found === 'string' ? found : found.toReversed()
  }
}

export const brokenLogs: readonly BrokenStorage[] = [
  [
    'returns a firstIndex that is one too low',
    WrongFirst,
    'returns the first and last index of the stored entries',
  ],
  ['starts at index 0', StartsAtZero, 'has first index 1 and last index 0 when empty'],
  ['returns lastIndex 0 for a fully compacted log', WrongLast, 'appends after the whole log is compacted'],
  ['keeps the tail after overwritten entries', KeepsTail, 'truncates the log after overwritten entries'],
  [
    'writes only the first overwriting entry',
    WritesPartOfTail,
    'overwrites and extends the log in one batch',
  ],
  [
    'does not truncate after identical entries',
    IgnoresKnownEntries,
    'truncates the log even if the new entries equal the old ones',
  ],
  ['never overwrites the first entry', KeepsFirstEntry, 'overwrites the log from its first entry'],
  ['caches the terms of truncated entries', StaleTerms, 'overwrites the tail repeatedly'],
  [
    'loses the last compacted term',
    LosesCompactedTerm,
    'returns the term of every entry and of the last compacted one',
  ],
  ['returns 0 for compacted terms', CompactedTermsAreZero, 'reports an earlier term as compacted'],
  [
    'returns 0 for unavailable terms',
    UnknownTermsAreZero,
    'reports a term past the last index as unavailable',
  ],
  [
    'throws for compacted entries',
    ThrowsCompacted,
    'reports a range that starts before the first index as compacted',
  ],
  [
    'clamps a range to the last index',
    ClampsRange,
    'reports a range that ends past the last index as unavailable',
  ],
  ['ignores maxSize', IgnoresLimit, 'returns as many entries as fit maxSize, measured by entrySize'],
  [
    'applies maxSize to payloads only',
    LimitsPayload,
    'returns as many entries as fit maxSize, measured by entrySize',
  ],
  [
    'exceeds maxSize by one entry',
    OneTooMany,
    'returns as many entries as fit maxSize, measured by entrySize',
  ],
  [
    'returns nothing if the first entry exceeds maxSize',
    NoneIfTooLarge,
    'returns at least one entry even if it exceeds maxSize',
  ],
  [
    'applies maxSize from the start of the log',
    LimitsFromLogStart,
    'applies maxSize from the start of the requested range',
  ],
  [
    'ignores the end of the range if maxSize is set',
    ExceedsRange,
    'stays within the requested range when maxSize is large',
  ],
  ['returns a cached array', CachesArray, 'returns an array of entries that the caller may mutate'],
  ['reuses its result array', ReusesArray, 'does not mutate values that it returned earlier'],
  ['returns entries in reverse', ReversesEntries, 'returns any range of entries in order'],
]
