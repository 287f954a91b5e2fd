import type { Snapshot } from '../core/types.ts'

/** A few opaque bytes that identify snapshot data in a {@link SnapshotStore} and allow the store to verify it. */
export type SnapshotRef = Uint8Array

/**
 * Stores snapshots that are too large for memory or for one message. {@link Snapshot.data} then holds only a
 * {@link SnapshotRef}. The transport streams the data along with MsgSnap, and the receiver saves it to its own store
 * before delivering the message.
 */
export interface SnapshotStore {
  /** Stores a local snapshot. Resolves to its reference when the data is durable. */
  save(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<SnapshotRef>
  /** Returns the size in bytes. Throws if the data is missing or does not match the reference. */
  size(ref: SnapshotRef): number
  /**
   * Reads the data in chunks, which the caller owns.
   * @param start - byte offset; 0 by default
   * @param getBuffer - supplies the buffer for the next chunk, so that the caller can reuse buffers. A store may ignore it
   */
  read(ref: SnapshotRef, start?: number, getBuffer?: () => Uint8Array): AsyncIterable<Uint8Array>
  /**
   * Stores a snapshot from a peer. Rejects and stores nothing if the stream fails or does not match the peer's reference.
   * @returns the snapshot with a reference into this store, when the data is durable
   */
  receive(snapshot: Snapshot, chunks: AsyncIterable<Uint8Array>): Promise<Snapshot>
  /**
   * Deletes all snapshots except `refs`, those being read or received, and those stored since the previous call, which the
   * node may not know of yet. An empty list means that the node is bootstrapping, so existing snapshots belong to another log.
   */
  retain(refs: readonly SnapshotRef[]): Promise<void>
}
