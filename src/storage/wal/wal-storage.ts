import { resolve } from 'node:path'
import { canonicalConfState } from '../../core/conf-state.ts'
import { OptionsError } from '../../core/errors.ts'
import type { Random } from '../../core/random.ts'
import type { Compacted, StoredConfState, Unavailable } from '../../core/log/log-reader.ts'
import type {
  ByteCount,
  ConfState,
  Entry,
  HardState,
  LogIndex,
  NodeId,
  Snapshot,
  Term,
} from '../../core/types.ts'
import { assertMethods, isNodeId, isUint, withDefaults } from '../../core/validate.ts'
import { defaultChunkSize, FileSnapshotStore } from '../file-snapshot-store.ts'
import type { DirectoryLock, FileSystem } from '../fs/file-system.ts'
import { randomHex, secureRandom } from '../fs/random-id.ts'
import { makeDirectory, runAsync, runSync, type Steps, withLockCheck } from '../fs/steps.ts'
import type { SnapshotStore } from '../snapshot-store.ts'
import type { AsyncStorage, Storage, WriteBatch } from '../storage.ts'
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
import { ReadCache } from './entry-cache.ts'
import { SegmentReader, wrapReadError } from './segment-reader.ts'
import type { RecordSpan } from './segment-scanner.ts'
import { StoredLog } from './stored-log.ts'
import { SegmentWriter } from './segment-writer.ts'
import { nodeFileSystem } from '../fs/node-fs.ts'
import type { Operation } from './operations.ts'
import { maxPayloadSize } from './format.ts'
import { recover, type TornTail } from './recovery.ts'
import { toWalError, type WalError } from '../fs/wal-error.ts'
import { type Change, GroupCommitter } from './group-commit.ts'

/** Options of {@link WalStorage.open}. */
export interface WalOptions {
  /** A directory used only by this log and its snapshot store. It is created if missing. */
  readonly directory: string
  /** The cluster name, 1 to 200 bytes of UTF-8. Must match an existing log. */
  readonly cluster: string
  /** The node id, or a member name of 1 to 200 bytes of UTF-8. It is stored as text and must match an existing log. */
  readonly node: NodeId | string
  /**
   * The size of a segment file in bytes, from 4 KiB to 1 GiB. Compaction frees whole segments. To keep startup fast,
   * the first segment after opening has at most 1 MiB, and each later one is four times larger, up to this size.
   * @defaultValue 64 MiB
   */
  readonly segmentSize?: ByteCount | undefined
  /**
   * The memory for cached entries in bytes, including about 256 bytes of overhead per entry. Half holds the newest entries,
   * and half those last read from disk. Entries that are not written yet and the result of the latest read are always kept.
   * @defaultValue 32 MiB
   */
  readonly cacheSize?: ByteCount | undefined
  /**
   * How to treat a damaged final record that could be either a torn write or corruption. `strict` fails to open.
   * `lenient` drops the record. If it was durable, the node forgets acknowledged entries or a vote, and the cluster
   * may lose committed entries.
   * @defaultValue `'strict'`
   */
  readonly tornTail?: 'strict' | 'lenient' | undefined
  /**
   * Called when a segment cannot be created or deleted. The log keeps working and tries again later.
   * It must not throw.
   * @defaultValue `process.emitWarning`
   */
  readonly onWarning?: ((warning: WalError) => void) | undefined
  /**
   * Replaces the file system, for example with the `SimulatedFileSystem` of `quorate/sim`.
   * @defaultValue {@link nodeFileSystem}
   */
  readonly fileSystem?: FileSystem | undefined
  /**
   * Returns a number in `[0, 1)`, for the log id and the names of snapshot files. With this option and `fileSystem`,
   * the storage is deterministic.
   * @defaultValue a cryptographically secure generator
   */
  readonly random?: Random | undefined
}

type ResolvedWalOptions = { readonly [Name in keyof WalOptions]-?: NonNullable<WalOptions[Name]> }

function resolveWalOptions(value: WalOptions): ResolvedWalOptions {
  const options = withDefaults(value, () => ({
    directory: undefined,
    cluster: undefined,
    node: undefined,
    segmentSize: 64 * 2 ** 20,
    cacheSize: 32 * 2 ** 20,
    tornTail: 'strict' as const,
    onWarning: (warning: WalError) => {
      process.emitWarning(warning)
    },
    fileSystem: nodeFileSystem,
    random: secureRandom,
  }))
  const { directory, cluster, node, segmentSize, cacheSize, tornTail, fileSystem } = options
  checkString('directory', directory, 'a path', 4096)
  checkString('cluster', cluster, 'a string of 1 to 200 bytes', 200)
  if (!isNodeId(node)) checkString('node', node, 'a safe integer >= 1 or a string of 1 to 200 bytes', 200)
  if (!Number.isSafeInteger(segmentSize) || segmentSize < 4096 || segmentSize > 2 ** 30)
    throw new OptionsError('segmentSize', 'an integer from 4096 to 2^30', segmentSize)
  if (!isUint(cacheSize)) throw new OptionsError('cacheSize', 'a safe integer >= 0', cacheSize)
  if (!['strict', 'lenient'].includes(tornTail))
    throw new OptionsError('tornTail', '"strict" or "lenient"', tornTail)
  assertMethods('fileSystem', fileSystem, ['call', 'callSync', 'lock'])
  // Resolve now, in case the working directory changes.
  return { ...options, directory: resolve(directory) }
}

function checkString(name: string, value: unknown, expected: string, maxBytes: number): void {
  const length = typeof value === 'string' ? new TextEncoder().encode(value).length : 0
  if (length === 0 || length > maxBytes || (value as string).includes('\0'))
    throw new OptionsError(name, expected, value)
}

/**
 * A write-ahead log on disk (docs/reference/storage-format.md). It supports both synchronous and asynchronous writes, but
 * not at the same time. It keeps an index and a bounded cache in memory, and reads other entries from disk synchronously.
 *
 * After a failed write the state of the disk is unknown, so every later write fails with the same `ERR_WAL_FAILED`.
 * `ERR_WAL_FULL` is recoverable: the call had no effect. Running out of file descriptors does not affect reads or writes.
 *
 * `Snapshot.data` is stored in the log and limited to 64 MiB. Save larger snapshots to {@link WalStorage.snapshotStore}
 * and pass the reference as the data, as `RaftNode` does.
 *
 * @example
 * ```ts
 * const storage = await WalStorage.open({ directory: 'data/wal', cluster: 'orders', node: 1 })
 * await storage.write({ hardState: { term: 1, vote: 1, commit: 0 }, entries: [], snapshot: null, mustSync: true })
 * await storage.close()
 * ```
 */
export class WalStorage implements Storage, AsyncStorage {
  readonly #log: StoredLog
  readonly #writer: GroupCommitter
  readonly #snapshots: FileSnapshotStore
  readonly #release: () => void
  #closing: Promise<void> | null = null
  /** Stores snapshot data in the subdirectory `snapshots`. It shares the log's lock and is closed with the log. */
  readonly snapshotStore: SnapshotStore
  /** The incomplete final record that was dropped at open, or `null`. */
  readonly torn: TornTail | null

  private constructor({ log, writer, snapshots, release, torn }: OpenLog) {
    this.#snapshots = snapshots
    this.snapshotStore = snapshots
    this.#release = release
    this.#log = log
    this.#writer = writer
    this.torn = torn
  }

  /**
   * Opens a log, creating it if necessary.
   * @throws OptionsError if an option is invalid
   * @throws WalError if the log is damaged, locked or inaccessible, belongs to another node, or has an unsupported version
   */
  static async open(options: WalOptions): Promise<WalStorage> {
    const resolved = resolveWalOptions(options)
    return new WalStorage(await runAsync(resolved.fileSystem, openLog(resolved)))
  }

  /** The synchronous version of {@link WalStorage.open}. */
  static openSync(options: WalOptions): WalStorage {
    const resolved = resolveWalOptions(options)
    return new WalStorage(runSync(resolved.fileSystem, openLog(resolved)))
  }

  metadata(): Uint8Array | null {
    return this.#log.state.metadata
  }

  hardState(): HardState | null {
    return this.#log.state.hardState
  }

  confState(): StoredConfState {
    return this.#log.confState()
  }

  firstIndex(): LogIndex {
    return this.#log.compacted.index + 1
  }

  lastIndex(): LogIndex {
    return this.#log.lastIndex
  }

  term(index: LogIndex): Term | Compacted | Unavailable {
    checkIndex('index', index)
    return this.#log.term(index)
  }

  /**
   * Blocks to read entries that are not cached.
   * @throws WalError if they are damaged or unreadable, or the storage is closed
   */
  entries(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | Compacted | Unavailable {
    checkIndex('lo', lo)
    checkIndex('hi', hi)
    checkMaxSize(maxSize)
    return this.#log.entries(lo, hi, maxSize)
  }

  snapshot(): Snapshot | 'temporarily-unavailable' {
    return this.#log.snapshot ?? 'temporarily-unavailable'
  }

  /**
   * @throws UsageError if the batch is inconsistent with the log or exceeds 1 GiB, or asynchronous writes are in flight
   * @throws WalError if the write fails
   */
  append(batch: WriteBatch): void {
    this.#writer.checkIdle()
    this.#writer.writeSync(this.#batchChange(batch))
  }

  /**
   * See {@link AsyncStorage.write}. Rejects with a UsageError if the batch is inconsistent with the log and the pending
   * writes, and with a WalError if the write fails.
   */
  async write(batch: WriteBatch): Promise<void> {
    this.#writer.checkOpen()
    await this.#writer.enqueue(this.#batchChange(batch))
  }

  /**
   * @throws UsageError if `index` is not in the log or not after the last snapshot, `confState` is invalid, `data` exceeds
   * 64 MiB, or asynchronous writes are in flight
   * @throws WalError if the write fails
   */
  createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    this.#writer.checkIdle()
    const snapshot = this.#localSnapshot(index, confState, data)
    this.#writer.writeSync(snapshotChange(snapshot))
    return snapshot
  }

  /** See {@link AsyncStorage.writeSnapshot}. */
  async writeSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Promise<Snapshot> {
    this.#writer.checkOpen()
    const snapshot = this.#localSnapshot(index, confState, data)
    await this.#writer.enqueue(snapshotChange(snapshot))
    return snapshot
  }

  /**
   * @throws UsageError if `index` is beyond the log, `confState` is invalid, or asynchronous writes are in flight
   * @throws WalError if the write fails
   */
  saveConfState(confState: ConfState, index: LogIndex): void {
    this.#writer.checkIdle()
    this.#writer.writeSync(this.#confStateChange(confState, index))
  }

  /** See {@link AsyncStorage.writeConfState}. */
  async writeConfState(confState: ConfState, index: LogIndex): Promise<void> {
    this.#writer.checkOpen()
    await this.#writer.enqueue(this.#confStateChange(confState, index))
  }

  /**
   * @throws UsageError if `data` is not a Uint8Array of at most 32 KiB, or asynchronous writes are in flight
   * @throws WalError if the write fails
   */
  saveMetadata(data: Uint8Array): void {
    this.#writer.checkIdle()
    this.#writer.writeSync(metadataChange(data))
  }

  /** See {@link AsyncStorage.writeMetadata}. */
  async writeMetadata(data: Uint8Array): Promise<void> {
    this.#writer.checkOpen()
    await this.#writer.enqueue(metadataChange(data))
  }

  /**
   * Discards the entries up to and including `index`. The compaction is persisted, and segments are deleted, with the
   * next write. A crash before then restores the entries.
   * @throws UsageError if `index` is already compacted or not covered by a durable snapshot
   * @throws WalError if the log has failed or is closed
   */
  compact(index: LogIndex): void {
    this.#writer.checkOpen()
    this.#writer.compact({ index, term: checkCompact(this.#log, index) })
  }

  /**
   * Flushes pending writes, closes the snapshot store and releases the directory lock. Reads keep working, except of
   * entries that are not cached.
   * Rejects with a WalError if the flush fails. After an earlier failure it only releases resources.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    const snapshotsClosed = this.#snapshots.close()
    try {
      await this.#writer.close()
    } finally {
      await snapshotsClosed
      this.#release()
    }
  }

  #batchChange(batch: WriteBatch): Change {
    checkBatch(this.#writer.bounds, batch)
    const { hardState, entries, snapshot } = batch
    const size = checkedSize(entries)
    if (snapshot !== null) checkSnapshotSize(snapshot.data)
    const operations: Operation[] = []
    if (snapshot !== null) operations.push({ type: 'install', snapshot: canonicalSnapshot(snapshot) })
    if (entries.length > 0) operations.push({ type: 'entries', entries })
    if (hardState !== null) operations.push({ type: 'hardState', hardState })
    return {
      operations,
      batch: { entries, snapshot },
      size: size + (snapshot?.data.length ?? 0) + stateSize,
      mustSync: batch.mustSync || snapshot !== null,
    }
  }

  #localSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    const term = checkLocalSnapshot(this.#writer.bounds, index, confState, data)
    checkSnapshotSize(data)
    return canonicalSnapshot({ index, term, confState, data })
  }

  #confStateChange(confState: ConfState, index: LogIndex): Change {
    checkConfState(this.#writer.bounds, confState, index)
    return durableChange({ type: 'confState', confState: canonicalConfState(confState), index })
  }
}

function snapshotChange(snapshot: Snapshot): Change {
  return durableChange({ type: 'snapshot', snapshot }, snapshot.data.length)
}

function metadataChange(data: Uint8Array): Change {
  checkMetadata(data)
  // Every new segment repeats the metadata, long after the caller may have reused its buffer.
  return durableChange({ type: 'metadata', data: new Uint8Array(data) })
}

function durableChange(operation: Operation, dataSize = 0): Change {
  return { operations: [operation], batch: null, size: dataSize + stateSize, mustSync: true }
}

function canonicalSnapshot(snapshot: Snapshot): Snapshot {
  return { ...snapshot, confState: canonicalConfState(snapshot.confState) }
}

/** A size allowance for the hard state, a configuration or the metadata. */
const stateSize = 64 * 1024

function checkedSize(entries: readonly Entry[]): number {
  let size = 0
  for (const entry of entries) if (entry.type === 'EntryNormal') size += 16 + (entry.data?.length ?? 0)
  checkAtMost('a batch', size, maxPayloadSize, 'Append fewer entries per batch')
  return size
}

/** Other writes wait while a snapshot's record is written, so its size is limited. */
const maxSnapshotSize = 64 * 2 ** 20

function checkSnapshotSize({ length }: Uint8Array): void {
  const fix = 'Save the data to `storage.snapshotStore` and pass its reference instead'
  checkAtMost('snapshot data', length, maxSnapshotSize, fix)
}

interface OpenLog {
  readonly log: StoredLog
  readonly writer: GroupCommitter
  readonly snapshots: FileSnapshotStore
  /** Closes the segments and releases the lock. */
  readonly release: () => void
  readonly torn: TornTail | null
}

/** Every open creates a segment. A small one keeps restarts cheap. */
const firstSegmentSize = 2 ** 20

/** A cache miss reads up to this many bytes of consecutive records, or one larger record. */
const readAheadSize = 256 * 1024

/** Locks the directory, recovers the log and starts a new segment. */
function* openLog(options: ResolvedWalOptions): Steps<OpenLog> {
  const { directory, cluster, node, tornTail, segmentSize, cacheSize, random, onWarning } = options
  const reader = new SegmentReader()
  let lock: DirectoryLock | undefined
  const release = (): void => {
    runSync(options.fileSystem, reader.close())
    lock?.release()
  }
  try {
    yield* makeDirectory(directory)
    lock = options.fileSystem.lock(directory)
    const fileSystem = withLockCheck(options.fileSystem, directory, lock)
    const layout = { directory, segmentSize, firstSegmentSize: Math.min(segmentSize, firstSegmentSize) }
    const maxMergeBytes = layout.firstSegmentSize / 4
    const maxExtentSize = Math.min(readAheadSize, segmentSize / 4)
    const identity = { cluster, node: String(node), logId: randomHex(random, 8) }
    const recovered = yield* recover({
      directory,
      identity,
      tornTail,
      maxMergeBytes,
      maxExtentSize,
      isLocked: true,
    })
    const snapshotDirectory = `${directory}/snapshots`
    yield* makeDirectory(snapshotDirectory)
    const snapshots = yield* FileSnapshotStore.load(
      { directory: snapshotDirectory, chunkSize: defaultChunkSize, fileSystem, random },
      null,
    )
    const segments = new SegmentWriter(layout, recovered, reader, onWarning)
    const readCache = new ReadCache(cacheSize / 2, recordSource(fileSystem, reader))
    const log = new StoredLog(recovered.state, recovered.index, cacheSize / 2, readCache)
    log.markWritten(yield* segments.begin(recovered))
    const writer = new GroupCommitter({ fileSystem, segments, log, directory })
    return { log, writer, snapshots, release, torn: recovered.torn }
  } catch (error) {
    release()
    throw toWalError('Cannot open the log', error, directory)
  }
}

/** Returns a function that reads the payloads in a span synchronously. */
function recordSource(
  fileSystem: FileSystem,
  reader: SegmentReader,
): (span: RecordSpan) => readonly Uint8Array[] {
  return (span) => {
    const { path } = span.segment
    try {
      return runSync(fileSystem, wrapReadError(path, reader.read(span)))
    } catch (error) {
      throw toWalError('Cannot read entries', error, path)
    }
  }
}
