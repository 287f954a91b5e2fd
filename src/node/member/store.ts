import type { Embedding } from '../../cluster/operations/embedding.ts'
import type { AsyncStorage, Storage } from '../../storage/storage.ts'

export type StartOnStorage<Node> = (storage: AsyncStorage | Storage, embedding: Embedding) => Promise<Node>

/** Where a member keeps its log, for one start. Creating a store validates its options and opens nothing. */
export interface MemberStore {
  /** Returns the known addresses of the other members, or `null` for a new member. */
  recordedPeers(): readonly string[] | null | Promise<readonly string[] | null>
  /**
   * Returns a warning if the data is on volatile storage.
   * @param isRemote - whether the member uses a non-loopback address, and is thus probably not in development
   * @throws OptionsError instead of the warning if `isRemote` is true
   */
  checkPersistence(isRemote: boolean): string | null
  /** Opens the log, and starts the node on it. */
  start<Node>(startNode: StartOnStorage<Node>): Promise<Node>
  /** Releases the log after the node has stopped. */
  close(): Promise<void>
  /** Takes the place of `close` if the start has failed with `error`. */
  abandon(error: unknown): Promise<void>
}
