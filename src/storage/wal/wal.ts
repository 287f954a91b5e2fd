/** Opens and closes the parts that the logs of a WAL share. `WalStorage` has one log in a WAL, and `SharedWal` any number. */

import { defaultChunkSize, listSnapshots, type ResolvedOptions } from '../file-snapshot-store.ts'
import type { DirectoryLock, FileSystem } from '../fs/file-system.ts'
import { randomHex } from '../fs/random-id.ts'
import { makeDirectory, runSync, type FileSteps, syncAncestors, withLockCheck } from '../fs/steps.ts'
import { toWalError } from '../fs/wal-error.ts'
import { ReadCache, TailCache } from './entry-cache.ts'
import type { WalKind } from './format.ts'
import { GroupCommitter } from './group-commit.ts'
import { recover, type TornTail } from './recovery.ts'
import { Relocator } from './relocator.ts'
import { SegmentReader } from './segment-reader.ts'
import { SegmentWriter } from './segment-writer.ts'
import { type Caches, StoredLog } from './stored-log.ts'
import type { IndexedLog, WalIndex } from './wal-index.ts'
import type { ResolvedWalOptions } from './wal-options.ts'

export interface Wal {
  /** Checks the directory lock before it modifies the directory. */
  readonly fileSystem: FileSystem
  readonly index: WalIndex
  readonly segments: SegmentWriter
  readonly committer: GroupCommitter
  readonly relocator: Relocator
  /** By number, without those that are being deleted. */
  readonly logs: Map<number, StoredLog>
  readonly caches: Caches
  readonly snapshotOptions: ResolvedOptions
  /** The snapshot files that were found at open. See `listSnapshots`. */
  readonly snapshotFiles: Map<string, string[]>
  readonly torn: TornTail | null
  /** Closes the segments and releases the lock. */
  readonly release: () => void
}

/** Every open creates a segment. A small one keeps restarts cheap. */
const firstSegmentSize = 2 ** 20

/** Locks the directory, recovers the logs and starts a new segment. */
export function* openWal(options: ResolvedWalOptions, kind: WalKind): FileSteps<Wal> {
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
    const identity = { cluster, node: String(node), walId: randomHex(random, 8) }
    const recovered = yield* recover({
      directory,
      identity,
      kind,
      tornTail,
      maxMergeBytes,
    })
    const { index, torn } = recovered
    if (recovered.manifest.segments.length === 0) yield* syncAncestors(directory)
    const snapshotOptions = {
      directory: `${directory}/snapshots`,
      chunkSize: defaultChunkSize,
      fileSystem,
      random,
    }
    yield* makeDirectory(snapshotOptions.directory)
    const snapshotFiles = yield* listSnapshots(snapshotOptions.directory)
    const segments = new SegmentWriter(layout, recovered, reader, onWarning)
    yield* segments.begin(recovered)
    const caches = {
      tail: new TailCache(cacheSize / 2),
      read: new ReadCache(cacheSize / 2, fileSystem, reader, index),
    }
    const committer = new GroupCommitter({ fileSystem, segments, index, tailCache: caches.tail, directory })
    const logs = new Map<number, StoredLog>()
    const relocator = new Relocator({ fileSystem, index, committer, logs, segmentSize, onWarning })
    committer.onWritten = () => relocator.check()
    const parts = { fileSystem, index, segments, committer, relocator, logs, caches }
    return { ...parts, snapshotOptions, snapshotFiles, torn, release }
  } catch (error) {
    release()
    throw toWalError('Cannot open the log', error, directory)
  }
}

/** Makes a recovered or new log available for reads, writes and relocation. */
export function addLog({ logs, caches }: Wal, indexed: IndexedLog): StoredLog {
  const log = new StoredLog(indexed, caches)
  logs.set(indexed.number, log)
  return log
}

/** Frees the segments that a crash has left behind. Call it after adding the recovered logs. */
export function resumeReclamation({ committer, relocator }: Wal): void {
  committer.flush()
  relocator.check()
}

/** Flushes pending writes, waits for `others` to stop using the directory, and releases it. */
export async function closeWal(
  { committer, relocator, release }: Wal,
  others: () => Promise<unknown>,
): Promise<void> {
  const [flushed] = await Promise.allSettled([committer.close(), relocator.stopped(), others()])
  release()
  if (flushed.status === 'rejected') throw flushed.reason
}
