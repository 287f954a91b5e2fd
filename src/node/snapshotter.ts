/** Decides when to take snapshots, stores them, compacts the log and deletes obsolete snapshot data (§7). */

import { describeCause, isRaftError } from '../core/errors.ts'
import type { ProgressStatus } from '../core/status.ts'
import type { LogIndex, Snapshot } from '../core/types.ts'
import type { SnapshotRef, SnapshotStore } from '../storage/snapshot-store.ts'
import type { AsyncStorage } from '../storage/storage.ts'
import type { Applier } from './applier.ts'
import { RefusedError } from './errors.ts'
import type { Log } from './logger.ts'
import type { Membership } from './membership.ts'
import type { ResolvedNodeOptions } from './options.ts'
import { concatChunks } from './snapshot-format.ts'

/** Used if the storage has no snapshot store. The reference is the data itself. */
const inlineStore: SnapshotStore = {
  save: concatChunks,
  async *read(data) {
    yield await Promise.resolve(data)
  },
  delete: () => Promise.resolve(),
  prune: () => Promise.resolve(),
}

/** The approximate size of a log entry besides its payload. */
const entryOverhead = 32
/** The size of the retained log is tracked in steps of this fraction of `maxRetainedBytes`. */
const markResolution = 1 / 64
const maxRetryDelayMs = 60_000

/** The outcome of {@link Snapshotter.take}. After an `error` the log is unchanged, and the snapshot is retried later. */
export type SnapshotResult = { readonly snapshot: Snapshot | null } | { readonly error: unknown }

export class Snapshotter {
  /** Holds the data of this node's snapshots. */
  readonly store: SnapshotStore
  readonly #options: ResolvedNodeOptions
  readonly #storage: AsyncStorage
  readonly #applier: Applier
  readonly #log: Log
  /** The snapshots that the log has referred to, and whose data has not been deleted. */
  #stored: Snapshot[] = []
  /** Stands in for an unreadable snapshot at the applied index, since the log accepts a new one only at a later index. */
  #copy: Snapshot | null = null
  /** The index of an unreadable snapshot that has no copy yet. */
  #unreadableIndex: LogIndex | null = null
  #lastSize = 0
  /** Entries and bytes applied since the last snapshot. */
  #entries = 0
  #bytes = 0
  /** All bytes applied so far. */
  #totalBytes = 0
  /** Samples of `#totalBytes` at earlier indexes, for estimating the size of the retained log. */
  #marks = [{ index: 0, totalBytes: 0 }]
  #isRequested = false
  #failures = 0
  #retryAt = -Infinity
  #isStopped = false

  constructor(options: ResolvedNodeOptions, applier: Applier, log: Log) {
    const { storage } = options
    // Other implementations expect the data in MsgSnap.
    this.store = options.mixedCluster ? inlineStore : (storage.snapshotStore ?? inlineStore)
    this.#options = options
    this.#storage = storage
    this.#applier = applier
    this.#log = log
  }

  /** The snapshot in the log, if there is one. */
  get latest(): Snapshot | null {
    const snapshot = this.#storage.snapshot()
    return snapshot === 'temporarily-unavailable' || snapshot.index === 0 ? null : snapshot
  }

  /** Whether a snapshot should be taken now. */
  get isDue(): boolean {
    const { everyEntries, everyBytes, minRatio } = this.#options.snapshots
    const size = this.#bytes + this.#entries * entryOverhead
    const isLarge =
      (this.#entries >= everyEntries || this.#bytes >= everyBytes) && size >= minRatio * this.#lastSize
    return (
      (isLarge || this.#isRequested) &&
      this.#options.clock.now() >= this.#retryAt &&
      (this.#applier.index > (this.latest?.index ?? 0) || this.#applier.index === this.#unreadableIndex)
    )
  }

  /** Makes a snapshot due as soon as an entry after the latest one is applied, whatever the policy. */
  request(): void {
    this.#isRequested = true
  }

  /** Makes a snapshot due at once, because the latest one is unreadable. */
  replaceLatest(): void {
    this.#isRequested = true
    this.#unreadableIndex = this.latest?.index ?? null
  }

  /** Returns the snapshot to send in place of one from the log. */
  readable(snapshot: Snapshot): Snapshot {
    return this.#copy?.index === snapshot.index ? this.#copy : snapshot
  }

  recordApplied(entries: number, bytes: number): void {
    this.#entries += entries
    this.#bytes += bytes
    this.#totalBytes += bytes + entries * entryOverhead
    const sinceMark = this.#totalBytes - (this.#marks.at(-1)?.totalBytes ?? 0)
    if (sinceMark >= markResolution * this.#options.snapshots.maxRetainedBytes)
      this.#marks.push({ index: this.#applier.index, totalBytes: this.#totalBytes })
  }

  /** Stores the state machine's initial state with the initial membership, as the snapshot at index 1. */
  async saveInitial(membership: Membership): Promise<Snapshot> {
    const data = await this.#save(membership)
    return { index: 1, term: 1, confState: membership.confState, data }
  }

  /**
   * Takes a snapshot at the applied index. The result's `snapshot` is `null` if the log already has one at or after that index.
   * @throws if the storage fails, which is fatal
   */
  async take(): Promise<SnapshotResult> {
    const { index, membership } = this.#applier
    const [entries, bytes] = [this.#entries, this.#bytes]
    let data: SnapshotRef
    try {
      data = await this.#save(membership)
    } catch (error) {
      return this.#failed(error)
    }
    const { latest } = this
    if (index === latest?.index) {
      await this.#setCopy({ ...latest, data })
      this.#unreadableIndex = null
      return { snapshot: null }
    }
    let snapshot: Snapshot
    try {
      snapshot = await this.#storage.writeSnapshot(index, membership.confState, data)
    } catch (error) {
      const code = isRaftError(error) ? error.code : null
      // Only these errors guarantee that nothing was written.
      if (code !== 'ERR_SNAPSHOT_OUT_OF_DATE' && code !== 'ERR_WAL_FULL' && code !== 'ERR_INVALID_ARGUMENT')
        throw error
      await this.discard(data)
      return code === 'ERR_SNAPSHOT_OUT_OF_DATE' ? { snapshot: null } : this.#failed(error)
    }
    this.#entries = Math.max(0, this.#entries - entries)
    this.#bytes = Math.max(0, this.#bytes - bytes)
    this.#isRequested = false
    this.#failures = 0
    this.#stored.push(snapshot)
    return { snapshot }
  }

  /**
   * Compacts the log after the snapshot at `index`. It keeps the entries that the given followers still need, because a
   * follower that falls behind the log during each snapshot transfer would never catch up.
   */
  compact(index: LogIndex, followers: readonly ProgressStatus[]): void {
    const { trailingEntries, everyBytes, maxRetainedBytes } = this.#options.snapshots
    const firstIndex = this.#storage.firstIndex()
    const averageSize = this.#bytesAfter(firstIndex - 1) / Math.max(1, index - firstIndex + 1)
    const target = index - Math.min(trailingEntries, Math.floor(everyBytes / (4 * averageSize + 1)))
    let compactTo = target
    for (const { id, state, match, next, pendingSnapshot } of followers) {
      const position = state === 'StateReplicate' ? match : (pendingSnapshot ?? next - 1)
      if (position >= target || position < firstIndex - 1) continue
      if (this.#bytesAfter(position) <= maxRetainedBytes) compactTo = Math.min(compactTo, position)
      else
        this.#log(
          'warn',
          `node ${id} is more than snapshots.maxRetainedBytes (${maxRetainedBytes}) behind and will need another snapshot; ` +
            'it cannot catch up while writes outpace the snapshot transfer',
        )
    }
    if (compactTo < firstIndex) return
    this.#storage.compact(compactTo)
    this.#marks.splice(
      0,
      this.#marks.findLastIndex((mark) => mark.index <= compactTo),
    )
  }

  /** Restores the applier from a snapshot in the log. */
  async restore(snapshot: Snapshot): Promise<void> {
    await this.#applier.restore(snapshot, this.#measured(this.store.read(snapshot.data)))
    this.#entries = 0
    this.#bytes = 0
    this.#marks = [{ index: snapshot.index, totalBytes: this.#totalBytes }]
    this.#stored.push(snapshot)
  }

  /** Deletes the data of the snapshots that a later one has replaced in the log. */
  async deleteObsolete(): Promise<void> {
    const latest = this.latest?.index ?? 0
    const obsolete = this.#stored.filter(({ index }) => index < latest)
    this.#stored = this.#stored.filter(({ index }) => index >= latest)
    for (const { data } of obsolete) await this.discard(data)
    if (this.#copy !== null && this.#copy.index < latest) await this.#setCopy(null)
  }

  /** Deletes the data that a crash left behind. No other snapshot may be in use. */
  async prune(): Promise<void> {
    await this.store.prune(this.latest?.data ?? null).catch((error: unknown) => this.#deleteFailed(error))
  }

  /** Deletes snapshot data that the log does not refer to. */
  async discard(data: SnapshotRef): Promise<void> {
    await this.store.delete(data).catch((error: unknown) => this.#deleteFailed(error))
  }

  /** Makes a save or restore in progress fail at its next chunk. */
  stop(): void {
    this.#isStopped = true
  }

  async #setCopy(copy: Snapshot | null): Promise<void> {
    const previous = this.#copy
    this.#copy = copy
    if (previous !== null) await this.discard(previous.data)
  }

  async #save(membership: Membership): Promise<SnapshotRef> {
    let saved: SnapshotRef | undefined
    const save = async (chunks: AsyncIterable<Uint8Array>): Promise<SnapshotRef> =>
      (saved = await this.store.save(this.#measured(chunks)))
    try {
      return await this.#applier.snapshot(save, membership)
    } catch (error) {
      // Releasing a view can fail after its data has been stored.
      if (saved !== undefined) await this.discard(saved)
      throw error
    }
  }

  async *#measured(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    let size = 0
    for await (const chunk of chunks) {
      if (this.#isStopped) throw new RefusedError('stopped', `Node ${this.#options.id} has stopped`)
      size += chunk.length
      yield chunk
    }
    this.#lastSize = size
  }

  /** Returns an upper bound of the applied bytes after `index`. */
  #bytesAfter(index: LogIndex): number {
    const mark = this.#marks.findLast((candidate) => candidate.index <= index) ?? this.#marks[0]
    return this.#totalBytes - (mark?.totalBytes ?? 0)
  }

  #failed(error: unknown): SnapshotResult {
    const { clock, electionTimeoutMs } = this.#options
    this.#retryAt = clock.now() + Math.min(electionTimeoutMs * 2 ** this.#failures++, maxRetryDelayMs)
    if (!this.#isStopped) this.#log('warn', `could not take a snapshot: ${describeCause(error)}`, error)
    return { error }
  }

  #deleteFailed(error: unknown): void {
    this.#log('warn', `could not delete an obsolete snapshot: ${describeCause(error)}`, error)
  }
}
