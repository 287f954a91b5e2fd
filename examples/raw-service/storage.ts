import { createHash } from 'node:crypto'
import { type AsyncStorage, bootstrapBatch, type NodeId, type RawNode, type WriteBatch } from 'quorate-raft'
import { WalStorage } from 'quorate-raft/wal'
import { decode, encode, Machine } from './machine.ts'

const cluster = 'raw-service'

/** In entries: the distance between snapshots, and the least and the most that compaction keeps. */
export const defaultRetention = { interval: 500, min: 100, max: 20_000 }
export type Retention = typeof defaultRetention

/**
 * Returns the transport's name for the cluster with these initial voters. Nodes that disagree on them could
 * elect two leaders in one term, and Raft would not notice. With different names, they refuse each other's
 * connections.
 */
export function clusterName(addresses: string[]): string {
  return `${cluster}-${createHash('sha256').update(encode(addresses)).digest('hex').slice(0, 16)}`
}

/** Returns what each of the initial voters stores before its first start. */
export function firstBatch(addresses: string[]): WriteBatch {
  const machine = new Machine()
  for (const [i, address] of addresses.entries()) machine.apply({ type: 'member', member: i + 1, address })
  const batch = bootstrapBatch({ voters: [...machine.addresses.keys()] })
  return { ...batch, snapshot: { ...batch.snapshot, data: machine.snapshot() } }
}

/**
 * Creates the storage of a new node.
 * @param addresses - those of the initial voters 1, 2 and so on, also for a node that is added later
 */
export async function initStorage(id: NodeId, directory: string, addresses: string[]): Promise<void> {
  const storage = await WalStorage.open({ directory, cluster, node: id })
  try {
    if (storage.metadata() !== null) throw new Error(`${directory} is already initialized`)
    if (id <= addresses.length && storage.lastIndex() === 0) await storage.write(firstBatch(addresses))
    await storage.writeMetadata(encode(addresses))
  } finally {
    await storage.close()
  }
}

/** Refuses an empty directory. A node that has lost its data could vote twice in one term (§5.2). */
export async function openStorage(
  id: NodeId,
  directory: string,
): Promise<{ storage: WalStorage; addresses: string[] }> {
  const storage = await WalStorage.open({ directory, cluster, node: id })
  const metadata = storage.metadata()
  if (metadata !== null) return { storage, addresses: decode(metadata) as string[] }
  await storage.close()
  throw new Error(
    `${directory} has no data. If node ${id} has never run, use "init". Otherwise replace it under a new ID`,
  )
}

/**
 * Takes a snapshot and shortens the log, if that is due (§7). Call it between Readys.
 *
 * If the leader deleted the entries after a snapshot during its transfer, the follower would need another
 * snapshot, and might never catch up. Without a limit, the entries for a dead follower would fill the disk.
 */
export async function compact(
  raw: RawNode,
  storage: AsyncStorage,
  machine: Machine,
  { interval, min, max }: Retention,
): Promise<void> {
  const { applied, confState } = raw.status()
  // Do not count from firstIndex: a crash can undo the compaction
  // and keep the snapshot, which cannot be stored a second time.
  const last = storage.snapshot()
  const lastIndex = last === 'temporarily-unavailable' ? 0 : last.index
  if (applied < lastIndex + interval) return
  await storage.writeSnapshot(applied, confState, machine.snapshot())

  // Keep the entries that a follower needs, unless it is too far behind.
  const oldest = Math.max(storage.firstIndex() - 1, applied - max)
  let index = applied - min
  for (const { state, match, next } of raw.status().progress) {
    // During a snapshot transfer, `next` is the entry after the snapshot.
    const position = state === 'StateReplicate' ? match : next - 1
    if (position >= oldest) index = Math.min(index, position)
  }
  storage.compact(index)
}
