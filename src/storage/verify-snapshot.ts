import { UsageError } from '../base/errors.ts'
import type { Snapshot } from '../core/types.ts'
import type { SnapshotStore } from './snapshot-store.ts'

/**
 * Reads a stored snapshot to its end. Opening a log does not do that, but starting the member does.
 * @throws the error of the store if the data is damaged or missing
 */
export async function verifySnapshot(store: SnapshotStore, { data }: Snapshot): Promise<void> {
  // The snapshot of an on-disk state machine may only mark an index.
  if (data.length === 0) return

  try {
    for await (const _ of store.read(data));
  } catch (error) {
    // The snapshot of a RawNode need not refer to the store.
    if (!(error instanceof UsageError)) throw error
  }
}
