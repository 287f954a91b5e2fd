import type { LogReader } from '../../../../src/core/log/log-reader.ts'
import type { Entry, EntryId, LogIndex, Term } from '../../../../src/core/types.ts'

/** The checker's copy of a log, including the entries that are not yet stored. */
export class LogCopy {
  /** The last entry that a snapshot covers. */
  readonly base: EntryId
  readonly #entries: Entry[]

  constructor(base: EntryId, entries: readonly Entry[] = []) {
    this.base = base
    this.#entries = [...entries]
  }

  static fromStorage(storage: Pick<LogReader, 'firstIndex' | 'lastIndex' | 'term' | 'entries'>): LogCopy {
    const index = storage.firstIndex() - 1
    const entries = storage.entries(index + 1, storage.lastIndex() + 1, Infinity)
    return new LogCopy(
      { index, term: storage.term(index) as Term },
      typeof entries === 'string' ? [] : entries,
    )
  }

  get last(): EntryId {
    return this.#entries.at(-1) ?? this.base
  }

  entry(index: LogIndex): Entry | undefined {
    return this.#entries[index - this.base.index - 1]
  }

  term(index: LogIndex): Term | undefined {
    return index === this.base.index ? this.base.term : this.entry(index)?.term
  }

  entriesAfter(index: LogIndex): readonly Entry[] {
    return this.#entries.slice(Math.max(0, index - this.base.index))
  }

  /** Appends an entry, which replaces the entries at and after its index. */
  append(entry: Entry): void {
    this.#entries.length = entry.index - this.base.index - 1
    this.#entries.push(entry)
  }

  clone(): LogCopy {
    return new LogCopy(this.base, this.#entries)
  }
}

export function isNoOp(entry: Entry): boolean {
  return entry.type === 'EntryNormal' && entry.data === null
}

export function isSameEntry(a: Entry, b: Entry): boolean {
  return a === b || formatEntry(a) === formatEntry(b)
}

/** Formats an entry's position as `index@term`. */
export function formatId({ index, term }: EntryId): string {
  return `${index}@${term}`
}

export function formatEntry(entry: Entry): string {
  const content =
    entry.type === 'EntryNormal' ? entry.data && String.fromCharCode(...entry.data) : entry.change
  return `${formatId(entry)} ${JSON.stringify(content)}`
}
