/**
 * Storage as the core sees it: every answer is looked at before it is believed. What storage throws, or answers against its
 * contract, becomes a StorageError, which stops the node: a log that cannot be read right cannot be agreed on.
 */

import { describeCause, describeValue, StorageError } from '../errors.ts'
import type { ByteCount, Entry, HardState, LogIndex, NodeId, Snapshot, Term } from '../types.ts'
import {
  validateConfState,
  validateEntries,
  hardStateFlaw,
  isCount,
  isIndex,
  isObject,
  isWhole,
  snapshotFlaw,
} from '../validity.ts'
import type { Compacted, LogReader, StoredConfState, Unavailable } from './log-reader.ts'

/** A {@link LogReader} whose answers can be relied on. */
export class CheckedReader implements LogReader {
  readonly #storage: LogReader
  /** A copy: a storage may hand out the very object that it changes later. */
  #hardState: { -readonly [Part in keyof HardState]: HardState[Part] } | null = null

  constructor(storage: LogReader) {
    this.#storage = storage
  }

  /** What it answered last. */
  get lastHardState(): HardState | null {
    return this.#hardState
  }

  /** It only goes forward: terms rise, a vote is given once in each, and what is committed stays so (figure 2). */
  hardState(): HardState | null {
    this.#ask(
      'hardState()',
      () => this.#storage.hardState(),
      (answer) => {
        const state = copyOf(answer)
        const flaw =
          (state === null ? null : hardStateFlaw(state)) ??
          (isSetBack(this.#hardState, state) ? 'it held a later one' : null)
        if (flaw === null) this.#hardState = state
        return flaw
      },
    )
    return this.#hardState
  }

  /** Is it just this that it holds? Mostly it is, after a write: then there is nothing to look for in the answer. */
  holdsHardState(term: Term, vote: NodeId | null, commit: LogIndex): boolean {
    let holds: boolean
    try {
      const answer = this.#storage.hardState()
      holds = answer?.term === term && answer.vote === vote && answer.commit === commit
    } catch (cause) {
      throw failed('hardState()', cause)
    }
    if (!holds) return false
    // In place: a new one for each write would be a twentieth of all that a single entry allocates.
    const own = this.#hardState
    if (own === null) this.#hardState = { term, vote, commit }
    else {
      own.term = term
      own.vote = vote
      own.commit = commit
    }
    return true
  }

  confState(): StoredConfState {
    return this.#ask('confState()', () => this.#storage.confState(), storedConfStateFlaw)
  }

  firstIndex(): LogIndex {
    return this.#ask('firstIndex()', () => this.#storage.firstIndex(), firstIndexFlaw)
  }

  lastIndex(): LogIndex {
    return this.#ask('lastIndex()', () => this.#storage.lastIndex(), indexFlaw)
  }

  term(index: LogIndex): Term | Compacted | Unavailable {
    let term: Term | Compacted | Unavailable
    try {
      term = this.#storage.term(index)
    } catch (cause) {
      throw failed(`term(${index})`, cause)
    }
    // Before the first entry there is no term, and no entry is of none.
    const isTerm = isCount(term) && term > 0 === index > 0
    if (!isTerm && !isLack(term)) throw flawed(`term(${index})`, 'that is no term', term)
    return term
  }

  entries(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | Compacted | Unavailable {
    return this.#ask(
      `entries(${lo}, ${hi})`,
      () => this.#storage.entries(lo, hi, maxSize),
      (answer) => (isLack(answer) ? null : storedEntriesFlaw(answer, lo, hi)),
    )
  }

  snapshot(): Snapshot | 'temporarily-unavailable' {
    return this.#ask(
      'snapshot()',
      () => this.#storage.snapshot(),
      (answer) => (answer === 'temporarily-unavailable' ? null : snapshotFlaw(answer)),
    )
  }

  /** Reads, and looks at what was read. To look at an answer can fail as well: it may have getters, or be a proxy. */
  #ask<T>(call: string, read: () => T, flawOf: (answer: T) => string | null): T {
    let answer: T
    let flaw: string | null
    try {
      answer = read()
      flaw = flawOf(answer)
    } catch (cause) {
      throw failed(call, cause)
    }
    if (flaw !== null) throw flawed(call, flaw, answer)
    return answer
  }
}

/** What is no object is left to be found wrong. */
function copyOf(state: HardState | null): HardState | null {
  return isObject(state) ? { term: state.term, vote: state.vote, commit: state.commit } : state
}

function isSetBack(before: HardState | null, now: HardState | null): boolean {
  if (before === null) return false
  if (now === null || now.term < before.term || now.commit < before.commit) return true
  return now.term === before.term && before.vote !== null && now.vote !== before.vote
}

/** May it be answered where something is not held? */
function isLack(answer: unknown): boolean {
  return answer === 'compacted' || answer === 'unavailable'
}

function indexFlaw(index: unknown): string | null {
  return isIndex(index) ? null : 'that is no index'
}

function firstIndexFlaw(index: unknown): string | null {
  return isWhole(index, 1) ? null : 'that is no index'
}

function storedConfStateFlaw(value: unknown): string | null {
  const stored = value as Partial<StoredConfState> | null | undefined
  return isCount(stored?.index) ? validateConfState(stored.confState) : 'it has no index'
}

function storedEntriesFlaw(entries: unknown, lo: LogIndex, hi: LogIndex): string | null {
  const flaw = validateEntries(entries, 1, lo)
  if (flaw !== null) return flaw
  const { length } = entries as readonly Entry[]
  return length === 0 || length > hi - lo ? `there are ${length} of ${hi - lo} entries` : null
}

function failed(call: string, cause: unknown): StorageError {
  return new StorageError(`Storage failed in ${call}: ${describeCause(cause)}`, undefined, cause)
}

/** What storage has answered cannot be. */
export function flawed(call: string, flaw: string, value: unknown): StorageError {
  return new StorageError(`Storage answered ${call} with ${describeValue(value)}, but ${flaw}`, value)
}
