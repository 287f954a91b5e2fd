/**
 * Writes the parts of the leader's snapshot (`snapshot-sender.ts`) to the snapshot store, one transfer at a
 * time. Each part arrives in a request of its own, possibly out of order.
 *
 * The requests push their data, but the store pulls its data from a generator, `#chunks`. The two meet in a
 * pair of promises:
 *
 * 1. `receive` waits until the preceding parts are written, and resolves `transfer.next` with its part.
 * 2. `#chunks` wakes up, and yields the part to the store.
 * 3. When the store asks for more, `#chunks` resolves `part.written`. After the last part it returns instead,
 *    and the store's `save` resolves.
 * 4. `receive` resumes the request that has the following part, and returns, which answers its own request.
 */

import { RefusedError } from '../../common/api/errors.ts'
import { type Deferred, deferred } from '../../common/time/async.ts'
import type { LogIndex, NodeId, Term } from '../../core/types.ts'
import type { SnapshotRef, SnapshotStore } from '../../storage/snapshot-store.ts'
import type { SnapshotRequest } from '../peers/rpc/rpc.ts'
import type { Config } from '../runtime/config.ts'

type Options = Config<'clock' | 'electionTimeoutMs'>

/** Part of the protocol: a receiver refuses to hold more parts than this. */
export const maxPartsInFlight = 128

/** How long the sender waits for a response, and how long the receiver waits for the next request. */
export function partTimeoutMs(electionTimeoutMs: number): number {
  return Math.max(5000, 10 * electionTimeoutMs)
}

/** A part that a request hands to the store. */
interface Part {
  readonly payloads: readonly Uint8Array[]
  readonly isLast: boolean
  /** Resolved once the store has consumed the part and asks for more. Never resolved for the last part. */
  readonly written: Deferred<null>
}

interface IncomingTransfer {
  readonly peer: NodeId
  readonly id: number
  readonly term: Term
  readonly index: LogIndex
  /** The offset of the part that is being written, or of the next part if no write is in progress. */
  offset: number
  /** Whether a part has been handed to the store, and is not written yet. */
  isWriting: boolean
  /** The time from which the transfer may count as abandoned. */
  expiresAt: number
  /** `#chunks` waits for this. It resolves with the next part, or with `null` to abort. */
  next: Deferred<Part | null>
  /** Resumes the requests that have arrived before their turn, by offset. */
  readonly waiting: Map<number, () => void>
}

export class SnapshotReceiver {
  readonly #options: Options
  readonly #store: SnapshotStore
  #transfer: IncomingTransfer | null = null
  /** The result of the store's `save` for the latest transfer. */
  #saved: Promise<SnapshotRef | null> = Promise.resolve(null)

  constructor(options: Options, store: SnapshotStore) {
    this.#options = options
    this.#store = store
  }

  get isActive(): boolean {
    return this.#transfer !== null
  }

  /**
   * Writes one part, once the preceding parts have been written. Resolves with the reference to the stored
   * data after the last part, and with `null` after any other part.
   * @throws RefusedError if the request does not continue the current transfer
   */
  async receive(
    peer: NodeId,
    { transfer: id, term, index, offset, last }: SnapshotRequest,
    payloads: readonly Uint8Array[],
  ): Promise<SnapshotRef | null> {
    // A first part replaces the current transfer, unless it comes from an earlier leader.
    if (offset === 0 && term >= (this.#transfer?.term ?? 0)) this.#begin(peer, id, term, index)
    const transfer = this.#transfer
    if (transfer?.peer !== peer || transfer.id !== id) throw supersededError()

    // A part that has overtaken another waits for its turn, unless it is a duplicate or too many are waiting.
    const { waiting } = transfer
    if (offset > transfer.offset && !waiting.has(offset) && waiting.size < maxPartsInFlight) {
      await new Promise<void>((resume) => waiting.set(offset, resume))
      waiting.delete(offset)
    }
    const isItsTurn = transfer.offset === offset && !transfer.isWriting
    if (this.#transfer !== transfer || !isItsTurn) throw supersededError()

    const written = deferred<null>()
    transfer.isWriting = true
    transfer.next.resolve({ payloads, isLast: last !== null, written })
    try {
      // `#saved` settles instead of `written` after the last part, and if the store fails.
      const ref = await Promise.race([written.promise, this.#saved])
      transfer.isWriting = false
      transfer.offset = payloads.reduce((sum, { length }) => sum + length, offset)
      transfer.expiresAt = this.#options.clock.now() + partTimeoutMs(this.#options.electionTimeoutMs)
      waiting.get(transfer.offset)?.()
      if (last !== null && this.#transfer === transfer) this.#end()
      return ref
    } catch (error) {
      if (this.#transfer === transfer) this.#end()
      throw error
    }
  }

  /**
   * Aborts a transfer that its sender has abandoned. A long time since the last part does not prove that
   * the transfer is abandoned, because the next part may be crossing a slow link. A leader that is still in
   * contact continues or restarts the transfer, unless this node has reached the snapshot's index in
   * another way.
   */
  expire(activeLeader: NodeId | null, commit: LogIndex): void {
    const transfer = this.#transfer
    if (transfer === null || transfer.isWriting || this.#options.clock.now() < transfer.expiresAt) return
    if (transfer.peer !== activeLeader || commit >= transfer.index) this.#end()
  }

  /** Aborts the current transfer. Resolves when its data has been discarded. */
  async stop(): Promise<void> {
    this.#end()
    await this.#saved.catch(() => {})
  }

  #begin(peer: NodeId, id: number, term: Term, index: LogIndex): void {
    const discarded = this.stop()
    const transfer: IncomingTransfer = {
      peer,
      id,
      term,
      index,
      offset: 0,
      isWriting: false,
      expiresAt: Infinity,
      next: deferred(),
      waiting: new Map(),
    }
    this.#transfer = transfer
    // The store deletes the data of the previous transfer before it saves any more.
    this.#saved = discarded.then(() => this.#store.save(this.#chunks(transfer)))
  }

  /** Ends the current transfer. If it is incomplete, its `save` and its waiting requests fail. */
  #end(): void {
    this.#transfer?.next.resolve(null)
    this.#transfer?.waiting.forEach((resume) => resume())
    this.#transfer = null
  }

  async *#chunks(transfer: IncomingTransfer): AsyncGenerator<Uint8Array> {
    for (;;) {
      const part = await transfer.next.promise
      if (part === null || this.#transfer !== transfer) throw supersededError()
      transfer.next = deferred()
      yield* part.payloads
      if (part.isLast) return
      part.written.resolve(null)
    }
  }
}

function supersededError(): RefusedError {
  return new RefusedError('snapshot-rejected', 'The snapshot transfer was superseded or has timed out')
}
