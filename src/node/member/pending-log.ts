import { toAsyncStorage } from '../../cluster/api/storage-adapter.ts'
import { type Metadata, readMetadata, writeMetadata } from '../../cluster/peers/identity/metadata.ts'
import { MemStorage } from '../../storage/mem-storage.ts'
import type { SnapshotStore } from '../../storage/snapshot-store.ts'
import type { AsyncStorage } from '../../storage/storage.ts'

/** Makes the id of a joining node survive a restart, although its log does not exist yet. */
export interface PendingJoin {
  /** The metadata of an interrupted attempt, if any. */
  readonly metadata: Metadata | null
  save(metadata: Metadata): Promise<void>
  /** Creates the log on disk. */
  create(cluster: NonNullable<Metadata['cluster']>): Promise<AsyncStorage>
  /** Durably deletes the saved metadata. A later rejoin would otherwise reuse an id that has voted. */
  finish(): Promise<void>
}

/**
 * Returns the log of a node that rejoins its cluster under a new id, because its log is damaged or lost. The
 * new log stays in memory until the node records that the cluster has admitted it, so a failed join keeps the
 * old data. That is safe because, until then, the node has stored only its identity, and has neither voted
 * nor acknowledged an entry.
 */
export async function pendingLog(join: PendingJoin): Promise<AsyncStorage> {
  const memory = toAsyncStorage(new MemStorage())
  if (join.metadata !== null) await writeMetadata(memory, join.metadata)

  let log = memory
  const store = (): SnapshotStore => log.snapshotStore as SnapshotStore
  return {
    async writeMetadata(data) {
      if (log !== memory) return log.writeMetadata(data)
      const metadata = readMetadata({ metadata: () => data }, {}) as Metadata
      if (metadata.cluster === null) {
        await join.save(metadata)
        await memory.writeMetadata(data)
        return
      }
      // The first metadata with a cluster records the admission.
      log = await join.create(metadata.cluster)
      await log.writeMetadata(data)
      await join.finish()
    },
    metadata: () => log.metadata(),
    hardState: () => log.hardState(),
    confState: () => log.confState(),
    firstIndex: () => log.firstIndex(),
    lastIndex: () => log.lastIndex(),
    term: (index) => log.term(index),
    entries: (lo, hi, maxSize) => log.entries(lo, hi, maxSize),
    snapshot: () => log.snapshot(),
    compact: (index) => log.compact(index),
    write: (batch) => log.write(batch),
    writeSnapshot: (index, confState, data) => log.writeSnapshot(index, confState, data),
    writeConfState: (confState, index) => log.writeConfState(confState, index),
    snapshotStore: {
      save: (chunks) => store().save(chunks),
      read: (ref) => store().read(ref),
      delete: (ref) => store().delete(ref),
      prune: (keep) => store().prune(keep),
    },
  }
}
