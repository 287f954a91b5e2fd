/** Deliberately broken storages without a cache, which return the same wrong log after a restart. */

import type { Entry, LogIndex, Term, WriteBatch } from 'quorate-raft'
import { ReassemblyBuffer } from '../pieces.ts'
import { type BrokenStorage, JournalStorage } from './journal-storage.ts'

/** Lets a subclass alter the entries as they are read. */
abstract class Selecting extends JournalStorage {
  override entries(lo: LogIndex, hi: LogIndex, maxSize: number): ReturnType<JournalStorage['entries']> {
    const stored = super.entries(lo, hi, maxSize)
    return typeof stored === 'string' ? stored : this.select(stored, lo, hi)
  }

  protected abstract select(stored: readonly Entry[], lo: LogIndex, hi: LogIndex): readonly Entry[]
}

const keyOf = (index: LogIndex) => String(index).padStart(6, '0')

class SelectsByShortKeys extends Selecting {
  protected select(stored: readonly Entry[], lo: LogIndex, hi: LogIndex): readonly Entry[] {
    return stored.filter(({ index }) => keyOf(index) >= keyOf(lo) && keyOf(index) <= keyOf(hi - 1))
  }
}

class LimitsRows extends Selecting {
  protected select(stored: readonly Entry[]): readonly Entry[] {
    return stored.slice(0, 10_000)
  }
}

class ReusesBufferForLargeEntries extends Selecting {
  readonly #buffer = new ReassemblyBuffer()

  protected select(stored: readonly Entry[]): readonly Entry[] {
    return stored.map((entry) =>
      entry.type === 'EntryNormal' && entry.data !== null
        ? { ...entry, data: this.#buffer.join(entry.data) }
        : entry,
    )
  }
}

class FindsLastIndexByShortKeys extends JournalStorage {
  override lastIndex(): LogIndex {
    // The greatest key of ten digits sorts after every key of eleven digits that begins with 1.
    const greatest = 10 ** 10 - 1
    return this.firstIndex() <= greatest ? Math.min(super.lastIndex(), greatest) : super.lastIndex()
  }
}

class CountsLimitedRows extends JournalStorage {
  override lastIndex(): LogIndex {
    return Math.min(super.lastIndex(), this.firstIndex() - 1 + 10_000)
  }
}

/** MemStorage refuses terms that decrease, so entries that wrongly remain need a later one. */
function withTerm(entries: readonly Entry[], term: Term): readonly Entry[] {
  return entries.map((entry) => Object.assign({}, entry, { term }))
}

/** Deletes from the end of the log, so the entries that remain follow the new ones without a gap. */
class LimitsTruncation extends JournalStorage {
  override append(batch: WriteBatch): void {
    const last = batch.entries.at(-1)
    const end = this.lastIndex() - 1000
    if (last === undefined || batch.snapshot !== null || end <= last.index) return super.append(batch)

    const kept = this.entries(last.index + 1, end + 1, Infinity) as readonly Entry[]
    super.append({ ...batch, entries: [...batch.entries, ...withTerm(kept, last.term)] })
  }
}

class LimitsCompaction extends JournalStorage {
  override compact(index: LogIndex): void {
    super.compact(Math.min(index, this.firstIndex() - 1 + 1000))
  }
}

/** Deletes the log from its end, so the entries that remain follow the snapshot without a gap. */
class LimitsInstallation extends JournalStorage {
  override append(batch: WriteBatch): void {
    const { snapshot } = batch
    const end = this.lastIndex() - 1000
    if (snapshot === null || end <= snapshot.index) return super.append(batch)

    const kept = this.entries(snapshot.index + 1, end + 1, Infinity) as readonly Entry[]
    super.append({ ...batch, entries: withTerm(kept, snapshot.term) })
  }
}

/** Inserts a batch with one statement per 4,096 entries, and binds the payloads of the first to each. */
class RepeatsPayloads extends JournalStorage {
  override append(batch: WriteBatch): void {
    const entries = batch.entries.map((entry, i, all) =>
      Object.assign({}, all[i % 4096]!, { index: entry.index, term: entry.term }),
    )
    super.append({ ...batch, entries })
  }
}

const powersOf10 = 'keeps the entries around each power of 10 across a restart'
const longRanges = 'does not restore long ranges of removed entries on restart'
const longLog = 'keeps a log of 12,000 entries across a restart'

export const brokenQueries: readonly BrokenStorage[] = [
  ['selects a range by keys of 6 digits', SelectsByShortKeys, powersOf10],
  ['finds its last index by keys of 10 digits', FindsLastIndexByShortKeys, powersOf10],
  ['returns at most 10,000 entries', LimitsRows, longLog],
  ['counts at most 10,000 entries', CountsLimitedRows, longLog],
  ['truncates at most 1,000 entries', LimitsTruncation, longRanges],
  ['compacts at most 1,000 entries', LimitsCompaction, longRanges],
  ['replaces at most 1,000 entries with a snapshot', LimitsInstallation, longRanges],
  ['reads every large entry into one buffer', ReusesBufferForLargeEntries, 'round-trips 1 MiB entries'],
  ['repeats the payloads of a large batch', RepeatsPayloads, 'overwrites small entries with a large batch'],
]
