/** Deliberately broken storages whose cache keeps entries that a large batch has replaced. */

import type { Entry, LogIndex, WriteBatch } from 'quorate-raft'
import { payloadSize, payloadsSize } from '../../../src/core/entry-size.ts'
import { type BrokenStorage, JournalStorage } from './journal-storage.ts'

type Fits = (entries: readonly Entry[]) => boolean

/** A correct storage with a cache of the batches that fit. */
export class CachingStorage extends JournalStorage {
  protected readonly cache = new Map<LogIndex, Entry>()

  override append(batch: WriteBatch): void {
    const { entries, snapshot } = batch
    const isOverwrite = (entries[0]?.index ?? Infinity) <= this.lastIndex()
    super.append(batch)
    if (snapshot !== null) this.cache.clear()
    if (this.fits(entries)) {
      this.invalidate(entries)
      this.cacheWritten(entries)
    } else if (isOverwrite) this.skipOverwrite(entries)
  }

  override entries(lo: LogIndex, hi: LogIndex, maxSize: number): ReturnType<JournalStorage['entries']> {
    const stored = super.entries(lo, hi, maxSize)
    return typeof stored === 'string' ? stored : this.read(stored)
  }

  protected fits(entries: readonly Entry[]): boolean {
    return payloadsSize(entries) <= 4096
  }

  protected cacheWritten(entries: readonly Entry[]): void {
    for (const entry of entries) this.cache.set(entry.index, entry)
  }

  protected skipOverwrite(entries: readonly Entry[]): void {
    this.invalidate(entries)
  }

  protected read(stored: readonly Entry[]): readonly Entry[] {
    return stored.map((entry) => this.cache.get(entry.index) ?? entry)
  }

  protected invalidate(entries: readonly Entry[]): void {
    const first = entries[0]?.index ?? Infinity
    for (const index of this.cache.keys()) if (index >= first) this.cache.delete(index)
  }
}

class StaleCache extends CachingStorage {
  protected override skipOverwrite(): void {}
}

function staleUnless(fits: Fits): new () => JournalStorage {
  return class extends StaleCache {
    protected override fits(entries: readonly Entry[]): boolean {
      return fits(entries)
    }
  }
}

class FilledByReads extends StaleCache {
  protected override cacheWritten(): void {}

  protected override read(stored: readonly Entry[]): readonly Entry[] {
    const entries = super.read(stored)
    super.cacheWritten(entries)
    return entries
  }
}

class ServesWholeRanges extends StaleCache {
  protected override read(stored: readonly Entry[]): readonly Entry[] {
    return stored.every(({ index }) => this.cache.has(index)) ? super.read(stored) : stored
  }
}

class KeepsTruncatedTail extends CachingStorage {
  protected override skipOverwrite(entries: readonly Entry[]): void {
    for (const { index } of entries) this.cache.delete(index)
  }
}

class KeepsTerms extends StaleCache {
  protected override read(stored: readonly Entry[]): readonly Entry[] {
    return stored
  }

  override term(index: LogIndex): ReturnType<JournalStorage['term']> {
    const stored = super.term(index)
    return typeof stored === 'string' ? stored : (this.cache.get(index)?.term ?? stored)
  }
}

const detectedBy = 'overwrites small entries with a large batch'

export const brokenCaches: readonly BrokenStorage[] = [
  ...[4, 64, 4096, 2 ** 20, 2 ** 23].map((limit): BrokenStorage => [
    `keeps cached entries after a batch of more than ${limit} bytes`,
    staleUnless((entries) => payloadsSize(entries) <= limit),
    detectedBy,
  ]),
  ...[4096, 2 ** 21].map((limit): BrokenStorage => [
    `keeps cached entries after an entry of more than ${limit} bytes`,
    staleUnless((entries) => entries.every((entry) => payloadSize(entry) <= limit)),
    detectedBy,
  ]),
  ...[1, 100, 4096].map((limit): BrokenStorage => [
    `keeps cached entries after a batch of more than ${limit} entries`,
    staleUnless((entries) => entries.length <= limit),
    detectedBy,
  ]),
  ['keeps the entries that reads have cached after a large batch', FilledByReads, detectedBy],
  ['keeps completely cached ranges after a large batch', ServesWholeRanges, detectedBy],
  ['keeps the cached entries beyond the end of a large batch', KeepsTruncatedTail, detectedBy],
  ['keeps cached terms after a large batch', KeepsTerms, detectedBy],
]
