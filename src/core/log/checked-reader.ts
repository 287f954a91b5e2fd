import { describeValue } from '../../base/errors.ts'
import { isUint, isIndex, isObject, isIntegerAtLeast } from '../../base/validate.ts'
import { StorageError, storageFailure } from '../errors.ts'
import type { ByteCount, Entry, HardState, LogIndex, NodeId, Snapshot, Term } from '../types.ts'
import { validateConfState, validateEntries, validateHardState, validateSnapshot } from '../validate.ts'
import type { LogReader, StoredConfState } from './log-reader.ts'

/** Wraps the user's storage and converts exceptions and contract violations into a fatal StorageError. */
export class CheckedReader implements LogReader {
  readonly #storage: LogReader
  /** Copied, because a storage may mutate the object it returned. */
  #hardState: HardState | null = null

  constructor(storage: LogReader) {
    this.#storage = storage
  }

  /** The hard state most recently read from storage. */
  get lastHardState(): HardState | null {
    return this.#hardState
  }

  /** Reads the hard state and checks that its term, vote and commit index have not regressed (figure 2). */
  hardState(): HardState | null {
    this.#read(
      'hardState()',
      () => this.#storage.hardState(),
      (result) => {
        const state = copyHardState(result)
        const problem =
          (state === null ? null : validateHardState(state)) ??
          (hasRegressed(this.#hardState, state) ? 'it previously returned a newer state' : null)
        if (problem === null) this.#hardState = state
        return problem
      },
    )
    return this.#hardState
  }

  /** Returns whether storage holds exactly this hard state. A match needs no further validation. */
  holdsHardState(term: Term, vote: NodeId | null, commit: LogIndex): boolean {
    let holds: boolean
    try {
      const result = this.#storage.hardState()
      holds = result?.term === term && result.vote === vote && result.commit === commit
    } catch (cause) {
      throw storageFailure('hardState()', cause)
    }
    if (holds) this.#hardState = { term, vote, commit }
    return holds
  }

  confState(): StoredConfState {
    return this.#read('confState()', () => this.#storage.confState(), validateStoredConfState)
  }

  firstIndex(): LogIndex {
    return this.#read('firstIndex()', () => this.#storage.firstIndex(), validateFirstIndex)
  }

  lastIndex(): LogIndex {
    return this.#read('lastIndex()', () => this.#storage.lastIndex(), validateIndex)
  }

  term(index: LogIndex): Term | 'compacted' | 'unavailable' {
    let term: Term | 'compacted' | 'unavailable'
    try {
      term = this.#storage.term(index)
    } catch (cause) {
      throw storageFailure(`term(${index})`, cause)
    }
    // Only index 0 has term 0.
    const isValidTerm = isUint(term) && (index > 0 ? term > 0 : term === 0)
    if (!isValidTerm && !isMissing(term))
      throw invalidStorageResult(`term(${index})`, 'that is not a valid term', term)
    return term
  }

  entries(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | 'compacted' | 'unavailable' {
    return this.#read(
      `entries(${lo}, ${hi})`,
      () => this.#storage.entries(lo, hi, maxSize),
      (result) => (isMissing(result) ? null : validateStoredEntries(result, lo, hi)),
    )
  }

  snapshot(): Snapshot | 'temporarily-unavailable' {
    return this.#read(
      'snapshot()',
      () => this.#storage.snapshot(),
      (result) => (result === 'temporarily-unavailable' ? null : validateSnapshot(result)),
    )
  }

  /** Calls a storage method and validates its result. */
  #read<T>(call: string, read: () => T, validate: (result: T) => string | null): T {
    let result: T
    try {
      result = read()
    } catch (cause) {
      throw storageFailure(call, cause)
    }
    const problem = validate(result)
    if (problem !== null) throw invalidStorageResult(call, problem, result)
    return result
  }
}

/** Copies a hard state. Non-objects pass through to validation. */
function copyHardState(state: HardState | null): HardState | null {
  return isObject(state) ? { term: state.term, vote: state.vote, commit: state.commit } : state
}

function hasRegressed(previous: HardState | null, current: HardState | null): boolean {
  if (previous === null) return false
  if (current === null || current.term < previous.term || current.commit < previous.commit) return true
  return current.term === previous.term && previous.vote !== null && current.vote !== previous.vote
}

function isMissing(result: unknown): boolean {
  return result === 'compacted' || result === 'unavailable'
}

function validateIndex(index: unknown): string | null {
  return isIndex(index) ? null : 'that is not a valid index'
}

function validateFirstIndex(index: unknown): string | null {
  return isIntegerAtLeast(index, 1) ? null : 'that is not a valid index'
}

function validateStoredConfState(value: unknown): string | null {
  const stored = value as Partial<StoredConfState> | null | undefined
  return isUint(stored?.index) ? validateConfState(stored.confState) : 'it has no index'
}

function validateStoredEntries(entries: unknown, lo: LogIndex, hi: LogIndex): string | null {
  const problem = validateEntries(entries, 1, lo)
  if (problem !== null) return problem
  const { length } = entries as readonly Entry[]
  return length === 0 || length > hi - lo ? `it has ${length} entries instead of 1 to ${hi - lo}` : null
}

/** Returns the error for a storage result that violates the LogReader contract. */
export function invalidStorageResult(call: string, problem: string, value: unknown): StorageError {
  return new StorageError(`Storage returned ${describeValue(value)} from ${call}, but ${problem}`, value)
}
