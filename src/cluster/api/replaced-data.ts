/**
 * A node keeps its own records in the database of an on-disk state machine. Without those, the data there may
 * not have come from the cluster. Restoring a snapshot would destroy that data, so the node saves a copy
 * first (`snapshots/snapshots.ts`).
 */

/** The store for the copy. `openNode` supplies it. */
export interface ReplacedData {
  /** Stores a snapshot of the state machine durably. Resolves to `null` if the snapshot is empty. */
  save(chunks: AsyncIterable<Uint8Array>): Promise<SavedData | null>
}

/** A saved copy. The node deletes it if the state machine refuses the restore and still has the same data. */
export interface SavedData {
  /** Returns whether the snapshot in `chunks` has the same bytes as the copy. */
  matches(chunks: AsyncIterable<Uint8Array>): Promise<boolean>
  delete(): Promise<void>
}
