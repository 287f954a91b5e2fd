import { FileSnapshotStore } from '../file-snapshot-store.ts'
import { runAsync } from '../fs/steps.ts'
import type { AsyncStorage } from '../storage.ts'
import type { TornTail } from './recovery.ts'
import { addLog, closeWal, openWal, resumeReclamation, type Wal } from './wal.ts'
import { WalLog } from './wal-log.ts'
import { resolveWalOptions, type WalOptions } from './wal-options.ts'

/**
 * A write-ahead log on disk (docs/reference/storage-format.md). Writes are asynchronous, and concurrent ones share one fsync.
 * It keeps an index and a bounded cache in memory, and reads other entries from disk synchronously.
 *
 * After a failed write the state of the disk is unknown, so every later write fails with the same `ERR_WAL_FAILED`.
 * `ERR_WAL_FULL` is recoverable: the call had no effect. Running out of file descriptors does not affect reads or writes.
 *
 * `Snapshot.data` is stored in the log and limited to 64 MiB. Save larger snapshots to {@link WalStorage.snapshotStore}
 * and pass the reference as the data, as `RaftNode` does.
 *
 * @example
 * ```ts
 * import { WalStorage } from 'quorate/wal'
 *
 * const storage = await WalStorage.open({ directory: 'data/wal', cluster: 'orders', node: 1 })
 * await storage.write({
 *   hardState: { term: 1, vote: 1, commit: 0 },
 *   entries: [],
 *   snapshot: null,
 *   mustSync: true,
 * })
 * await storage.close()
 * ```
 */
export class WalStorage extends WalLog implements AsyncStorage {
  readonly #wal: Wal
  readonly #snapshots: FileSnapshotStore
  #closing: Promise<void> | null = null
  /** The incomplete final record that was dropped at open, or `null`. */
  readonly torn: TornTail | null

  private constructor(wal: Wal) {
    const [indexed = wal.index.createLog('')] = wal.index.logs.values()
    const snapshots = FileSnapshotStore.forLog(wal.snapshotOptions, '', wal.snapshotFiles.get('') ?? [])
    super(addLog(wal, indexed), wal.committer, snapshots)
    this.#wal = wal
    this.#snapshots = snapshots
    this.torn = wal.torn
    resumeReclamation(wal)
  }

  /**
   * Opens a log, creating it if necessary.
   * @throws OptionsError if an option is invalid
   * @throws WalError if the log is damaged, locked or inaccessible, belongs to another node or to a `SharedWal`, or has an
   * unsupported version
   */
  static async open(options: WalOptions): Promise<WalStorage> {
    const resolved = resolveWalOptions(options)
    return new WalStorage(await runAsync(resolved.fileSystem, openWal(resolved, 'single')))
  }

  /**
   * Flushes pending writes, closes the snapshot store and releases the directory lock. Reads keep working, except of
   * entries that are not cached.
   * Rejects with a WalError if the flush fails. After an earlier failure it only releases resources.
   */
  close(): Promise<void> {
    this.#closing ??= closeWal(this.#wal, () => this.#snapshots.close())
    return this.#closing
  }
}
