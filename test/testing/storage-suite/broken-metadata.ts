/** Deliberately broken storages that mishandle the metadata. */

import type { LogIndex, WriteBatch } from 'quorate-raft'
import { type BrokenStorage, type JournalRecord, JournalStorage } from './journal-storage.ts'

class EmptyInsteadOfNull extends JournalStorage {
  override metadata(): Uint8Array {
    return super.metadata() ?? new Uint8Array()
  }
}

class NullInsteadOfEmpty extends JournalStorage {
  override metadata(): Uint8Array | null {
    return super.metadata()?.length === 0 ? null : super.metadata()
  }
}

class OverwritesHardState extends JournalStorage {
  override saveMetadata(data: Uint8Array): void {
    super.saveMetadata(data)
    this.append({
      hardState: { term: 0, vote: null, commit: 0 },
      entries: [],
      snapshot: null,
      mustSync: true,
    })
  }
}

class LostOnInstall extends JournalStorage {
  override append(batch: WriteBatch): void {
    super.append(batch)
    if (batch.snapshot !== null && this.metadata() !== null) this.saveMetadata(new Uint8Array())
  }
}

class LostOnCompaction extends JournalStorage {
  override compact(index: LogIndex): void {
    super.compact(index)
    if (this.metadata() !== null) this.saveMetadata(new Uint8Array())
  }
}

class NotWritten extends JournalStorage {
  override saveMetadata(data: Uint8Array): void {
    const records: JournalRecord[] = [...this.records]
    super.saveMetadata(data)
    this.records = records
  }
}

class NotSynced extends JournalStorage {
  override saveMetadata(data: Uint8Array): void {
    const { durable } = this
    super.saveMetadata(data)
    this.durable = durable
  }
}

export const brokenMetadata: readonly BrokenStorage[] = [
  ['reports missing metadata as empty', EmptyInsteadOfNull, 'has no metadata until it is saved'],
  [
    'reports empty metadata as missing',
    NullInsteadOfEmpty,
    'replaces the metadata with any value of up to 32 KiB',
  ],
  [
    'overwrites the hard state with the metadata',
    OverwritesHardState,
    'does not change the log when it saves metadata',
  ],
  ['loses the metadata on a snapshot', LostOnInstall, 'keeps the metadata across snapshots and compaction'],
  [
    'loses the metadata on compaction',
    LostOnCompaction,
    'keeps the metadata across snapshots and compaction',
  ],
  [
    'keeps the metadata only in memory',
    NotWritten,
    'keeps the metadata across a restart, after the log was replaced',
  ],
  ['does not sync the metadata', NotSynced, 'keeps the metadata after a power loss'],
]
