import { unexpectedArgumentError } from '../../core/errors.ts'
import type { ByteCount } from '../../core/types.ts'
import { ignoreFailure, runAsync, type FileSteps } from '../fs/steps.ts'
import type { AsyncStorage, SharedStorage } from '../storage.ts'
import { LogSnapshotStore, type SnapshotOwner } from './log-snapshot-store.ts'
import type { TornTail } from './recovery.ts'
import type { StoredLog } from './stored-log.ts'
import { addLog, closeWal, openWal, resumeReclamation, type Wal } from './wal.ts'
import type { IndexedLog } from './wal-index.ts'
import { checkWritable, WalLog } from './wal-log.ts'
import { resolveWalOptions, type WalOptions } from './wal-options.ts'
import { Change } from './commit-queue.ts'

/** The result of {@link SharedWal.stats}. Snapshot files are not included. */
export interface WalStats {
  /** The number of segment files. */
  readonly segments: number
  /** The bytes written to those files. Each file may have up to 272 KiB more allocated. */
  readonly diskBytes: ByteCount
  /** The part of `diskBytes` that the logs still need. */
  readonly liveBytes: ByteCount
  /** The number of records written since opening. Each costs one fsync, or several if it starts a segment. */
  readonly fsyncs: number
  /** The approximate size of the live data that has been copied since opening, in order to free segments. */
  readonly relocatedBytes: ByteCount
}

/**
 * A write-ahead log that holds many named logs, such as those of a `RaftHost` (docs/reference/storage-format.md). Concurrent
 * writes share one fsync, whatever their log. The logs also share the descriptors and `cacheSize`.
 *
 * Space is reclaimed in the background: the segments take at most about twice the live data plus three times `segmentSize`.
 * Each log has its own `snapshotStore`, which keeps a snapshot of up to 2 KiB in its reference instead of a file.
 *
 * An invalid write affects no other log. After `ERR_WAL_FAILED`, all writes to all logs fail. `ERR_WAL_FULL` is recoverable.
 * A log that `open` finds damaged is still listed, and can be deleted. Its methods fail with `ERR_WAL_CORRUPT`.
 *
 * @example
 * ```ts
 * import { SharedWal } from 'quorate/wal'
 *
 * const wal = await SharedWal.open({ directory: 'data/wal', cluster: 'orders', node: 'host-1' })
 * const batch = {
 *   hardState: { term: 1, vote: 1, commit: 0 },
 *   entries: [],
 *   snapshot: null,
 *   mustSync: true,
 * }
 * await Promise.all([wal.log('a').write(batch), wal.log('b').write(batch)])
 * await wal.deleteLog('a')
 * await wal.close()
 * ```
 */
export class SharedWal implements SharedStorage {
  readonly #wal: Wal
  readonly #byName = new Map<string, NamedLog>()
  /** The logs whose deletion has been requested and has not completed. */
  readonly #deleting = new Map<string, Set<NamedLog>>()
  #closing: Promise<void> | null = null
  /** The incomplete final record that was dropped at open, or `null`. */
  readonly torn: TornTail | null

  private constructor(wal: Wal) {
    this.#wal = wal
    this.torn = wal.torn
    for (const log of wal.index.logs.values()) this.#add(log)
  }

  /**
   * Opens the logs in a directory, creating it if necessary.
   * @throws OptionsError if an option is invalid
   * @throws WalError if the directory is locked or inaccessible, belongs to another node or to a `WalStorage`, has an
   * unsupported version, or has damage that cannot be attributed to particular logs
   */
  static async open(options: WalOptions): Promise<SharedWal> {
    const resolved = resolveWalOptions(options)
    const wal = await runAsync(resolved.fileSystem, openWal(resolved, 'named'))
    const shared = new SharedWal(wal)
    await runAsync(wal.fileSystem, removeOrphanSnapshots(wal))
    resumeReclamation(wal)
    return shared
  }

  /** See {@link SharedStorage.logs}. */
  logs(): readonly string[] {
    return [...this.#byName].filter(([, { log }]) => log.exists).map(([name]) => name)
  }

  /**
   * See {@link SharedStorage.log}. Saving a snapshot of more than 2 KiB counts as a write.
   * @throws UsageError if `name` is not 1 to 200 ASCII characters
   */
  log(name: string): AsyncStorage {
    const existing = this.#byName.get(name)
    if (existing !== undefined) return existing.storage
    if (typeof (name as unknown) !== 'string' || !/^\p{ASCII}{1,200}$/u.test(name))
      throw unexpectedArgumentError('name', '1 to 200 ASCII characters', 'Pass the name of a log', name)
    return this.#add(this.#wal.index.createLog(name)).storage
  }

  /**
   * See {@link SharedStorage.deleteLog}. Writes that were made earlier complete first. It uses the space that is reserved for
   * a full disk. If that is exhausted, it rejects with `ERR_WAL_FULL`, and the deletion becomes durable with the next write
   * to any log. Call it again to wait for that.
   */
  async deleteLog(name: string): Promise<void> {
    this.#wal.committer.checkOpen()
    const deleting = this.#deleting.get(name) ?? new Set()
    const named = this.#byName.get(name)
    if (named !== undefined) {
      named.log.isDeleted = true
      this.#byName.delete(name)
      this.#wal.logs.delete(named.log.indexed.number)
      this.#deleting.set(name, deleting.add(named))
    }
    await Promise.all(
      Array.from(deleting, async (one) => {
        await one.delete()
        if (deleting.delete(one) && deleting.size === 0) this.#deleting.delete(name)
      }),
    )
  }

  /** Returns the current sizes and counters. */
  stats(): WalStats {
    const { index, segments, relocator } = this.#wal
    return {
      segments: index.segments.size,
      diskBytes: index.size,
      liveBytes: index.liveBytes,
      fsyncs: segments.recordCount,
      relocatedBytes: relocator.relocatedBytes,
    }
  }

  /**
   * Flushes pending writes, closes the snapshot stores and releases the directory lock. Reads keep working, except of
   * entries that are not cached.
   * Rejects with a WalError if the flush fails. After an earlier failure it only releases resources.
   */
  close(): Promise<void> {
    this.#closing ??= closeWal(this.#wal, () => {
      const logs = [this.#byName, ...this.#deleting.values()].flatMap((some) => Array.from(some.values()))
      return Promise.all(logs.map(({ snapshots }) => snapshots.close()))
    })
    return this.#closing
  }

  #add(indexed: IndexedLog): NamedLog {
    const named = new NamedLog(this.#wal, indexed)
    this.#byName.set(indexed.name, named)
    return named
  }
}

/** A log and its snapshots. */
class NamedLog implements SnapshotOwner {
  readonly #wal: Wal
  readonly log: StoredLog
  readonly snapshots: LogSnapshotStore
  readonly storage: WalLog

  constructor(wal: Wal, indexed: IndexedLog) {
    this.#wal = wal
    this.log = addLog(wal, indexed)
    this.snapshots = new LogSnapshotStore(
      wal.snapshotOptions,
      this,
      wal.snapshotFiles.get(this.snapshotPrefix),
    )
    wal.snapshotFiles.delete(this.snapshotPrefix)
    this.storage = new WalLog(this.log, wal.committer, this.snapshots)
  }

  get snapshotPrefix(): string {
    return `${this.log.indexed.number}-`
  }

  checkOpen(): void {
    this.#wal.committer.checkOpen()
    checkWritable(this.log)
  }

  async persist(): Promise<void> {
    if (this.log.indexed.statePlacement === null)
      await this.storage.write({ hardState: null, entries: [], snapshot: null, mustSync: true })
  }

  /**
   * Deletes the snapshots only after the tombstone is durable. In the other order, a power loss could bring back the
   * log without the snapshot file that it refers to.
   */
  async delete(): Promise<void> {
    const { committer, index } = this.#wal
    if (index.logs.has(this.log.indexed.number)) {
      const change = new Change(this.log, [{ type: 'delete' }], 0, true)
      change.needsState = false
      await committer.enqueue(change)
    }
    // After `close`, another process may own the directory. The next open deletes the files.
    if (committer.isOpen) await this.snapshots.destroy()
  }
}

/** Deletes the snapshot files that no log has claimed. A crash interrupted the deletion of their log. */
function* removeOrphanSnapshots({ snapshotFiles, snapshotOptions }: Wal): FileSteps {
  for (const [prefix, names] of snapshotFiles)
    for (const name of names)
      yield* ignoreFailure({ op: 'remove', path: `${snapshotOptions.directory}/${prefix}${name}` })
  snapshotFiles.clear()
}
