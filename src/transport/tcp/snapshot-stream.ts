/** Snapshot transfer. Each snapshot has its own connection, so it does not delay heartbeats or entries. */

import { Readable } from 'node:stream'
import { describeCause } from '../../core/errors.ts'
import type { MsgSnap } from '../../core/messages.ts'
import type { NodeId, Snapshot, Term } from '../../core/types.ts'
import { Backoff, dial, type DialResult } from './dial.ts'
import { Connection } from './connection.ts'
import { FrameType, maxChunkBytes, outcomeLimits } from './framing.ts'
import { validateSender } from './handshake.ts'
import type { TransportContext } from './context.ts'
import type { PeerStats } from './status.ts'
import { connectionError, TransportError } from './errors.ts'

/** Per peer. Snapshots further back in the queue would be stale before they were sent. */
const maxQueuedSnapshots = 4
const readAheadBytes = 512 * 1024
/** Chunks that the receiver buffers for the store before it pauses the socket. */
const maxBufferedChunks = 4
/** How much timer lateness the rate limiter makes up for. */
const timerSlackMs = 10
const noBytes = new Uint8Array()

type ChunkIterator = Iterator<Uint8Array> | AsyncIterator<Uint8Array>

export interface SnapshotProgress {
  readonly sentBytes: number
  readonly totalBytes: number
}

/** Sends snapshots to one peer, one at a time, and reports their outcomes. */
export class SnapshotSender {
  readonly #context: TransportContext
  readonly #peer: NodeId
  readonly #onResult: (error: TransportError | null) => void
  #queue: MsgSnap[] = []
  /** Delays failure reports: the leader retries right away, but a cause such as a full disk persists. */
  readonly #backoff: Backoff
  #isBusy = false
  /** The term of the newest MsgSnap. */
  #term: Term = 0
  #cancel: (error: TransportError) => void = () => {}
  #progress: SnapshotProgress | null = null

  constructor(context: TransportContext, peer: NodeId, onResult: (error: TransportError | null) => void) {
    this.#context = context
    this.#peer = peer
    this.#onResult = onResult
    const { min, max } = context.options.backoff
    this.#backoff = new Backoff({ min, max: 30 * max })
  }

  get progress(): SnapshotProgress | null {
    return this.#progress
  }

  /** Queues a snapshot, or reports a failure if the queue is full. */
  send(message: MsgSnap): void {
    if (message.term > this.#term) {
      // Snapshots from earlier terms are obsolete. Drop them unreported, or the leader would mistake their
      // outcome for this one's.
      this.#term = message.term
      this.#queue = []
      this.#cancel(connectionError('The snapshot was superseded by a newer one', 'No action is needed'))
    }
    if (this.#queue.length >= maxQueuedSnapshots) return this.#context.snapshotSent(this.#peer, 'failure')
    this.#queue.push(message)
    if (!this.#isBusy) void this.#drainQueue()
  }

  /** Fails the transfer in progress and all queued snapshots. */
  stop(error: TransportError): void {
    const queued = this.#queue
    this.#queue = []
    for (const _ of queued) this.#context.snapshotSent(this.#peer, 'failure')
    this.#cancel(error)
  }

  async #drainQueue(): Promise<void> {
    this.#isBusy = true
    for (let message = this.#queue.shift(); message !== undefined; message = this.#queue.shift()) {
      const error = await this.#transfer(message)
      this.#progress = null
      this.#cancel = () => {}
      this.#onResult(error)
      if (error === null) this.#backoff.reset()
      else if (error.code !== 'ERR_TRANSPORT_CONNECTION') await this.#reportAndBackOff(error)
      if (message.term < this.#term) continue
      this.#context.snapshotSent(this.#peer, error === null ? 'finish' : 'failure')
      // The queued snapshots would fail in the same way.
      if (error !== null) this.stop(error)
    }
    this.#isBusy = false
  }

  async #reportAndBackOff(error: TransportError): Promise<void> {
    this.#context.report(error, this.#peer)
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, this.#backoff.nextDelay()).unref()
      this.#cancel = () => {
        clearTimeout(timer)
        resolve()
      }
    })
    this.#cancel = () => {}
  }

  /** Sends one snapshot. Returns the error, or `null` on success. */
  async #transfer(message: MsgSnap): Promise<TransportError | null> {
    let stream: SnapshotStream | null = null
    let chunks: ChunkIterator | null = null
    let readBuffer: Uint8Array | null = null
    const nextBuffer = (): Uint8Array => {
      // Reuse the read buffer only if the socket no longer references it.
      if (readBuffer === null || stream?.isFlushed !== true) readBuffer = new Uint8Array(maxChunkBytes)
      return readBuffer
    }
    try {
      const payload = this.#encodeHeader(message)
      // Start reading before dialing: an open reader keeps the store from deleting the snapshot.
      chunks = this.#readChunks(message, nextBuffer)
      const first = Promise.resolve(chunks.next())
      first.catch(() => {})
      const dialResult = await this.#dial()
      stream = new SnapshotStream(this.#context, this.#peer, dialResult)
      const opened = stream
      this.#cancel = (error) => opened.fail(error)
      stream.send(FrameType.snapshot, payload)
      await this.#sendChunks(await first, chunks, stream)
      stream.send(FrameType.end, noBytes)
      await stream.waitForOutcome()
      return null
    } catch (error) {
      return error instanceof TransportError ? error : sendError(this.#peer, error)
    } finally {
      stream?.close()
      void Promise.resolve(chunks?.return?.()).catch(() => {})
    }
  }

  /** Encodes the `snapshot` frame. Inline data is stripped from the message; a store reference is kept. */
  #encodeHeader(message: MsgSnap): Uint8Array {
    const { codec, snapshotStore, maxSnapshotBytes } = this.#context.options
    const { data } = message.snapshot
    // A bootstrap snapshot has no data, so it does not refer to the store.
    const isStored = snapshotStore !== null && data.length > 0
    const size = isStored ? snapshotStore.size(data) : data.length
    if (!isStored && size > maxSnapshotBytes)
      throw new TransportError(
        'ERR_TRANSPORT_MESSAGE',
        `Cannot send an inline snapshot of ${size} bytes; the limit is ${maxSnapshotBytes}`,
        'Pass a `snapshotStore`, or raise `maxSnapshotBytes` on all nodes',
      )
    const header = isStored ? message : { ...message, snapshot: { ...message.snapshot, data: noBytes } }
    const encoded = codec.encode(header)
    const payload = Buffer.alloc(9 + encoded.length)
    payload[0] = isStored ? 1 : 0
    payload.writeBigUInt64LE(BigInt(size), 1)
    payload.set(encoded, 9)
    this.#progress = { sentBytes: 0, totalBytes: size }
    return payload
  }

  #dial(): Promise<DialResult> {
    return new Promise((resolve, reject) => {
      const cancel = dial(this.#context, this.#peer, 'snapshot', (result) => {
        if (result instanceof TransportError) reject(result)
        else resolve(result)
      })
      this.#cancel = (error) => {
        cancel()
        reject(error)
      }
    })
  }

  #readChunks({ snapshot: { data } }: MsgSnap, nextBuffer: () => Uint8Array): ChunkIterator {
    const { snapshotStore } = this.#context.options
    return snapshotStore === null || data.length === 0
      ? [data][Symbol.iterator]()
      : snapshotStore.read(data, 0, nextBuffer)[Symbol.asyncIterator]()
  }

  async #sendChunks(
    first: IteratorResult<Uint8Array>,
    rest: ChunkIterator,
    stream: SnapshotStream,
  ): Promise<void> {
    const total = this.#progress?.totalBytes ?? 0
    const { maxSnapshotRate } = this.#context.options
    let sent = 0
    let nextSendAt = performance.now()
    for (let next = first; next.done !== true; next = await rest.next())
      for (let offset = 0; offset < next.value.length; offset += maxChunkBytes) {
        const chunk = next.value.subarray(offset, offset + maxChunkBytes)
        sent += chunk.length
        if (sent > total) throw new RangeError(`the store returned more than the expected ${total} bytes`)
        stream.send(FrameType.chunk, chunk)
        this.#progress = { sentBytes: sent, totalBytes: total }
        await stream.waitForDrain()
        // Unused bandwidth does not accumulate, so there is no burst after a stall.
        nextSendAt =
          Math.max(nextSendAt, performance.now() - timerSlackMs) + (1000 * chunk.length) / maxSnapshotRate
        await stream.sleepUntil(nextSendAt)
      }
    if (sent < total) throw new RangeError(`the store returned ${sent} bytes, expected ${total}`)
  }
}

/** The sending end of a snapshot connection, with a promise-based interface. */
class SnapshotStream {
  readonly #connection: Connection
  #error: TransportError | null = null
  #isAcknowledged = false
  #wake: () => void = () => {}

  constructor(context: TransportContext, peer: NodeId, { socket, head }: DialResult) {
    const { pingIntervalMs, frameTimeoutMs } = context.options
    const connectionOptions = {
      limits: outcomeLimits,
      keepalive: FrameType.ping,
      pingIntervalMs,
      frameTimeoutMs,
    }
    const callbacks = {
      onFrame: (_: number, payload: Buffer) => this.#handleOutcome(payload),
      onDrain: () => this.#wake(),
      onProtocolError: (error: TransportError) => context.report(error, peer),
      onClose: (error: TransportError) => this.fail(error),
    }
    this.#connection = new Connection(socket, connectionOptions, callbacks, undefined, head)
  }

  send(type: FrameType, payload: Uint8Array): void {
    this.#connection.send(type, payload)
  }

  get isFlushed(): boolean {
    return this.#connection.queuedBytes === 0
  }

  async waitForDrain(): Promise<void> {
    while (this.#error === null && this.#connection.queuedBytes > readAheadBytes) await this.#nextEvent()
    if (this.#error !== null) throw this.#error
  }

  /** Waits until `performance.now()` reaches `time` or the connection fails. */
  async sleepUntil(time: number): Promise<void> {
    for (let ms = time - performance.now(); ms >= 1; ms = time - performance.now()) {
      const timer = setTimeout(() => this.#wake(), ms)
      await this.#nextEvent()
      clearTimeout(timer)
      if (this.#error !== null) return
    }
  }

  /** Waits for the peer to acknowledge the snapshot. Throws if the transfer failed. */
  async waitForOutcome(): Promise<void> {
    while (this.#error === null && !this.#isAcknowledged) await this.#nextEvent()
    if (this.#error !== null) throw this.#error
  }

  fail(error: TransportError): void {
    this.#error ??= error
    this.close()
    this.#wake()
  }

  close(): void {
    this.#connection.close()
  }

  #handleOutcome(payload: Buffer): void {
    this.#isAcknowledged = payload[0] === 0
    if (!this.#isAcknowledged)
      this.#error = new TransportError(
        'ERR_TRANSPORT_MESSAGE',
        `The peer failed to receive the snapshot: ${payload.toString('utf8', 1)}`,
        'Check the disk and the `snapshotStore` option of the peer',
      )
    this.#wake()
  }

  #nextEvent(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }
}

function sendError(peer: NodeId, cause: unknown): TransportError {
  return new TransportError(
    'ERR_TRANSPORT_MESSAGE',
    `Cannot send a snapshot to node ${peer}: ${describeCause(cause)}`,
    'Check the snapshot store and the codec',
    { cause },
  )
}

/** Receives one snapshot and streams it to the store. A slow store applies backpressure to the sender. */
export class SnapshotReceiver {
  readonly #context: TransportContext
  readonly #peer: NodeId
  readonly #stats: PeerStats
  readonly #connection: Connection
  readonly #chunks: Readable
  #message: MsgSnap | null = null
  #size = 0
  #received = 0
  #isInputEnded = false
  #hasFailed = false
  /** Resolves when the snapshot has been delivered or has failed. */
  done: Promise<void> = Promise.resolve()

  constructor(context: TransportContext, peer: NodeId, stats: PeerStats, connection: Connection) {
    this.#context = context
    this.#peer = peer
    this.#stats = stats
    this.#connection = connection
    // Object mode passes chunks through without concatenating them.
    this.#chunks = new Readable({
      objectMode: true,
      highWaterMark: maxBufferedChunks,
      read: () => connection.resume(),
    })
    // The transfer can fail before the store starts reading. The store gets the error from the iterator.
    this.#chunks.on('error', () => {})
  }

  onFrame(type: number, payload: Buffer): void {
    if (this.#isInputEnded) return
    if (type === FrameType.snapshot) this.#handleHeader(payload)
    else if (this.#message === null) this.#fail('data arrived before the header')
    else if (type === FrameType.chunk) this.#handleChunk(payload)
    else if (this.#received === this.#size) {
      this.#isInputEnded = true
      this.#chunks.push(null)
    } else this.#fail(`truncated after ${this.#received} of ${this.#size} bytes`)
  }

  /** Aborts the transfer, unless all data has already arrived. */
  onClose(error: TransportError): void {
    if (this.#isInputEnded) return
    this.#isInputEnded = true
    this.#hasFailed = true
    this.#chunks.destroy(error)
  }

  #handleHeader(payload: Buffer): void {
    if (this.#message !== null || payload.length < 9) return this.#fail('duplicate or truncated header')
    const { codec, snapshotStore, maxSnapshotBytes } = this.#context.options
    // The data is buffered in memory unless both nodes have a store.
    const useStore = payload[0] === 1 && snapshotStore !== null
    this.#size = Number(payload.readBigUInt64LE(1))
    try {
      const message = codec.decode(payload.subarray(9))
      if (message.type !== 'MsgSnap' || message.to !== this.#context.self)
        return this.#fail(`the header contains a ${message.type} for node ${message.to}`)
      const problem = validateSender(message, this.#peer)
      if (problem !== null) return this.#fail(problem)
      this.#message = message
    } catch (cause) {
      return this.#fail(`cannot decode the header: ${describeCause(cause)}`)
    }
    if (!useStore && this.#size > maxSnapshotBytes)
      return this.#fail(
        `it has ${this.#size} bytes; the limit is ${maxSnapshotBytes} unless both nodes have a snapshot store`,
      )
    this.done = this.#storeAndDeliver(this.#message, useStore)
  }

  #handleChunk(payload: Buffer): void {
    this.#received += payload.length
    if (this.#received > this.#size) return this.#fail(`received more than the declared ${this.#size} bytes`)
    // Discard the data if the store has stopped reading.
    if (this.#chunks.destroyed) return
    if (!this.#chunks.push(payload)) this.#connection.pause()
  }

  async #storeAndDeliver(message: MsgSnap, useStore: boolean): Promise<void> {
    const { snapshotStore } = this.#context.options
    let snapshot: Snapshot
    try {
      snapshot =
        useStore && snapshotStore !== null
          ? await snapshotStore.receive(message.snapshot, this.#chunks)
          : { ...message.snapshot, data: await concatChunks(this.#chunks) }
    } catch (cause) {
      return this.#fail(describeCause(cause))
    }
    const delivered = this.#context.receive({ ...message, snapshot }, this.#peer)
    this.#stats.recordReceived(this.#size)
    this.#sendOutcome(delivered ? null : 'the node has stopped or its handler threw')
  }

  #fail(reason: string): void {
    if (this.#hasFailed) return
    this.#isInputEnded = true
    this.#hasFailed = true
    this.#context.reportMessageError(
      `Cannot receive a snapshot from node ${this.#peer}: ${reason}`,
      'Check the disk, and that `snapshotStore` and the limits are set alike on all nodes',
      this.#peer,
    )
    this.#chunks.destroy(new Error(reason))
    this.#sendOutcome(reason)
  }

  /** Sends the failure reason, or success for `null`. The peer then closes the connection. */
  #sendOutcome(reason: string | null): void {
    // Drain any remaining data so that the sender is not blocked.
    this.#connection.resume()
    const text = Buffer.from(reason ?? '', 'utf8').subarray(0, 500)
    this.#connection.send(FrameType.outcome, Buffer.concat([Buffer.of(reason === null ? 0 : 1), text]))
  }
}

/** Concatenates the chunks. Does not preallocate, because the declared size is untrusted. */
async function concatChunks(source: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const chunks: Uint8Array[] = []
  for await (const chunk of source) chunks.push(chunk)
  const { buffer, byteOffset, length } = Buffer.concat(chunks)
  return new Uint8Array(buffer, byteOffset, length)
}
