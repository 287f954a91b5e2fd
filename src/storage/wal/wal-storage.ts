import { resolve } from 'node:path'
import { canonicalConfState } from '../../core/conf-state.ts'
import { describeCause, OptionsError, UsageError } from '../../core/errors.ts'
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
import { isNodeId } from '../../core/validate.ts'
import {
  mapNoSpace,
  type DirectoryLock,
  type FileSystem,
  withLockCheck,
  makeDirectory,
  runSync,
  runAsync,
  type Steps,
} from '../fs/file-system.ts'
import { MemStorage } from '../mem-storage.ts'
import type { AsyncStorage, Storage, WriteBatch } from '../storage.ts'
import { checkBatch, checkConfState, checkLocalSnapshot } from '../validate.ts'
import { SegmentWriter } from './segment-writer.ts'
import { nodeFileSystem } from '../fs/node-fs.ts'
import type { Operation } from './operations.ts'
import { maxPayloadSize } from './format.ts'
import { recover, type Recovered, type TornTail } from './recovery.ts'
import { snapshotMeta } from './snapshot-file.ts'
import { WalError } from '../fs/wal-error.ts'
import { type Change, GroupCommitter } from './group-commit.ts'

/** Options of {@link WalStorage.open}. */
export interface WalOptions {
  /** A directory used only by this log. It is created if missing. */
  readonly directory: string
  /** The cluster name, 1 to 200 bytes of UTF-8. Must match an existing log. */
  readonly cluster: string
  /** The node id. Must match an existing log. */
  readonly node: NodeId
  /**
   * The size of a segment file in bytes, from 4 KiB to 1 GiB. Compaction frees whole segments. To keep startup fast,
   * the first segment after opening has at most 1 MiB, and each later one is four times larger, up to this size.
   * @defaultValue 64 MiB
   */
  readonly segmentSize?: ByteCount | undefined
  /**
   * How to treat a damaged final record that could be either a torn write or corruption. `strict` fails to open.
   * `lenient` drops the record. If it was durable, the node forgets acknowledged entries or a vote, and the cluster
   * may lose committed entries.
   * @defaultValue `'strict'`
   */
  readonly tornTail?: 'strict' | 'lenient' | undefined
  /**
   * Replaces the file system, for tests.
   * @defaultValue {@link nodeFileSystem}
   */
  readonly fileSystem?: FileSystem | undefined
}

type ResolvedWalOptions = { readonly [Name in keyof WalOptions]-?: NonNullable<WalOptions[Name]> }

const optionNames: readonly string[] = [
  'directory',
  'cluster',
  'node',
  'segmentSize',
  'tornTail',
  'fileSystem',
]

function resolveWalOptions(value: WalOptions): ResolvedWalOptions {
  if (typeof (value as unknown) !== 'object' || (value as unknown) === null)
    throw new OptionsError('options', 'an object', value, 'Pass at least directory, cluster and node')
  const unknown = Object.keys(value).find((name) => !optionNames.includes(name))
  if (unknown !== undefined)
    throw new OptionsError(
      unknown,
      `one of ${optionNames.join(', ')}`,
      unknown,
      'Correct the name or remove the option',
    )
  const { directory, cluster, node } = value
  const { segmentSize = 64 * 2 ** 20, tornTail = 'strict', fileSystem = nodeFileSystem } = value
  checkString('directory', directory, 'a path', 4096)
  checkString('cluster', cluster, 'a string of 1 to 200 bytes', 200)
  if (!isNodeId(node)) throw new OptionsError('node', 'a safe integer >= 1', node)
  if (!Number.isSafeInteger(segmentSize) || segmentSize < 4096 || segmentSize > 2 ** 30)
    throw new OptionsError('segmentSize', 'an integer from 4096 to 2^30', segmentSize)
  if (!['strict', 'lenient'].includes(tornTail))
    throw new OptionsError('tornTail', '"strict" or "lenient"', tornTail)
  if (typeof (fileSystem as Partial<FileSystem>).callSync !== 'function')
    throw new OptionsError('fileSystem', 'a FileSystem', fileSystem)
  // Resolve now, in case the working directory changes.
  return { directory: resolve(directory), cluster, node, segmentSize, tornTail, fileSystem }
}

function checkString(name: string, value: unknown, expected: string, maxBytes: number): void {
  const length = typeof value === 'string' ? new TextEncoder().encode(value).length : 0
  if (length === 0 || length > maxBytes || (value as string).includes('\0'))
    throw new OptionsError(name, expected, value)
}

/**
 * A write-ahead log on disk (docs/reference/storage-format.md). Reads are served from a copy in memory. It supports both
 * synchronous and asynchronous writes, but not at the same time.
 *
 * After an I/O error the state of the disk is unknown, so every later write fails with the same `ERR_WAL_FAILED`.
 * `ERR_WAL_FULL` is recoverable: the call had no effect.
 *
 * @example
 * ```ts
 * const storage = await WalStorage.open({ directory: 'data/wal', cluster: 'orders', node: 1 })
 * await storage.write({ hardState: { term: 1, vote: 1, commit: 0 }, entries: [], snapshot: null, mustSync: true })
 * await storage.close()
 * ```
 */
export class WalStorage implements Storage, AsyncStorage {
  readonly #memory: MemStorage
  readonly #writer: GroupCommitter
  /** The incomplete final record that was dropped at open, or `null`. */
  readonly torn: TornTail | null

  private constructor({ memory, writer, torn }: OpenLog) {
    this.#memory = memory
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

  hardState(): HardState | null {
    return this.#memory.hardState()
  }

  confState(): StoredConfState {
    return this.#memory.confState()
  }

  firstIndex(): LogIndex {
    return this.#memory.firstIndex()
  }

  lastIndex(): LogIndex {
    return this.#memory.lastIndex()
  }

  term(index: LogIndex): Term | Compacted | Unavailable {
    return this.#memory.term(index)
  }

  entries(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | Compacted | Unavailable {
    return this.#memory.entries(lo, hi, maxSize)
  }

  snapshot(): Snapshot | 'temporarily-unavailable' {
    return this.#memory.snapshot()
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
   * @throws UsageError if `index` is not in the log or not after the last snapshot, `confState` is invalid, or asynchronous
   * writes are in flight
   * @throws WalError if the write fails
   */
  createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    this.#writer.checkIdle()
    return this.#writer.writeSync(this.#snapshotChange(index, confState, data))
  }

  /** See {@link AsyncStorage.writeSnapshot}. */
  async writeSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Promise<Snapshot> {
    this.#writer.checkOpen()
    const change = this.#snapshotChange(index, confState, data)
    if (change.body === null) return this.#writer.enqueue(change)
    return this.#writer.stageAndEnqueue(change, change.body, () => {
      checkLocalSnapshot(this.#writer.bounds, index, confState, data)
    })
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
   * Discards the entries up to and including `index`. The compaction is persisted, and segments are deleted, with the
   * next write. A crash before then restores the entries.
   * @throws UsageError if `index` is already compacted or not covered by a durable snapshot
   * @throws WalError if the log has failed or is closed
   */
  compact(index: LogIndex): void {
    this.#writer.checkOpen()
    this.#memory.compact(index)
    this.#writer.addCompaction({ index, term: this.#memory.term(index) as Term })
  }

  /**
   * Flushes pending writes and releases the directory lock. Reads keep working.
   * Rejects with a WalError if the flush fails. After an earlier failure it only releases resources.
   */
  close(): Promise<void> {
    return this.#writer.close()
  }

  #batchChange(input: WriteBatch): Change<void> {
    checkBatch(this.#writer.bounds, input)
    const { hardState, entries, snapshot } = input
    const mustSync = input.mustSync || snapshot !== null
    const batch = { hardState, entries, snapshot, mustSync }
    const size = checkedSize(entries)
    if (snapshot !== null) checkSnapshotSize(snapshot.data)
    const operations: Operation[] = []
    const meta = snapshot === null ? null : snapshotMeta(canonicalSnapshot(snapshot), snapshot.data)
    if (meta !== null) operations.push({ type: 'install', meta })
    if (entries.length > 0) operations.push({ type: 'entries', entries })
    if (hardState !== null) operations.push({ type: 'hardState', hardState })
    return {
      operations,
      body:
        meta === null || meta.inline !== null
          ? null
          : { meta, data: (snapshot as Snapshot).data, isStaged: false },
      batch,
      size: size + stateSize,
      mustSync,
      apply: () => {
        this.#memory.append(batch)
      },
    }
  }

  #snapshotChange(index: LogIndex, confState: ConfState, data: Uint8Array): Change<Snapshot> {
    const term = checkLocalSnapshot(this.#writer.bounds, index, confState, data)
    checkSnapshotSize(data)
    const meta = snapshotMeta({ index, term, confState: canonicalConfState(confState) }, data)
    return {
      operations: [{ type: 'snapshot', meta }],
      body: meta.inline === null ? { meta, data, isStaged: false } : null,
      batch: null,
      size: stateSize,
      mustSync: true,
      apply: () => this.#memory.createSnapshot(index, meta.confState, data),
    }
  }

  #confStateChange(confState: ConfState, index: LogIndex): Change<void> {
    checkConfState(this.#writer.bounds, confState, index)
    const canonical = canonicalConfState(confState)
    return {
      operations: [{ type: 'confState', confState: canonical, index }],
      body: null,
      batch: null,
      size: stateSize,
      mustSync: true,
      apply: () => {
        this.#memory.saveConfState(canonical, index)
      },
    }
  }
}

function canonicalSnapshot(snapshot: Snapshot): Snapshot {
  return { ...snapshot, confState: canonicalConfState(snapshot.confState) }
}

/** A size allowance for everything but entries: hard state, configuration and an inline snapshot. */
const stateSize = 64 * 1024

function checkedSize(entries: readonly Entry[]): number {
  let size = 0
  for (const entry of entries) if (entry.type === 'EntryNormal') size += 16 + (entry.data?.length ?? 0)
  checkAtMost('batch', size, maxPayloadSize, 'Append fewer entries per batch')
  return size
}

/** Node cannot read a file of 2 GiB or more in one call, so a larger snapshot would make the log unreadable. */
const maxSnapshotSize = 2 ** 31 - 1024

function checkSnapshotSize({ length }: Uint8Array): void {
  checkAtMost('snapshot', length, maxSnapshotSize, 'Use a `FileSnapshotStore` for large snapshots')
}

function checkAtMost(name: string, bytes: number, maxBytes: number, fix: string): void {
  if (bytes <= maxBytes) return
  throw new UsageError(
    'ERR_INVALID_ARGUMENT',
    `Expected a ${name} of at most ${maxBytes} bytes, got ${bytes}`,
    fix,
    bytes,
  )
}

interface OpenLog {
  readonly memory: MemStorage
  readonly writer: GroupCommitter
  readonly torn: TornTail | null
}

/** Every open creates a segment. A small one keeps restarts cheap. */
const firstSegmentSize = 2 ** 20

/** Locks the directory, recovers the log and starts a new segment. */
function* openLog(options: ResolvedWalOptions): Steps<OpenLog> {
  const { directory, cluster, node, tornTail, segmentSize, fileSystem } = options
  let lock: DirectoryLock | undefined
  try {
    yield* makeDirectory(directory)
    lock = fileSystem.lock(directory)
    const layout = { directory, segmentSize, firstSegmentSize: Math.min(segmentSize, firstSegmentSize) }
    const maxMergeBytes = layout.firstSegmentSize / 4
    const recovered = yield* recover({ directory, identity: { cluster, node }, tornTail, maxMergeBytes })
    const memory = toMemStorage(recovered)
    const segments = new SegmentWriter(layout, recovered)
    yield* segments.begin(recovered)
    const { identity, state, torn } = recovered
    const context = {
      fileSystem: withLockCheck(fileSystem, directory, lock),
      segments,
      directory,
      identity,
      lock,
    }
    return { memory, writer: new GroupCommitter(context, state, (index) => memory.term(index)), torn }
  } catch (error) {
    lock?.release()
    const mapped = mapNoSpace(error, directory)
    if (mapped instanceof WalError) throw mapped
    throw new WalError(
      'ERR_WAL_FAILED',
      `Cannot open the log: ${describeCause(error)}`,
      { file: directory },
      error,
    )
  }
}

function toMemStorage({ state, entries, snapshotData }: Recovered): MemStorage {
  const memory = new MemStorage()
  const { compacted, hardState, confState, snapshot } = state
  const data = snapshotData as Uint8Array
  // Installing a snapshot at the compacted index sets the start of the log. If the real one is later, it replaces this one.
  const base =
    snapshot === null || compacted.index === 0 ? null : { ...compacted, confState: snapshot.confState, data }
  memory.append({ hardState, entries, snapshot: base, mustSync: true })
  if (snapshot !== null && snapshot.index > compacted.index)
    memory.createSnapshot(snapshot.index, snapshot.confState, data)
  if (confState !== null) memory.saveConfState(confState.confState, confState.index)
  return memory
}
