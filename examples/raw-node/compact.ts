/** Takes snapshots, and deletes the entries that they cover. */

import type { AsyncStorage, RawNode } from 'quorate-raft'

interface Machine {
  snapshot(): Uint8Array
}

const maxBytes = 64 * 2 ** 20 // The largest snapshot that WalStorage accepts.
const skippedAt = new WeakMap<RawNode, number>()

/**
 * Takes a snapshot every 500 entries. The larger your state, the higher that number should be. While the
 * state is too large for a snapshot, this function only warns, and the log keeps growing.
 *
 * Call it right after `advance`, when the state, `applied` and `confState` belong to the same index. With a
 * `MemStorage`, use the synchronous methods in place of those of `AsyncStorage`.
 */
export async function compact(raw: RawNode, storage: AsyncStorage, machine: Machine): Promise<void> {
  const { applied, confState, confIndex } = raw.status()
  if (applied < confIndex) return // The members in confState are newer than the state.
  // Count the entries since the last snapshot. The start of the log
  // would not do, because a crash can undo a compaction.
  const last = storage.snapshot()
  const lastIndex = last === 'temporarily-unavailable' ? 0 : last.index
  if (applied < Math.max(lastIndex, skippedAt.get(raw) ?? 0) + 500) return

  const data = machine.snapshot()
  if (data.length > maxBytes) {
    console.warn(
      `Cannot compact the log: the snapshot has ${data.length} bytes, and the limit is ${maxBytes}`,
    )
    skippedAt.set(raw, applied)
    return
  }
  await storage.writeSnapshot(applied, confState, data)

  // Keep the entries that a follower needs. If those after a snapshot were deleted during its transfer, the
  // follower would need another snapshot, and might never catch up.
  //
  // A dead follower would fill the disk, so ignore one that is more than 20,000 entries behind. That limit
  // must exceed the interval between snapshots plus the commands that you propose during one transfer. At
  // 1,000 commands a second, it allows a transfer of 19 seconds.
  const oldest = Math.max(storage.firstIndex() - 1, applied - 20_000)
  let index = applied - 100 // Sending a few entries costs less than sending the snapshot.
  for (const { state, match, next } of raw.status().progress) {
    // During a snapshot transfer, `next` is the entry after the snapshot.
    const position = state === 'StateReplicate' ? match : next - 1
    if (position >= oldest) index = Math.min(index, position)
  }
  storage.compact(index)
}
