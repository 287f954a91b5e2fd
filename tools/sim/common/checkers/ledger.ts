import { isBytes } from '../../../../src/base/validate.ts'
import type { Entry, LogIndex, NodeId, Term } from '../../../../src/core/types.ts'
import type { LogImage } from './context.ts'

/** A copy of one node's log. It stores only terms, which identify entries by Log Matching (§5.3). */
export class ShadowLog {
  /** The position just before the first entry. */
  base: { readonly index: LogIndex; readonly term: Term } = { index: 0, term: 0 }
  readonly #terms: Term[] = []
  committed: LogIndex = 0
  applied: LogIndex = 0

  static of(image: LogImage): ShadowLog {
    const log = new ShadowLog()
    const { firstIndex, last } = image
    log.base = { index: firstIndex - 1, term: image.term(firstIndex - 1) as Term }
    for (let index = firstIndex; index <= last.index; index++) log.#terms.push(image.term(index) as Term)
    return log
  }

  get last(): LogIndex {
    return this.base.index + this.#terms.length
  }

  /** Returns the term at `index`, or null if the entry is missing or compacted. */
  term(index: LogIndex): Term | null {
    if (index === this.base.index) return this.base.term
    return this.#terms[index - this.base.index - 1] ?? null
  }

  push(term: Term): void {
    this.#terms.push(term)
  }

  /** Removes the entries from `index` on. */
  truncate(index: LogIndex): void {
    this.#terms.length = Math.max(0, index - this.base.index - 1)
  }

  /** Replaces the log with a snapshot. */
  reset(index: LogIndex, term: Term): void {
    this.base = { index, term }
    this.#terms.length = 0
  }
}

interface EntryRecord {
  readonly content: unknown
  readonly previousTerm: Term | null
}

/** Entries that have passed through a codec are copies. */
function isSameContent(a: unknown, b: unknown): boolean {
  if (a === b) return true
  if (!isBytes(a) || !isBytes(b)) return JSON.stringify(a) === JSON.stringify(b)
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false
  return a.length === b.length
}

/** The cluster-wide record of every entry appended, every commit and every leader. */
export class Ledger {
  readonly #entries = new Map<number, EntryRecord>()
  /** For each committed index, the term of the entry and the term in which it was committed. */
  readonly #committed: { readonly term: Term; readonly committedIn: Term }[] = []
  /** The position of the first snapshot. `#committed` starts after it. */
  #start: LogIndex
  #startTerm: Term = 1
  readonly #leaders = new Map<Term, NodeId>()
  /** The highest term that has had a leader. */
  lastLeaderTerm: Term = 0

  constructor(start: LogIndex) {
    this.#start = start
  }

  /** Starts an empty ledger at the position to which a recovery skips. */
  skipTo(index: LogIndex, term: Term): void {
    this.#start = index
    this.#startTerm = term
  }

  /** The highest index committed on any node. */
  get committed(): LogIndex {
    return this.#start + this.#committed.length
  }

  get commits(): number {
    return this.#committed.length
  }

  /** Returns the term of the entry committed at `index`, or null if there is none. */
  committedTerm(index: LogIndex): Term | null {
    if (index === this.#start) return this.#startTerm
    return this.#committed[index - this.#start - 1]?.term ?? null
  }

  /** Records the commit of the next index. */
  commit(term: Term, committedIn: Term): void {
    this.#committed.push({ term, committedIn })
  }

  /** Returns the last index committed in a term before `term`. */
  committedBefore(term: Term): LogIndex {
    let { committed } = this
    while (
      committed > this.#start &&
      (this.#committed[committed - this.#start - 1]?.committedIn ?? 0) >= term
    )
      committed--
    return committed
  }

  /** Records an entry. Returns an error message if it conflicts with an earlier record, otherwise null. */
  recordEntry(entry: Entry, previousTerm: Term | null): string | null {
    const key = (entry.index - this.#start) * 0x100_0000 + (entry.term - this.#startTerm)
    const content = entry.type === 'EntryNormal' ? entry.data : entry.change
    const known = this.#entries.get(key)
    if (known === undefined) {
      this.#entries.set(key, { content, previousTerm })
      return null
    }
    if (!isSameContent(known.content, content))
      return `entry ${entry.term}/${entry.index} has two different payloads`
    if (known.previousTerm !== previousTerm && known.previousTerm !== null && previousTerm !== null)
      return `entry ${entry.term}/${entry.index} follows term ${previousTerm}, but term ${known.previousTerm} in another log`
    return null
  }

  /** Records the leader of a term. Returns a different node that led the same term, or null. */
  recordLeader(term: Term, id: NodeId): NodeId | null {
    const other = this.#leaders.get(term)
    this.lastLeaderTerm = Math.max(this.lastLeaderTerm, term)
    this.#leaders.set(term, other ?? id)
    return other === undefined || other === id ? null : other
  }
}
