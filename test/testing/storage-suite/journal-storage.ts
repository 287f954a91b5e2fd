import { type ConfState, type LogIndex, MemStorage, type Snapshot, type WriteBatch } from 'quorate-raft'
import { JournalSnapshotStore } from './journal-snapshot-store.ts'

/** Repeats one write. */
export type JournalRecord = (storage: MemStorage) => void

/** A MemStorage with a simulated disk: a journal of writes, of which the first `durable` are synced. */
export class JournalStorage extends MemStorage {
  readonly snapshotStore: JournalSnapshotStore = new JournalSnapshotStore()
  records: JournalRecord[] = []
  durable = 0
  #isReplaying = false

  replay(records: readonly JournalRecord[]): this {
    this.#isReplaying = true
    for (const record of records) record(this)
    this.#isReplaying = false
    this.records = [...records]
    this.durable = records.length
    return this
  }

  override append(batch: WriteBatch): void {
    super.append(batch)
    this.journal((storage) => {
      storage.append(batch)
    })
    if (batch.mustSync) this.sync()
  }

  override createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    const snapshot = super.createSnapshot(index, confState, data)
    this.journal((storage) => {
      storage.createSnapshot(index, confState, data)
    })
    this.sync()
    return snapshot
  }

  override saveConfState(confState: ConfState, index: LogIndex): void {
    super.saveConfState(confState, index)
    this.journal((storage) => {
      storage.saveConfState(confState, index)
    })
  }

  override saveMetadata(data: Uint8Array): void {
    super.saveMetadata(data)
    this.journal((storage) => {
      storage.saveMetadata(data)
    })
    this.sync()
  }

  override compact(index: LogIndex): void {
    super.compact(index)
    this.journal((storage) => {
      storage.compact(index)
    })
  }

  protected journal(record: JournalRecord): void {
    if (!this.#isReplaying) this.records.push(record)
  }

  protected sync(): void {
    this.durable = this.records.length
  }
}

/** A bug's description, the storage that has it, and the name of a suite test that must detect it. */
export type BrokenStorage = readonly [bug: string, Storage: new () => JournalStorage, detectedBy: string]

/** Returns the `storageSuite` hooks for a JournalStorage. */
export function hooksFor<S extends JournalStorage>(make: () => S) {
  const restart = (storage: S, event: 'reopen' | 'crash'): S => {
    const next = make().replay(
      event === 'crash' ? storage.records.slice(0, storage.durable) : storage.records,
    )
    next.snapshotStore.files = storage.snapshotStore.survivors(event)
    return next
  }
  return {
    create: make,
    reopen: (storage: S): S => restart(storage, 'reopen'),
    crash: (storage: S): S => restart(storage, 'crash'),
    // Each journal record is one step, and the sync is the last.
    crashDuring: (storage: S, batch: WriteBatch, steps: number): S | null => {
      const before = storage.records.length
      storage.append(batch)
      const written = storage.records.length - before
      if (steps > written) return null
      return make().replay(storage.records.slice(0, before + steps))
    },
  }
}
