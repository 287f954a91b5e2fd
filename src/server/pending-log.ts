import type { Cluster } from '../node/cluster/cluster-record.ts'
import { readMetadata } from '../node/cluster/metadata.ts'
import { toAsyncStorage } from '../node/api/options.ts'
import { MemStorage } from '../storage/mem-storage.ts'
import type { SnapshotStore } from '../storage/snapshot-store.ts'
import type { AsyncStorage } from '../storage/storage.ts'

/**
 * Returns the log of a node that joins a cluster. It stays in memory until the node records its admission, which calls
 * `create` for the real one. Before that write a node has stored only its id, and has promised nothing to anyone.
 */
export function pendingLog(create: (cluster: Cluster) => Promise<AsyncStorage>): AsyncStorage {
  const memory = toAsyncStorage(new MemStorage())
  let log = memory
  const store = (): SnapshotStore => log.snapshotStore as SnapshotStore
  return {
    async writeMetadata(data) {
      const cluster = readMetadata({ metadata: () => data }, {})?.cluster ?? null
      if (log === memory && cluster !== null) log = await create(cluster)
      await log.writeMetadata(data)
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
