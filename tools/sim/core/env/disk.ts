import type { LogReader, StoredConfState } from '../../../../src/core/log/log-reader.ts'
import type {
  ByteCount,
  Entry,
  HardState,
  LogIndex,
  NodeId,
  Snapshot,
  Term,
} from '../../../../src/core/types.ts'
import type { Rng } from '../../common/env/rng.ts'
import type { Faults } from '../faults/faults.ts'
import { type DiskRecord, DiskImage } from './disk-image.ts'

/** A simulated I/O error. */
export class DiskError extends Error {
  override readonly name = 'DiskError'
}

/** The condition of a node's log at startup. */
export type DiskRecovery =
  | 'intact'
  /** The crash tore off an unsynced tail. This is safe, because the node never acknowledged it. */
  | 'torn'
  /** A synced record is corrupt, so the node refuses to start. */
  | 'corrupt'

/**
 * One node's disk, modeled as a sequence of records. Writes are visible immediately but durable only
 * after a sync. A crash keeps a random prefix of the unsynced records.
 */
export class Disk implements LogReader {
  readonly #owner: NodeId
  readonly #rng: Rng
  readonly #faults: Faults
  #visible = new DiskImage()
  readonly #durable = new DiskImage()
  /** Records written but not yet synced. */
  #pending: DiskRecord[] = []
  #written = 0
  #isTorn = false
  #isCorrupt = false
  /** Set after a failed sync. Linux marks the affected pages clean, so they never reach the disk. */
  #hasHole = false
  #isRunning = false

  constructor(owner: NodeId, rng: Rng, faults: Faults) {
    this.#owner = owner
    this.#rng = rng
    this.#faults = faults
  }

  /** The contents guaranteed to survive a power failure. */
  get durable(): DiskImage {
    return this.#durable
  }

  /** The contents visible to the process, including unsynced writes. */
  get visible(): DiskImage {
    return this.#visible
  }

  /** The total number of records ever written. Capture it when a sync starts and pass it to `sync`. */
  get written(): number {
    return this.#written
  }

  /** Installs the bootstrap snapshot. */
  format(snapshot: Snapshot): void {
    const record: DiskRecord = { kind: 'write', hardState: null, entries: [], snapshot }
    this.#visible.apply(record)
    this.#durable.apply(record)
  }

  write(record: DiskRecord): void {
    this.#visible.apply(record)
    this.#pending.push(record)
    this.#written++
  }

  /** Makes the first `upTo` records durable. */
  sync(upTo: number): void {
    if (this.#faults.shouldInject('failedSync', this.#rng, this.#owner)) {
      this.#hasHole = true
      throw new DiskError('EIO: fsync')
    }
    const count = upTo - (this.#written - this.#pending.length)
    if (count <= 0) return
    // A failed fsync may have discarded the records that it was writing, even if a later fsync succeeds.
    // Recovery stops at the first missing record, so no record after that gap counts as durable.
    const records = this.#pending.splice(0, count)
    if (!this.#hasHole) for (const record of records) this.#durable.apply(record)
  }

  /** Simulates a power failure, keeping a random prefix of the unsynced records. */
  crash(): void {
    this.#isRunning = false
    const survivors = this.#hasHole ? 0 : this.#rng.below(this.#pending.length + 1)
    this.#isTorn = survivors < this.#pending.length
    for (const record of this.#pending.slice(0, survivors)) this.#durable.apply(record)
    this.#pending = []
    this.#hasHole = false
    this.#visible = this.#durable.clone()
  }

  /** Corrupts a durable record. */
  corrupt(): void {
    this.#isCorrupt = true
  }

  /** Simulates the log scan at startup. */
  recover(): DiskRecovery {
    if (this.#isCorrupt) return 'corrupt'
    this.#isRunning = true
    const wasTorn = this.#isTorn
    this.#isTorn = false
    return wasTorn ? 'torn' : 'intact'
  }

  hardState(): HardState | null {
    return this.#visible.hardState
  }

  confState(): StoredConfState {
    return this.#visible.confState
  }

  firstIndex(): LogIndex {
    return this.#visible.firstIndex
  }

  lastIndex(): LogIndex {
    return this.#visible.lastIndex
  }

  term(index: LogIndex): Term | 'compacted' | 'unavailable' {
    return this.#visible.term(index)
  }

  entries(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | 'compacted' | 'unavailable' {
    if (this.#faults.shouldInject('readError', this.#rng, this.#owner)) throw new DiskError('EIO: read')
    return this.#visible.entries(lo, hi, maxSize)
  }

  snapshot(): Snapshot | 'temporarily-unavailable' {
    if (this.#isRunning && this.#faults.shouldInject('noSnapshot', this.#rng, this.#owner))
      return 'temporarily-unavailable'
    return this.#visible.snapshot ?? 'temporarily-unavailable'
  }
}
