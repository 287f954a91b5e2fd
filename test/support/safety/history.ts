import type { Entry, LogIndex, Term } from 'quorate-raft'
import { type Configuration, configurationAfter, noVoters } from './configuration.ts'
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
  readonly #commitTerms = new Map<LogIndex, Term>()
  /** The configuration as of each committed index. */
  readonly #configurations: Configuration[]

  constructor(initial: Configuration) {
    this.#configurations = [noVoters, initial]
  }

  get commit(): LogIndex {
    return this.committed.last.index
  }

  /** Records that the leader of `term` has committed the next entry. */
  recordCommit(entry: Entry, term: Term): void {
    const before = this.configurationAt(entry.index - 1)
    this.#configurations.push(
      entry.type === 'EntryNormal' ? before : configurationAfter(before, entry.change),
    )
    this.#commitTerms.set(entry.index, term)
    this.committed.append(entry)
  }

  /** Returns the entries that were committed in the terms before `term`. */
  committedBefore(term: Term): readonly Entry[] {
    return this.committed.entriesAfter(0).filter(({ index }) => this.#commitTerms.get(index)! < term)
  }

  configurationAt(index: LogIndex): Configuration {
    return this.#configurations[index] ?? noVoters
  }
}
