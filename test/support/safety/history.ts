import type { ConfState, Entry, LogIndex, Term } from 'quorate-raft'
import { configurationAfter, noMembers } from './configuration.ts'
import type { Leadership, Read } from './leadership.ts'
import { LogCopy } from './log-copy.ts'

/** What has happened in the whole cluster. No server knows all of it, and no crash erases it. */
export class History {
  readonly leaderships = new Map<Term, Leadership>()
  /** Every entry that was ever appended, by `index@term`, with the term of the entry before it. */
  readonly entries = new Map<string, { readonly entry: Entry; readonly previousTerm: Term | undefined }>()
  /** The committed entries. The bootstrap snapshot at index 1 starts out committed. */
  readonly committed = new LogCopy({ index: 1, term: 1 })
  /** The reads of all clients, by context. */
  readonly reads = new Map<string, Read>()
  /** The reads that a leader has answered, whether or not the answer has reached the reader. */
  readonly answeredReads = new Set<Read>()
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
    this.#configurations.push(
      entry.type === 'EntryNormal' ? before : configurationAfter(before, entry.change),
    )
    if (entry.type !== 'EntryNormal') this.lastChangeIndex = entry.index
    this.#commitTerms.set(entry.index, term)
    this.committed.append(entry)
  }

  /** Returns the entries that were committed in the terms before `term`. */
  committedBefore(term: Term): readonly Entry[] {
    return this.committed.entriesAfter(0).filter(({ index }) => this.#commitTerms.get(index)! < term)
  }

  configurationAt(index: LogIndex): ConfState {
    return this.#configurations[index] ?? noMembers
  }
}
