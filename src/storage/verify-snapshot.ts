import { UsageError } from '../base/errors.ts'
import type { Snapshot } from '../core/types.ts'
import type { SnapshotStore } from './snapshot-store.ts'

/**
 * Reads a stored snapshot to its end to verify it. Opening a log does not do that; starting a member does.
 * @throws the error of the store if the data is damaged or missing
 */
export async function verifySnapshot(store: SnapshotStore, { data }: Snapshot): Promise<void> {
  // A state machine that keeps its state on disk may have a snapshot without data, which only records an
  // index.
  if (data.length === 0) return

  try {
    for await (const _ of store.read(data));
  } catch (error) {
    // A `UsageError` means that `data` is not a reference into the store: a `RawNode` may keep its snapshot
    // inline.
    if (!(error instanceof UsageError)) throw error
  }
}
