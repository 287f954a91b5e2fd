/** Where a node keeps the data of an on-disk state machine without records, before a restore replaces it. */
export interface ReplacedData {
  /** Stores a snapshot of the state machine durably. Resolves to `null` if the snapshot is empty. */
  save(chunks: AsyncIterable<Uint8Array>): Promise<SavedData | null>
}

export interface SavedData {
  /** Returns whether another snapshot has the same bytes. */
  matches(chunks: AsyncIterable<Uint8Array>): Promise<boolean>
  delete(): Promise<void>
}
