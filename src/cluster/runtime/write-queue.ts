/**
 * The storage writes in flight, and the order in which they are acknowledged to the core (thesis §10.2.1).
 *
 * A write passes through these stages:
 *
 * 1. It is **in flight** from the call of `write` until the storage has made it durable. The storage
 *    completes writes in order.
 * 2. It is **durable**, and `write` resolves with its responses to peers. If it holds a snapshot from the
 *    leader, it and all later writes stay in this stage until the node has restored that snapshot.
 * 3. It is **acknowledged** when the driver takes its responses to the local core with `takeResponses`.
 */

import { invariant } from '../../base/errors.ts'
import { payloadsSize } from '../../core/entry-size.ts'
import type { Message, MsgStorageAppend, PeerMessage } from '../../core/messages.ts'
import type { NodeId, Snapshot } from '../../core/types.ts'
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
  /** The writes in stage 2, oldest first. */
  readonly #durable: DurableWrite[] = []
  readonly #snapshots: Snapshot[] = []
  #behindSnapshot = { entries: 0, bytes: 0 }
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
   * tells `peers/health/incarnations.ts` which of two copies of a storage has the newer data.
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
  get behindSnapshot(): { readonly entries: number; readonly bytes: number } {
    return this.#behindSnapshot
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
    const { snapshot, entries, responses } = write
    const bytes = payloadsSize(entries)

    if (snapshot !== null) this.#snapshots.push(snapshot)
    if (this.#snapshots.length > 0) {
      this.#behindSnapshot.entries += entries.length
      this.#behindSnapshot.bytes += bytes
    }

    this.#startTimes.push(clock.now())
    const memory = bytes + entries.length * entryOverheadBytes + writeOverheadBytes
    this.#unwrittenBytes += memory
    try {
      await storage.write(write)
    } finally {
      this.#unwrittenBytes -= memory
    }

    const startTime = this.#startTimes.shift() as number
    if (write.mustSync) this.latency.record(clock.now() - startTime)
    if (write.mustSync && hasData(write, id)) this.#dataWrites++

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

  /** Records that {@link WriteQueue.snapshotToRestore} is restored, which releases its write. */
  restored(): void {
    const [write] = this.#durable
    invariant(
      write?.snapshot === this.#snapshots[0] && write !== undefined,
      'snapshots are restored in the order of their writes',
    )
    write.snapshot = null
    this.#snapshots.shift()
    this.#behindSnapshot = { entries: 0, bytes: 0 }
  }
}

/**
 * Returns whether a write holds more than the node's vote for itself. A process that no peer accepts keeps
 * campaigning. If those writes counted as data, a clone would seem to get newer data with each attempt, and
 * would finally outrank an idle original.
 */
function hasData({ snapshot, entries, hardState }: MsgStorageAppend, self: NodeId): boolean {
  return snapshot !== null || entries.length > 0 || (hardState !== null && hardState.vote !== self)
}
