/** Deliberately broken storages that mishandle restarts or power loss. */

import type { ConfState, LogIndex, Snapshot, WriteBatch } from 'quorate-raft'
import { promiseTry } from '../../../src/common/time/async.ts'
import { payloadSize } from '../../../src/core/entry-size.ts'
import { type BrokenStorage, JournalStorage, type JournalRecord } from './journal-storage.ts'

class ForgetsAll extends JournalStorage {
  override replay(_records: readonly JournalRecord[]): this {
    return this
  }
}

class ForgetsLast extends JournalStorage {
  override replay(records: readonly JournalRecord[]): this {
    return super.replay(records.slice(0, -1))
  }
}

/** Lets a subclass misbehave only while it replays the journal. */
abstract class ReplayAware extends JournalStorage {
  protected isOpening = false

  override replay(records: readonly JournalRecord[]): this {
    this.isOpening = true
    super.replay(records)
    this.isOpening = false
    return this
  }
}

class ForgetsVote extends ReplayAware {
  override append(batch: WriteBatch): void {
    const { hardState } = batch
    super.append(
      this.isOpening && hardState !== null ? { ...batch, hardState: { ...hardState, vote: null } } : batch,
    )
  }
}

class ForgetsHardState extends ReplayAware {
  override append(batch: WriteBatch): void {
    const isLost = this.isOpening && batch.snapshot === null
    super.append(isLost && batch.entries.length > 0 ? { ...batch, hardState: null } : batch)
  }
}

class RestoresTruncated extends ReplayAware {
  override append(batch: WriteBatch): void {
    const [first, last] = [batch.entries[0]?.index ?? Infinity, batch.entries.at(-1)?.index ?? Infinity]
    const isConflict = batch.snapshot === null && first <= this.lastIndex() && last < this.lastIndex()
    super.append(this.isOpening && isConflict ? { ...batch, entries: [] } : batch)
  }
}

class RestoresCompacted extends ReplayAware {
  override compact(index: LogIndex): void {
    if (!this.isOpening) super.compact(index)
  }
}

class ForgetsSnapshotData extends ReplayAware {
  override createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    const empty = this.isOpening ? new Uint8Array() : data
    return super.createSnapshot(index, confState, empty)
  }
}

class ForgetsConfState extends ReplayAware {
  override saveConfState(confState: ConfState, index: LogIndex): void {
    if (!this.isOpening) super.saveConfState(confState, index)
  }
}

class ForgetsTermOfCompacted extends ReplayAware {
  #isOpened = false

  override replay(records: readonly JournalRecord[]): this {
    super.replay(records)
    this.#isOpened = true
    return this
  }

  override term(index: LogIndex): number | 'compacted' | 'unavailable' {
    return this.#isOpened && index > 0 && index < this.firstIndex() ? 'compacted' : super.term(index)
  }
}

class InventsHardState extends ReplayAware {
  override replay(records: readonly JournalRecord[]): this {
    super.replay(records)
    if (records.length === 0)
      this.append({
        hardState: { term: 0, vote: null, commit: 0 },
        entries: [],
        snapshot: null,
        mustSync: true,
      })
    return this
  }
}

class JournalsBeforeValidating extends ReplayAware {
  override append(batch: WriteBatch): void {
    const { hardState } = batch
    if (!this.isOpening && hardState !== null)
      this.journal((storage) => {
        storage.append({ hardState, entries: [], snapshot: null, mustSync: true })
      })
    super.append(batch)
  }
}

class StopsWriting extends JournalStorage {
  #isOpened = false

  override replay(records: readonly JournalRecord[]): this {
    super.replay(records)
    this.#isOpened = true
    return this
  }

  protected override journal(record: JournalRecord): void {
    if (!this.#isOpened) super.journal(record)
  }
}

class NeverSyncs extends JournalStorage {
  protected override sync(): void {}
}

class SyncsNoEntries extends JournalStorage {
  override append(batch: WriteBatch): void {
    super.append(batch.hardState === null && batch.snapshot === null ? { ...batch, mustSync: false } : batch)
  }
}

class SyncsNoVotes extends JournalStorage {
  override append(batch: WriteBatch): void {
    super.append(
      batch.entries.length === 0 && batch.snapshot === null ? { ...batch, mustSync: false } : batch,
    )
  }
}

/** Lets a subclass choose how much of the journal is durable. */
abstract class CustomSync extends JournalStorage {
  override append(batch: WriteBatch): void {
    const before = this.durable
    super.append(batch)
    this.durable = this.syncTo(batch, before)
  }

  protected abstract syncTo(batch: WriteBatch, before: number): number
}

class SyncsNoSnapshots extends CustomSync {
  protected syncTo(batch: WriteBatch, before: number): number {
    return batch.snapshot !== null ? before : this.durable
  }
}

class SyncsNoCreatedSnapshots extends JournalStorage {
  override createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    const { durable } = this
    const snapshot = super.createSnapshot(index, confState, data)
    this.durable = durable
    return snapshot
  }
}

/** Batches take effect later than the other writes. */
class QueuesOnlyBatches extends JournalStorage {
  write = (batch: WriteBatch) => Promise.resolve().then(() => this.append(batch))
  writeSnapshot = (...args: Parameters<JournalStorage['createSnapshot']>) =>
    promiseTry(() => this.createSnapshot(...args))
  writeConfState = (confState: ConfState, index: LogIndex) =>
    promiseTry(() => this.saveConfState(confState, index))
  writeMetadata = (data: Uint8Array) => promiseTry(() => this.saveMetadata(data))
}

/** Rewrites its journal in the background, from a copy that lacks the writes that were pending. */
class CompactsStaleJournal extends QueuesOnlyBatches {
  override compact(index: LogIndex): void {
    super.compact(index)
    const copy = [...this.records]
    const replaceJournal = () => this.records.splice(0, Infinity, ...copy)
    // The second microtask runs after the batches that are queued in this turn.
    queueMicrotask(() => queueMicrotask(replaceJournal))
  }
}

/** As if it compressed large entries in the background. */
class QueuesOnlyLargeBatches extends QueuesOnlyBatches {
  override write = async (batch: WriteBatch) => {
    if (batch.entries.some((entry) => payloadSize(entry) > 4096)) await Promise.resolve()
    this.append(batch)
  }
}

/** Only `reopen` replays the records after the durable ones, so they stand for what is written on close. */
class WritesConfStateOnClose extends JournalStorage {
  readonly #onClose = new Set<JournalRecord>()

  override saveConfState(confState: ConfState, index: LogIndex): void {
    const { length } = this.records
    super.saveConfState(confState, index)
    for (const record of this.records.slice(length)) this.#onClose.add(record)
  }

  protected override sync(): void {
    const synced = this.records.filter((record) => !this.#onClose.has(record))
    this.records = [...synced, ...this.#onClose]
    this.durable = synced.length
  }
}

/** Skips the sync of an empty batch unless an earlier batch needs it, and overlooks the other writes. */
class TracksOnlyUnsyncedBatches extends JournalStorage {
  #hasUnsyncedBatch = false

  override append(batch: WriteBatch): void {
    const isEmpty = batch.hardState === null && batch.snapshot === null && batch.entries.length === 0
    if (isEmpty && !this.#hasUnsyncedBatch) return

    super.append(batch)
    this.#hasUnsyncedBatch = !batch.mustSync
  }
}

class SkipsEmptyBatch extends JournalStorage {
  override append(batch: WriteBatch): void {
    if (batch.hardState !== null || batch.snapshot !== null || batch.entries.length > 0) super.append(batch)
  }
}

class SyncStopsEarly extends JournalStorage {
  readonly #unsynced: number[] = []

  override append(batch: WriteBatch): void {
    super.append(batch)
    if (batch.snapshot !== null) return
    if (!batch.mustSync) this.#unsynced.push(this.records.length - 1)
    else if (batch.entries.length > 0) this.durable = this.#unsynced[0] ?? this.durable
  }
}

class ReordersUnsynced extends JournalStorage {
  readonly #states: number[] = []

  override append(batch: WriteBatch): void {
    super.append(batch)
    const isLazyState = !batch.mustSync && batch.snapshot === null && batch.entries.length === 0
    if (isLazyState) this.#states.push(this.records.length - 1)
    else if (!batch.mustSync && batch.snapshot === null)
      // As if entries were in a separate file that reached the disk first.
      for (const i of this.#states.splice(0)) this.records[i] = () => {}
    if (!batch.mustSync && batch.snapshot === null && batch.entries.length > 0)
      this.durable = this.records.length
  }
}

class EntriesThenHardState extends JournalStorage {
  override append(batch: WriteBatch): void {
    const hasBoth = batch.hardState !== null && batch.entries.length > 0 && batch.snapshot === null
    if (hasBoth) super.append({ ...batch, hardState: null })
    super.append(hasBoth ? { ...batch, entries: [] } : batch)
  }
}

class TermThenVote extends JournalStorage {
  override append(batch: WriteBatch): void {
    const { hardState } = batch
    const vote = this.hardState()?.vote ?? null
    if (hardState !== null && batch.entries.length === 0)
      super.append({ ...batch, hardState: { ...hardState, vote } })
    super.append(batch)
  }
}

class TruncatesThenWrites extends JournalStorage {
  override append(batch: WriteBatch): void {
    const first = batch.entries[0]
    if (first !== undefined && first.index <= this.lastIndex() && batch.snapshot === null)
      super.append({ ...batch, hardState: null, entries: [first] })
    super.append(batch)
  }
}

class SnapshotThenEntries extends JournalStorage {
  override append(batch: WriteBatch): void {
    const hasBoth = batch.snapshot !== null && batch.entries.length > 0
    if (hasBoth) super.append({ ...batch, entries: [], hardState: null })
    super.append(hasBoth ? { ...batch, snapshot: null } : batch)
  }
}

class CompactsBeforeSnapshot extends JournalStorage {
  #received: Snapshot | null = null
  #isOpened = false

  override replay(records: readonly JournalRecord[]): this {
    super.replay(records)
    this.#isOpened = true
    return this
  }

  override append(batch: WriteBatch): void {
    super.append(batch)
    this.#received = batch.snapshot ?? this.#received
  }

  override compact(index: LogIndex): void {
    super.compact(index)
    this.sync()
  }

  override snapshot(): Snapshot | 'temporarily-unavailable' {
    return (this.#isOpened ? this.#received : null) ?? super.snapshot()
  }
}

class IgnoresHardStateAfterRestart extends JournalStorage {
  #isOpened = false

  override replay(records: readonly JournalRecord[]): this {
    super.replay(records)
    this.#isOpened = true
    return this
  }

  override append(batch: WriteBatch): void {
    if (!this.#isOpened || batch.entries.length > 0 || batch.snapshot !== null) super.append(batch)
  }
}

export const brokenDisks: readonly BrokenStorage[] = [
  ['loses everything on restart', ForgetsAll, 'keeps the log, hard state and snapshot across a restart'],
  ['loses the last write on restart', ForgetsLast, 'keeps the log, hard state and snapshot across a restart'],
  ['loses the vote on restart', ForgetsVote, 'keeps the log, hard state and snapshot across a restart'],
  [
    'loses a hard state written with entries on restart',
    ForgetsHardState,
    'keeps the log, hard state and snapshot across a restart',
  ],
  [
    'restores truncated entries on restart',
    RestoresTruncated,
    'does not restore truncated entries on restart',
  ],
  [
    'restores compacted entries on restart',
    RestoresCompacted,
    'keeps a snapshot and the compaction point across a restart',
  ],
  [
    'loses the data of a created snapshot on restart',
    ForgetsSnapshotData,
    'keeps a snapshot and the compaction point across a restart',
  ],
  [
    'loses a saved configuration on restart',
    ForgetsConfState,
    'keeps a saved configuration across a restart',
  ],
  [
    'loses the last compacted term on restart',
    ForgetsTermOfCompacted,
    'keeps a snapshot and the compaction point across a restart',
  ],
  ['invents a hard state on restart', InventsHardState, 'stays empty after a restart'],
  ['journals a rejected batch', JournalsBeforeValidating, 'does not persist a rejected batch'],
  ['persists nothing after a restart', StopsWriting, 'persists writes made after a restart'],
  [
    'does not sync a created snapshot',
    SyncsNoCreatedSnapshots,
    'keeps a created snapshot after a power loss',
  ],
  ['lets a snapshot overtake a batch', QueuesOnlyBatches, 'applies overlapping writes in call order'],
  [
    'loses the writes that overlap a compaction',
    CompactsStaleJournal,
    'compacts while a later snapshot is being written',
  ],
  ['never syncs', NeverSyncs, 'keeps a synced batch after a power loss'],
  [
    'does not sync for an empty batch',
    SkipsEmptyBatch,
    'makes earlier batches durable with an empty synced batch',
  ],
  ['does not sync entries alone', SyncsNoEntries, 'makes earlier batches durable with a synced batch'],
  ['does not sync a hard state alone', SyncsNoVotes, 'keeps a synced term and vote after a power loss'],
  ['does not sync a snapshot', SyncsNoSnapshots, 'keeps an installed snapshot after a power loss'],
  [
    'syncs only up to the first unsynced batch',
    SyncStopsEarly,
    'makes earlier batches durable with a synced batch',
  ],
  [
    'persists unsynced batches out of order',
    ReordersUnsynced,
    'loses only a suffix of the unsynced batches in a power loss',
  ],
  [
    'writes entries and hard state separately',
    EntriesThenHardState,
    'writes entries and a hard state atomically',
  ],
  ['writes term and vote separately', TermThenVote, 'writes the term and vote atomically'],
  ['truncates and appends separately', TruncatesThenWrites, 'overwrites entries atomically'],
  [
    'writes a snapshot and its entries separately',
    SnapshotThenEntries,
    'installs a snapshot and its entries atomically',
  ],
  [
    'compacts before the snapshot is durable',
    CompactsBeforeSnapshot,
    'keeps a created snapshot after a power loss',
  ],
  [
    'ignores a lone hard state after a restart',
    IgnoresHardStateAfterRestart,
    'writes the term and vote atomically',
  ],
  [
    'lets a small batch overtake a large one',
    QueuesOnlyLargeBatches,
    'does not let a small write overtake a large one',
  ],
  [
    'writes a saved configuration only when it is closed',
    WritesConfStateOnClose,
    'keeps a saved configuration after a power loss',
  ],
  [
    'does not sync a saved configuration for an empty batch',
    TracksOnlyUnsyncedBatches,
    'keeps a saved configuration after a power loss',
  ],
]
