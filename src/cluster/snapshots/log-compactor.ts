/**
 * Compacts the log after a snapshot (§7), for `snapshots.ts`. Some entries before the snapshot are kept, so
 * that a lagging follower need not be sent the snapshot. The limits on those entries are in bytes, and the
 * storage does not report sizes, so this file estimates the size of the log from the bytes that are applied.
 */

import type { ProgressStatus } from '../../core/status.ts'
import type { LogIndex } from '../../core/types.ts'
import type { Peers } from '../peers/identity/peers.ts'
import type { Config } from '../runtime/config.ts'

type Options = Config<'log' | 'storage' | 'snapshots'>

/** A sample is taken whenever this fraction of `maxRetainedBytes` has been applied. */
const sampleResolution = 1 / 64

export class LogCompactor {
  readonly #options: Options
  readonly #peers: Pick<Peers, 'nameOf'>
  /** All bytes applied so far. */
  #totalBytes = 0
  /** The values of `#totalBytes` at earlier indexes, oldest first. */
  #samples = [{ index: 0, totalBytes: 0 }]

  constructor(options: Options, peers: Pick<Peers, 'nameOf'>) {
    this.#options = options
    this.#peers = peers
  }

  /** Records that `bytes` of entries have been applied, the last of which is at `index`. */
  recordApplied(index: LogIndex, bytes: number): void {
    this.#totalBytes += bytes
    const sinceSample = this.#totalBytes - (this.#samples.at(-1)?.totalBytes ?? 0)
    if (sinceSample >= sampleResolution * this.#options.snapshots.maxRetainedBytes)
      this.#samples.push({ index, totalBytes: this.#totalBytes })
  }

  /** Forgets the entries up to `index`, which a snapshot has replaced. */
  restartAt(index: LogIndex): void {
    this.#samples = [{ index, totalBytes: this.#totalBytes }]
  }

  /**
   * Compacts the log after the snapshot at `index`. The log keeps the entries that the given followers still
   * need, because a follower that falls behind the log during each snapshot transfer would never catch up.
   */
  compact(index: LogIndex, snapshotBytes: number, followers: readonly ProgressStatus[]): void {
    const { log, storage, snapshots } = this.#options
    const { trailingEntries, everyBytes, maxRetainedBytes } = snapshots
    const firstIndex = storage.firstIndex()
    const averageSize = this.#bytesAfter(firstIndex - 1) / Math.max(1, index - firstIndex + 1)
    // Whatever the followers need, the log keeps the last `trailingEntries` entries up to the snapshot, or
    // fewer if they would exceed about a quarter of `everyBytes`. Adding 1 prevents a division by zero.
    const target = index - Math.min(trailingEntries, Math.floor(everyBytes / (4 * averageSize + 1)))

    // Up to `limit` bytes are retained for a follower. The limit must cover a snapshot transfer: if the link
    // is faster than the writes, the log grows by less than `snapshotBytes` meanwhile. The factor of 2 allows
    // for the entries that already followed the snapshot when the transfer began.
    const limit = Math.max(maxRetainedBytes, 2 * snapshotBytes)
    let compactTo = target
    for (const { id, state, match, next, pendingSnapshot } of followers) {
      // The follower needs the entries after `position`. If some are already compacted, it needs a snapshot.
      const position = state === 'StateReplicate' ? match : (pendingSnapshot ?? next - 1)
      if (position >= target || position < firstIndex - 1) continue
      if (this.#bytesAfter(position) <= limit) {
        compactTo = Math.min(compactTo, position)
      } else {
        const problem = `node ${this.#peers.nameOf(id)} is more than snapshots.maxRetainedBytes (${maxRetainedBytes}) behind and will need another snapshot`
        log('warn', `${problem}; it cannot catch up while writes outpace the snapshot transfer`)
      }
    }

    storage.compact(compactTo)
    const firstNeededSample = this.#samples.findLastIndex((sample) => sample.index <= compactTo)
    this.#samples.splice(0, firstNeededSample)
  }

  /** Returns an upper bound of the applied bytes after `index`. */
  #bytesAfter(index: LogIndex): number {
    const sample = this.#samples.findLast((candidate) => candidate.index <= index) ?? this.#samples[0]
    return this.#totalBytes - (sample?.totalBytes ?? 0)
  }
}
