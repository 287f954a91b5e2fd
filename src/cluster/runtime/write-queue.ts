/**
 * The storage writes in flight, and the order in which they are acknowledged to the core (thesis §10.2.1).
 */

import { invariant } from '../../base/errors.ts'
import { payloadsSize } from '../../core/entry-size.ts'
import type { Message, MsgStorageAppend, PeerMessage } from '../../core/messages.ts'
import type { Snapshot } from '../../core/types.ts'
import { LatencyRecorder } from '../api/metrics.ts'
import type { Config } from './config.ts'

type Options = Config<'id' | 'clock' | 'storage' | 'limits'>

/** Estimates of the memory that a write and each of its entries hold, apart from the payloads. */
const writeOverheadBytes = 1024
const entryOverheadBytes = 128

/** A durable write that has not been acknowledged to the core. */
interface DurableWrite {
  /** A snapshot that must be restored first. */
  snapshot: Snapshot | null
  readonly responses: readonly Message[]
}

export class WriteQueue {
  /** The durations of the writes that needed a sync. */
  readonly latency: LatencyRecorder = new LatencyRecorder()
  readonly #options: Options
  /** The start times of the writes in flight. */
  readonly #startTimes: number[] = []
  readonly #durable: DurableWrite[] = []
  readonly #snapshots: Snapshot[] = []
  #backlog = { entries: 0, bytes: 0 }
  #unwrittenBytes = 0
  #dataWrites = 0

  constructor(options: Options) {
    this.#options = options
  }

  get inFlight(): number {
    return this.#startTimes.length
  }

  /**
   * The number of synced writes, except the writes that only record this node's vote for itself. The count
   * shows which of two copies of a storage has the newer data.
   */
  get dataWrites(): number {
    return this.#dataWrites
  }

  /** Whether so much is waiting for the disk that the node must accept no more entries. */
  get isFull(): boolean {
    return this.#unwrittenBytes >= this.#options.limits.maxUnwrittenBytes
  }

  /** The age of the oldest write in flight in milliseconds, or `null` if there is none. */
  get age(): number | null {
    const [startTime] = this.#startTimes
    return startTime === undefined ? null : this.#options.clock.now() - startTime
  }

  /** The snapshots from the leader that are being written or have yet to be restored. */
  get snapshots(): readonly Snapshot[] {
    return this.#snapshots
  }

  /** The entries that were written after {@link WriteQueue.snapshots}, and cannot be applied yet. */
  get backlog(): { readonly entries: number; readonly bytes: number } {
    return this.#backlog
  }

  /**
   * The durable snapshot that blocks all further acknowledgments until {@link WriteQueue.restored} is called.
   * Once the core learns that the snapshot is stored, the core hands out the entries that follow the
   * snapshot, which would be applied to the old state.
   */
  get snapshotToRestore(): Snapshot | null {
    return this.#durable[0]?.snapshot ?? null
  }

  /**
   * Writes to the storage. Resolves with the votes and acknowledgments that may be sent now that the write is
   * durable (figure 2).
   */
  async write(write: MsgStorageAppend): Promise<readonly PeerMessage[]> {
    const { id, clock, storage } = this.#options
    const { snapshot, entries, hardState, responses } = write
    const bytes = payloadsSize(entries)

    if (snapshot !== null) this.#snapshots.push(snapshot)
    if (this.#snapshots.length > 0) {
      this.#backlog.entries += entries.length
      this.#backlog.bytes += bytes
    }

    this.#startTimes.push(clock.now())
    const size = bytes + entries.length * entryOverheadBytes + writeOverheadBytes
    this.#unwrittenBytes += size
    try {
      await storage.write(write)
    } finally {
      this.#unwrittenBytes -= size
    }

    const startTime = this.#startTimes.shift() as number
    if (write.mustSync) this.latency.record(clock.now() - startTime)
    // A process that no peer accepts keeps campaigning. If those writes counted, a clone would seem to get
    // newer data with each attempt, and would finally outrank an idle original (`incarnations.ts`).
    const hasNoData =
      snapshot === null && entries.length === 0 && (hardState === null || hardState.vote === id)
    if (write.mustSync && !hasNoData) this.#dataWrites++

    const local: Message[] = []
    const remote: PeerMessage[] = []
    for (const response of responses) {
      if (response.type === 'MsgStorageAppendResp' || response.to === id) local.push(response)
      else remote.push(response)
    }
    this.#durable.push({ snapshot, responses: local })
    // The responses to peers do not wait for a restore. Otherwise a large snapshot could block an election.
    return remote
  }

  /**
   * Returns the responses of the next durable write, or `null` if there is none or that write waits for
   * a restore.
   */
  takeResponses(): readonly Message[] | null {
    return this.snapshotToRestore === null ? (this.#durable.shift()?.responses ?? null) : null
  }

  restored(): void {
    const [write] = this.#durable
    invariant(
      write?.snapshot === this.#snapshots[0] && write !== undefined,
      'snapshots are restored in the order of their writes',
    )
    write.snapshot = null
    this.#snapshots.shift()
    this.#backlog = { entries: 0, bytes: 0 }
  }
}
