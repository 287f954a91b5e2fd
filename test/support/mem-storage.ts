/** MemStorage fixtures. */

import { type HardState, MemStorage, type NodeId, type Term, type WriteBatch } from 'quorate-raft'
import { entriesOf, snapshotAt } from './entries.ts'

/** The hard state of {@link filled}. */
const hardState: HardState = { term: 2, vote: 1, commit: 6 }

/** Appends a batch whose omitted fields are empty. */
export function write(storage: MemStorage, batch: Partial<WriteBatch>): void {
  storage.append({ hardState: null, entries: [], snapshot: null, mustSync: true, ...batch })
}

/**
 * Returns a storage with a snapshot at index 3 (term 1), entries 4 to 7 (terms 1, 1, 2, 2) and commit index 6.
 */
export function filled(): MemStorage {
  const storage = new MemStorage()
  write(storage, { snapshot: snapshotAt(3, 1) })
  write(storage, { entries: entriesOf([1, 1, 2, 2], 4), hardState })
  return storage
}

/** Returns a bootstrapped storage with one entry per element of `terms`, starting at index 2. */
export function storageOf(
  voters: readonly NodeId[],
  terms: readonly Term[],
  { term = terms.at(-1) ?? 1, vote = null, commit = 1 }: Partial<HardState> = {},
): MemStorage {
  const storage = MemStorage.bootstrap({ voters })
  write(storage, { hardState: { term, vote, commit }, entries: entriesOf(terms, 2) })
  return storage
}

/** Returns the whole readable state of a storage. */
export function contents(storage: MemStorage) {
  const [first, last] = [storage.firstIndex(), storage.lastIndex()]
  return {
    first,
    last,
    entries: last < first ? [] : storage.entries(first, last + 1, Infinity),
    before: storage.term(first - 1),
    snapshot: storage.snapshot(),
    hardState: storage.hardState(),
    confState: storage.confState(),
  }
}
