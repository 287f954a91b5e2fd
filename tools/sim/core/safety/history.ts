import type { ConfState, Entry, LogIndex, Term } from '../../../../src/core/types.ts'
import { configurationAfter, isValidChange, noMembers } from './configuration.ts'
import type { Leadership, Read } from './leadership.ts'
import { LogCopy } from './log-copy.ts'

/** What has happened in the whole cluster. No server knows all of it, and no crash erases it. */
export class History {
  readonly leaderships: Map<Term, Leadership> = new Map()
  /** Every entry that was ever appended, by `index@term`, with the term of the entry before it. */
  readonly entries: Map<string, { readonly entry: Entry; readonly previousTerm: Term | undefined }> =
    new Map()
  /** The committed entries. The bootstrap snapshot at index 1 starts out committed. */
  readonly committed: LogCopy = new LogCopy({ index: 1, term: 1 })
  /** The reads of all clients, by context. */
  readonly reads: Map<string, Read> = new Map()
  /** The reads that a leader has answered, whether or not the answer has reached the reader. */
  readonly answeredReads: Set<Read> = new Set()
  /** The index of the last committed configuration change, or of the bootstrap snapshot. */
  lastChangeIndex: LogIndex = 1
  readonly #commitTerms = new Map<LogIndex, Term>()
  /** The configuration as of each committed index. */
  readonly #configurations: ConfState[]

  constructor(initial: ConfState) {
    this.#configurations = [noMembers, initial]
  }

  get commit(): LogIndex {
    return this.committed.last.index
  }

  /** The latest committed configuration. */
  get configuration(): ConfState {
    return this.configurationAt(this.commit)
  }

  /** Records that the leader of `term` has committed the next entry. */
  recordCommit(entry: Entry, term: Term): void {
    const before = this.configurationAt(entry.index - 1)
    // The application skips an invalid change.
    const isChange = entry.type !== 'EntryNormal' && isValidChange(before, entry.change)
    this.#configurations.push(isChange ? configurationAfter(before, entry.change) : before)
    if (entry.type !== 'EntryNormal') this.lastChangeIndex = entry.index
    this.#commitTerms.set(entry.index, term)
    this.committed.append(entry)
  }

  /** Returns the entries that were committed in the terms before `term`. */
  committedBefore(term: Term): readonly Entry[] {
    return this.committed.entriesAfter(0).filter(({ index }) => (this.#commitTerms.get(index) as Term) < term)
  }

  configurationAt(index: LogIndex): ConfState {
    return this.#configurations[index] ?? noMembers
  }
}
