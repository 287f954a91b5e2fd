/**
 * Streams snapshot data from the leader to a follower, over any transport (figure 13). The sender divides the
 * data into parts, and sends each part in one request. Several parts are in flight at once, and may arrive
 * out of order. The receiver writes them to its snapshot store in order, and answers each request once its
 * part is written. A transfer that fails starts again from its first byte.
 */

import { type Deferred, deferred } from '../../common/async.ts'
import { randomId } from '../../common/clock.ts'
import { RefusedError } from '../../common/errors.ts'
import { Pipeline } from '../../common/pipeline.ts'
import type { MsgSnap } from '../../core/messages.ts'
import type { LogIndex, NodeId, Term } from '../../core/types.ts'
import type { SnapshotRef, SnapshotStore } from '../../storage/snapshot-store.ts'
import type { RpcClient } from '../peers/rpc/rpc-client.ts'
import type { SnapshotRequest } from '../peers/rpc/rpc.ts'
import type { Config } from '../runtime/config.ts'

export type TransferOptions = Config<
  | 'clock'
  | 'random'
  | 'tickMs'
  | 'electionTimeoutMs'
  | 'snapshots'
  | 'limits'
  | 'raft'
  | 'maxMessageBytes'
  | 'transport'
>

/** The outcome of {@link SnapshotSender.send}. */
export type SendResult =
  | { readonly type: 'sent' | 'cancelled' }
  /** `unreadable` means that this node could not read the snapshot from its own store. */
  | { readonly type: 'unreadable' | 'failed'; readonly error: unknown }

/** How long the sender waits for a response, and how long the receiver waits for the next request. */
function timeoutOf({ electionTimeoutMs }: TransferOptions): number {
  return Math.max(5000, 10 * electionTimeoutMs)
}

/** Part of the protocol: a receiver refuses to hold more parts than this. */
const maxPartsInFlight = 128
/**
 * The slowest link that a transfer supports, 512 kbit/s. A part's timeout includes the time that the part
 * takes at this rate, because the transport may be unable to report its progress.
 */
const minBytesPerMs = 64

/**
 * Returns how many parts may be in flight.
 *
 * A snapshot gets at least as many bytes in flight as the log. With fewer, a distant follower would receive
 * the snapshot more slowly than the log grows, and never catch up.
 *
 * The transport's queue takes precedence. A part that does not fit is refused, and the transfer restarts at
 * its first byte. That would happen in every attempt if the follower's disk stalls now and then.
 */
function windowOf({ raft, transport }: TransferOptions, partBytes: number): number {
  const partsForRate = 1 + Math.ceil((raft.maxInflightBytes ?? 0) / partBytes)

  // A socket counts a write until its last byte has left, which can double the bytes in the queue. The room
  // for one part is left to headers and other messages.
  const partsThatFit = Math.floor((transport.maxQueueBytes ?? Infinity) / 2 / partBytes) - 1

  return Math.max(1, Math.min(partsForRate, partsThatFit, maxPartsInFlight))
}

export class SnapshotSender {
  readonly #options: TransferOptions
  readonly #store: SnapshotStore
  readonly #rpc: RpcClient

  constructor(options: TransferOptions, store: SnapshotStore, rpc: RpcClient) {
    this.#options = options
    this.#store = store
    this.#rpc = rpc
  }

  /**
   * Sends a snapshot in parts, several of which are in flight at once.
   * @param pause - waits for the given milliseconds, and returns false if the transfer should be cancelled
   */
  async send(message: MsgSnap, pause: (ms: number) => Promise<boolean>): Promise<SendResult> {
    const { clock, random, limits, snapshots, maxMessageBytes, electionTimeoutMs } = this.#options
    const { to, term, session, snapshot } = message
    // A part takes at most a tenth of a second at `maxRate`, so that the rate is even.
    const partBytes = Math.ceil(
      Math.min(limits.maxSnapshotChunkBytes, maxMessageBytes / 2, snapshots.maxRate / 10),
    )
    // The first part is sent alone, so the transfer has begun by the time any other part arrives.
    const pipeline = new Pipeline(clock, windowOf(this.#options, partBytes), electionTimeoutMs)

    const transfer = randomId(random)
    let offset = 0
    let nextSendAt = clock.now()

    try {
      for await (const { payloads, size, isLast } of toParts(this.#store.read(snapshot.data), partBytes)) {
        const isActive = await pause(nextSendAt - clock.now())
        if (!isActive) return { type: 'cancelled' }
        // Unused bandwidth does not accumulate beyond a tick, so there is no burst after a stall.
        nextSendAt =
          Math.max(nextSendAt, clock.now() - this.#options.tickMs) + (1000 * size) / snapshots.maxRate
        const { index, confState } = snapshot
        const last = isLast ? { session, term: snapshot.term, confState } : null
        const request = { type: 'snapshot', transfer, term, index, offset, last } as const
        const timeoutMs = timeoutOf(this.#options) + size / minBytesPerMs
        try {
          await pipeline.add(this.#rpc.request(to, request, timeoutMs, payloads))
          if (isLast) await pipeline.drain()
        } catch (error) {
          return { type: 'failed', error }
        }
        offset += size
      }
    } catch (error) {
      return { type: 'unreadable', error }
    }
    return { type: 'sent' }
  }
}

/**
 * Groups chunks into parts of `partBytes` bytes. The last part follows the end of `chunks`, where the
 * checksum is verified.
 */
async function* toParts(
  chunks: AsyncIterable<Uint8Array>,
  partBytes: number,
): AsyncGenerator<{ payloads: Uint8Array[]; size: number; isLast: boolean }> {
  let part = { payloads: [] as Uint8Array[], size: 0, isLast: false }
  for await (const chunk of chunks) {
    for (let offset = 0; offset < chunk.length;) {
      if (part.size === partBytes) {
        yield part
        part = { payloads: [], size: 0, isLast: false }
      }
      const payload = chunk.subarray(offset, offset + partBytes - part.size)
      part.payloads.push(payload)
      part.size += payload.length
      offset += payload.length
    }
  }
  yield { ...part, isLast: true }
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
  /** The store waits for this. It resolves with the next part, or with `null` to abort. */
  next: Deferred<Part | null>
  /** Resumes the requests that have arrived before their turn, by offset. */
  readonly waiting: Map<number, () => void>
}

/**
 * Receives one snapshot at a time and streams it into the store. The store pulls its data from a generator
 * (`#chunks`), to which each request hands its part.
 */
export class SnapshotReceiver {
  readonly #options: TransferOptions
  readonly #store: SnapshotStore
  #transfer: IncomingTransfer | null = null
  /** The result of the store's `save` for the latest transfer. */
  #saved: Promise<SnapshotRef | null> = Promise.resolve(null)

  constructor(options: TransferOptions, store: SnapshotStore) {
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

    // A part that has overtaken another waits for its turn. A duplicate or surplus part is refused.
    const { waiting } = transfer
    if (offset > transfer.offset && !waiting.has(offset) && waiting.size < maxPartsInFlight) {
      await new Promise<void>((resume) => waiting.set(offset, resume))
      waiting.delete(offset)
    }
    if (this.#transfer !== transfer || transfer.isWriting || transfer.offset !== offset)
      throw supersededError()

    const written = deferred<null>()
    transfer.isWriting = true
    transfer.next.resolve({ payloads, isLast: last !== null, written })
    try {
      // `#saved` settles instead of `written` after the last part, and if the store fails.
      const ref = await Promise.race([written.promise, this.#saved])
      transfer.isWriting = false
      transfer.offset = payloads.reduce((sum, { length }) => sum + length, offset)
      transfer.expiresAt = this.#options.clock.now() + timeoutOf(this.#options)
      waiting.get(transfer.offset)?.()
      return ref
    } finally {
      // `isWriting` is still set only if the write has failed.
      if (this.#transfer === transfer && (transfer.isWriting || last !== null)) this.#end()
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
