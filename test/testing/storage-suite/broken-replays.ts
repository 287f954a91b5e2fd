/** Deliberately broken storages that skip old records at a restart, and so miss an overwrite. */

import { type Entry, MemStorage, type WriteBatch } from 'quorate-raft'
import { type BrokenStorage, type JournalRecord, JournalStorage } from './journal-storage.ts'

/** Returns the entries of a batch that a restart replays. `storage` has the correct contents. */
type Select = (entries: readonly Entry[], storage: MemStorage) => readonly Entry[]

function replaying(select: Select): new () => JournalStorage {
  return class extends JournalStorage {
    readonly #batches: WriteBatch[] = []

    override append(batch: WriteBatch): void {
      super.append(batch)
      this.#batches.push(batch)
    }

    override replay(records: readonly JournalRecord[]): this {
      super.replay(records)
      let log: readonly Entry[] = []
      for (const batch of this.#batches) {
        const entries = select(batch.entries, this)
        const first = batch.snapshot === null ? (entries[0]?.index ?? Infinity) : 0
        log = [...log.filter(({ index }) => index < first), ...entries]
      }

      const entries = log.filter(({ index }) => index > this.lastIndex())
      MemStorage.prototype.append.call(this, { hardState: null, entries, snapshot: null, mustSync: false })
      return this
    }
  }
}

function snapshotIndex(storage: MemStorage): number {
  const snapshot = storage.snapshot()
  return snapshot === 'temporarily-unavailable' ? 0 : snapshot.index
}

const afterCompaction: Select = (entries, storage) =>
  entries.filter(({ index }) => index >= storage.firstIndex())
const afterSnapshot: Select = (entries, storage) =>
  entries.filter(({ index }) => index > snapshotIndex(storage))

const compactionTest = 'does not restore truncated entries after their replacement is compacted'
const snapshotTest = 'does not restore truncated entries after a snapshot of their replacement'

export const brokenReplays: readonly BrokenStorage[] = [
  ['replays only the entries after its compaction point', replaying(afterCompaction), compactionTest],
  ['replays only the entries after its snapshot', replaying(afterSnapshot), snapshotTest],
  [
    'replays only the batches that end after its compaction point',
    replaying((entries, storage) => (afterCompaction(entries, storage).length > 0 ? entries : [])),
    compactionTest,
  ],
  [
    'replays only the batches that start at or after its compaction point',
    replaying((entries, storage) => ((entries[0]?.index ?? 0) >= storage.firstIndex() - 1 ? entries : [])),
    compactionTest,
  ],
  [
    'relies on the terms to recognize truncated entries after its compaction point',
    replaying((entries, storage) => {
      const compactedTerm = storage.term(storage.firstIndex() - 1) as number
      return afterCompaction(entries, storage).filter(({ term }) => term >= compactedTerm)
    }),
    compactionTest,
  ],
]
