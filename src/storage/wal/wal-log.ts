/** The storage methods of one log. They validate their arguments and turn them into changes. */

import { canonicalConfState } from '../../core/conf-state.ts'
import type { StoredConfState } from '../../core/log/log-reader.ts'
import type { ByteCount, ConfState, Entry, HardState, LogIndex, Snapshot, Term } from '../../core/types.ts'
import { WalError } from '../fs/wal-error.ts'
import type { SnapshotStore } from '../snapshot-store.ts'
import type { AsyncStorage, WriteBatch } from '../storage.ts'
import {
  checkAtMost,
  checkBatch,
  checkCompact,
  checkConfState,
  checkIndex,
  checkLocalSnapshot,
  checkMaxSize,
  checkMetadata,
} from '../validate.ts'
import { maxPayloadSize } from './format.ts'
import type { GroupCommitter } from './group-commit.ts'
import { addRuns, encodedSize, liveEntries, type WalOperation } from './operations.ts'
import type { StoredLog } from './stored-log.ts'
import { Change } from './commit-queue.ts'

/** One log of a WAL. */
export class WalLog implements AsyncStorage {
  readonly #log: StoredLog
  readonly #committer: GroupCommitter
  /** Stores snapshot data in the subdirectory `snapshots`. It shares the log's lock and is closed with the log. */
  readonly snapshotStore: SnapshotStore

  /** @internal */
  constructor(log: StoredLog, committer: GroupCommitter, snapshotStore: SnapshotStore) {
    this.#log = log
    this.#committer = committer
    this.snapshotStore = snapshotStore
  }

  metadata(): Uint8Array | null {
    return this.#intact.state.metadata
  }

  hardState(): HardState | null {
    return this.#intact.state.hardState
  }

  confState(): StoredConfState {
    return this.#intact.confState()
  }

  firstIndex(): LogIndex {
    return this.#intact.compacted.index + 1
  }

  lastIndex(): LogIndex {
    return this.#intact.lastIndex
  }

  term(index: LogIndex): Term | 'compacted' | 'unavailable' {
    checkIndex('index', index)
    return this.#intact.term(index)
  }

  /**
   * Blocks to read entries that are not cached.
   * @throws WalError if they are damaged or unreadable, or the storage is closed
   */
  entries(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | 'compacted' | 'unavailable' {
    checkIndex('lo', lo)
    checkIndex('hi', hi)
    checkMaxSize(maxSize)
    return this.#intact.entries(lo, hi, maxSize)
  }

  snapshot(): Snapshot | 'temporarily-unavailable' {
    return this.#intact.snapshot ?? 'temporarily-unavailable'
  }

  /**
   * See {@link AsyncStorage.write}.
   * @throws UsageError if the batch is inconsistent with the log and the pending writes, or exceeds 1 GiB
   * @throws WalError if the write fails
   */
  async write(batch: WriteBatch): Promise<void> {
    this.#checkOpen()
    await this.#committer.enqueue(this.#batchChange(batch))
  }

  /**
   * See {@link AsyncStorage.writeSnapshot}.
   * @throws UsageError if `index` is not in the log or not after the last snapshot, `confState` is invalid, or `data`
   * exceeds 64 MiB
   * @throws WalError if the write fails
   */
  async writeSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Promise<Snapshot> {
    this.#checkOpen()
    const term = checkLocalSnapshot(this.#log.pending, index, confState, data)
    checkSnapshotSize(data)
    const snapshot = canonicalSnapshot({ index, term, confState, data })
    await this.#writeDurably({ type: 'snapshot', snapshot }, data.length)
    return snapshot
  }

  /**
   * See {@link AsyncStorage.writeConfState}.
   * @throws UsageError if `index` is beyond the log, or `confState` is invalid
   * @throws WalError if the write fails
   */
  async writeConfState(confState: ConfState, index: LogIndex): Promise<void> {
    this.#checkOpen()
    checkConfState(this.#log.pending, confState, index)
    await this.#writeDurably({ type: 'confState', confState: canonicalConfState(confState), index })
  }

  /**
   * See {@link AsyncStorage.writeMetadata}.
   * @throws UsageError if `data` is not a Uint8Array of at most 32 KiB
   * @throws WalError if the write fails
   */
  async writeMetadata(data: Uint8Array): Promise<void> {
    this.#checkOpen()
    checkMetadata(data)
    // Later segments repeat the metadata, long after the caller may have reused its buffer.
    await this.#writeDurably({ type: 'metadata', data: new Uint8Array(data) }, data.length)
  }

  /**
   * Discards the entries up to and including `index`. The compaction is persisted with the next write, or in the
   * background if it frees a segment. A crash before then restores the entries.
   * @throws UsageError if `index` is already compacted or not covered by a durable snapshot
   * @throws WalError if the log has failed or is closed
   */
  compact(index: LogIndex): void {
    this.#checkOpen()
    this.#committer.compact(this.#log, { index, term: checkCompact(this.#log, index) })
  }

  get #intact(): StoredLog {
    if (this.#log.indexed.damage !== null) throw this.#log.indexed.damage
    return this.#log
  }

  #checkOpen(): void {
    this.#committer.checkOpen()
    checkWritable(this.#log)
  }

  #batchChange(batch: WriteBatch): Change {
    const { pending } = this.#log
    checkBatch(pending, batch)
    const { hardState, entries, snapshot } = batch
    const size = checkedSize(entries) + (snapshot?.data.length ?? 0)
    const operations: WalOperation[] = []
    if (snapshot !== null) {
      checkSnapshotSize(snapshot.data)
      operations.push({ type: 'install', snapshot: canonicalSnapshot(snapshot) })
    }
    addRuns(operations, 'entries', liveEntries(entries, (snapshot ?? pending.compacted).index + 1))
    if (hardState !== null) operations.push({ type: 'hardState', hardState })
    return new Change(this.#log, operations, size + stateSize, batch.mustSync || snapshot !== null)
  }

  #writeDurably(operation: WalOperation, dataSize = 0): Promise<void> {
    return this.#committer.enqueue(new Change(this.#log, [operation], dataSize + stateSize, true))
  }
}

/** @throws WalError `ERR_WAL_CLOSED` if the log is deleted, or `ERR_WAL_CORRUPT` if it is damaged */
export function checkWritable({ isDeleted, indexed }: StoredLog): void {
  if (indexed.damage !== null) throw indexed.damage
  if (!isDeleted) return
  const fix = 'Call `log` again to create an empty log with the same name'
  throw new WalError(
    'ERR_WAL_CLOSED',
    `The log ${JSON.stringify(indexed.name)} was deleted`,
    {},
    undefined,
    fix,
  )
}

function canonicalSnapshot(snapshot: Snapshot): Snapshot {
  return { ...snapshot, confState: canonicalConfState(snapshot.confState) }
}

/** A size allowance for a hard state or a configuration. */
const stateSize = 1024

function checkedSize(entries: readonly Entry[]): number {
  let size = 0
  for (const entry of entries) size += encodedSize(entry)
  checkAtMost('a batch', size, maxPayloadSize, 'Append fewer entries per batch')
  return size
}

/** Other writes wait while a snapshot's record is written, so its size is limited. */
const maxSnapshotSize = 64 * 2 ** 20

function checkSnapshotSize({ length }: Uint8Array): void {
  const fix = 'Save the data to `storage.snapshotStore` and pass its reference instead'
  checkAtMost('snapshot data', length, maxSnapshotSize, fix)
}
