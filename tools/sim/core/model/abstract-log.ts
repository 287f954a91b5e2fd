import type { Entry, EntryId, LogIndex, Term } from '../../../../src/core/types.ts'
import type { DiskImage } from '../env/disk-image.ts'

/**
 * A server's in-memory log (figure 2), starting after a snapshot (§7). The model ignores local
 * compaction.
 */
export class AbstractLog {
  #base: EntryId
  #entries: Entry[] = []

  constructor(base: EntryId) {
    this.#base = base
  }

  static of(image: DiskImage): AbstractLog {
    const index = image.firstIndex - 1
    const term = image.term(index)
    const log = new AbstractLog({ index, term: typeof term === 'number' ? term : 0 })
    for (let i = image.firstIndex; i <= image.lastIndex; i++) log.#entries.push(image.at(i) as Entry)
    return log
  }

  get baseIndex(): LogIndex {
    return this.#base.index
  }

  get lastIndex(): LogIndex {
    return this.#base.index + this.#entries.length
  }

  get lastTerm(): Term {
    return this.#entries.at(-1)?.term ?? this.#base.term
  }

  get last(): EntryId {
    return { index: this.lastIndex, term: this.lastTerm }
  }

  /** Returns the term at `index`, or null if the index is outside the log. */
  term(index: LogIndex): Term | null {
    if (index === this.#base.index) return this.#base.term
    return this.#entries[index - this.#base.index - 1]?.term ?? null
  }

  at(index: LogIndex): Entry | undefined {
    return this.#entries[index - this.#base.index - 1]
  }

  append(entries: readonly Entry[]): void {
    for (const entry of entries) this.#entries.push(entry)
  }

  /** Removes the entries from `index` on. */
  truncate(index: LogIndex): void {
    this.#entries.length = Math.max(0, index - this.#base.index - 1)
  }

  /** Replaces the log with a snapshot (§7). */
  reset(base: EntryId): void {
    this.#base = base
    this.#entries = []
  }

  /** Returns the first membership change after `index`, up to and including `to`. */
  nextChange(index: LogIndex, to: LogIndex): Exclude<Entry, { type: 'EntryNormal' }> | undefined {
    const end = Math.min(to, this.lastIndex)
    for (let i = Math.max(index, this.#base.index) + 1; i <= end; i++) {
      const entry = this.#entries[i - this.#base.index - 1] as Entry
      if (entry.type !== 'EntryNormal') return entry
    }
    return undefined
  }
}

/** Compares two logs by last term, then by length (§5.4.1). */
export function atLeastAsUpToDate(a: EntryId, b: EntryId): boolean {
  return a.term === b.term ? a.index >= b.index : a.term > b.term
}

/** Formats an entry id as `term/index`. */
export function formatEntryId({ term, index }: EntryId): string {
  return `${term}/${index}`
}
