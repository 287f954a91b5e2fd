/**
 * The traffic from this host to another, for all groups (docs/reference/transport.md#hosts).
 *
 * Messages travel in batches, each of which is one request of the transport. The responses provide flow control and failure
 * detection. Heartbeats, votes and acknowledgments are sent at once. Entries and requests wait in a queue per replica, and
 * the queues take turns within a window, so that a busy group cannot delay the others by more than that window.
 */

import { type ByteReader, ByteWriter } from '../codec/bytes.ts'
import type { NodeId } from '../core/types.ts'
import { Budget } from './budget.ts'

/** The traffic to one other host. Counters start at 0 when this host starts. */
export interface HostPeerMetrics {
  readonly name: string
  /** Whether the host responded to the latest keepalive or batch within an election timeout. */
  readonly isReachable: boolean
  /** Counter: the messages and requests of groups. It does not grow while all groups are quiesced. */
  readonly sentMessages: number
  /** Counter: the batches that carried them, including keepalives. */
  readonly sentBatches: number
  /** Counter: the size of those batches and requests. */
  readonly sentBytes: number
  /** The bytes that wait for room in the window. */
  readonly queuedBytes: number
}

/** A message with entries, or a request. */
export interface BulkItem {
  readonly from: NodeId
  readonly bytes: Uint8Array
  /** Sends a request by itself. Absent for a message. Must not reject. */
  readonly send?: () => Promise<void>
  /** Reports that the item was dropped, or that its batch failed. */
  readonly fail: () => void
}

export interface LinkOptions {
  /** Sends the body of a batch, and resolves with the peer's epoch. */
  readonly send: (body: Uint8Array, signal: AbortSignal, isUrgent: boolean) => Promise<number>
  /** Reports that urgent messages may have been lost in either direction, or that the peer has restarted or returned. */
  readonly onInterrupted: () => void
  readonly initialEpoch: number
  /** The election timeout, in heartbeat intervals. */
  readonly timeoutTicks: number
  /** A batch is sent once it has this size. */
  readonly batchBytes: number
  readonly windowBytes: number
  readonly maxQueuedBytes: number
}

interface Batch {
  readonly controller: AbortController
  readonly isUrgent: boolean
  readonly deadline: number
}

/** The first byte of an item in a batch. */
export const itemType = { message: 0, quiesce: 1, stopped: 2 } as const

/** Each request counts as at least this much, which bounds the number in flight. */
const minRequestBytes = 2048
const keepalivesPerTimeout = 5
/** A full window may take much longer than a heartbeat on a slow network. */
const bulkTimeouts = 10

export class Link {
  readonly #options: LinkOptions
  #isUp = true
  /** Changes whenever urgent messages may have been lost, so that the peer resumes the replicas that relied on them. */
  #epoch: number
  #peerEpoch: number | null = null
  #sequence = 0
  #peerSequence = 0
  /** Timeouts count ticks rather than time, so that a pause of this process is not mistaken for a failure of the peer. */
  #ticks = 0
  #keepaliveAt = 0
  readonly #inFlight = new Set<Batch>()
  #urgent: ByteWriter | null = null
  readonly #queues = new Map<NodeId, { readonly items: BulkItem[]; bytes: number }>()
  readonly #budget: Budget
  #windowUsed = 0
  #isFlushScheduled = false
  readonly #sent = { sentMessages: 0, sentBatches: 0, sentBytes: 0 }

  constructor(options: LinkOptions) {
    this.#options = options
    this.#epoch = options.initialEpoch
    this.#budget = new Budget(options.maxQueuedBytes)
  }

  get isUp(): boolean {
    return this.#isUp
  }

  /** Whether the peer has been heard from since this host started. */
  get hasResponded(): boolean {
    return this.#peerEpoch !== null
  }

  metrics(name: string): HostPeerMetrics {
    return { name, isReachable: this.#isUp, ...this.#sent, queuedBytes: this.#budget.total }
  }

  /** Sends an item with the others of this turn of the event loop. Drops it while the peer is down. */
  sendUrgent(type: number, bytes: Uint8Array): void {
    if (!this.#isUp) return
    this.#urgent ??= this.#newBatch(512)
    this.#urgent.byte(type).bytes(bytes)
    this.#sent.sentMessages++
    if (this.#urgent.length >= this.#options.batchBytes) this.#flushUrgent()
    else this.#scheduleFlush()
  }

  /** Queues an item. It fails if the peer is down, or the replica has used up its share of the queue. */
  sendBulk(item: BulkItem): void {
    const queue = this.#queues.get(item.from) ?? { items: [], bytes: 0 }
    if (!this.#isUp || !this.#budget.reserve(queue.bytes, item.bytes.length)) return this.#failLater([item])
    queue.items.push(item)
    queue.bytes += item.bytes.length
    this.#queues.set(item.from, queue)
    this.#scheduleFlush()
  }

  /**
   * Reads the header of a batch from the peer.
   * @returns the epoch to respond with, and whether the batch may quiesce replicas. A delayed batch may not. The link may
   * have failed since it was sent, and the interruption has then been reported already. A replica that quiesced now would
   * not be resumed, and would never notice that its leader is gone
   */
  receive(reader: ByteReader): { readonly epoch: number; readonly isCurrent: boolean } {
    this.#setPeerEpoch(reader.uvarint())
    const sequence = reader.uvarint()
    const isCurrent = this.#isUp && sequence > this.#peerSequence
    if (isCurrent) this.#peerSequence = sequence
    if (!this.#isUp) this.#keepaliveAt = 0
    return { epoch: this.#epoch, isCurrent }
  }

  /** Advances time by one heartbeat interval. */
  tick(): void {
    this.#ticks++
    for (const batch of this.#inFlight) if (this.#ticks >= batch.deadline) this.#failed(batch)
    if (this.#ticks < this.#keepaliveAt) return
    this.#urgent ??= this.#newBatch(32)
    this.#flushUrgent()
  }

  /** Fails the queued items and cancels the batches in flight. */
  close(): void {
    this.#isUp = false
    this.#urgent = null
    for (const batch of this.#inFlight) batch.controller.abort()
    this.#inFlight.clear()
    const dropped: BulkItem[] = []
    while (this.#queues.size > 0) dropped.push(this.#dequeue())
    this.#failLater(dropped)
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return
    this.#isFlushScheduled = true
    // All replicas run in one callback of the scheduler, or in response to one group commit.
    void Promise.resolve().then(this.#flush)
  }

  readonly #flush = (): void => {
    this.#isFlushScheduled = false
    this.#flushUrgent()
    while (this.#queues.size > 0 && this.#windowUsed < this.#options.windowBytes) this.#flushBulk()
  }

  #flushUrgent(): void {
    const batch = this.#urgent
    if (batch === null) return
    this.#urgent = null
    this.#keepaliveAt = this.#ticks + this.#options.timeoutTicks / keepalivesPerTimeout
    void this.#transmit(batch, true)
  }

  /** Sends one batch, and the requests whose turn comes while it is filled. */
  #flushBulk(): void {
    const messages: BulkItem[] = []
    let size = 0
    while (
      this.#queues.size > 0 &&
      size < this.#options.batchBytes &&
      this.#windowUsed + size < this.#options.windowBytes
    ) {
      const item = this.#dequeue()
      this.#sent.sentMessages++
      if (item.send === undefined) {
        messages.push(item)
        size += item.bytes.length + 6
      } else {
        this.#sent.sentBytes += item.bytes.length
        void this.#occupyWindow(Math.max(item.bytes.length, minRequestBytes), item.send())
      }
    }
    if (messages.length === 0) return
    const batch = this.#newBatch(size + 32, 0)
    for (const { bytes } of messages) batch.byte(itemType.message).bytes(bytes)
    const sent = this.#transmit(batch, false).then((isDelivered) => failAll(isDelivered ? [] : messages))
    void this.#occupyWindow(size, sent)
  }

  /** Removes the first item of the replica whose turn it is. */
  #dequeue(): BulkItem {
    const [from, queue] = this.#queues.entries().next().value as [
      NodeId,
      { items: BulkItem[]; bytes: number },
    ]
    const item = queue.items.shift() as BulkItem
    this.#budget.release(queue.bytes, item.bytes.length)
    queue.bytes -= item.bytes.length
    this.#queues.delete(from)
    if (queue.items.length > 0) this.#queues.set(from, queue)
    return item
  }

  async #occupyWindow(size: number, sent: Promise<void>): Promise<void> {
    this.#windowUsed += size
    await sent
    this.#windowUsed -= size
    if (this.#queues.size > 0) this.#scheduleFlush()
  }

  /** @param sequence - orders the urgent batches; 0 for the others */
  #newBatch(capacity: number, sequence = ++this.#sequence): ByteWriter {
    return new ByteWriter(capacity).uvarint(this.#epoch).uvarint(sequence)
  }

  /** Sends a batch, and returns whether the peer has received it. */
  async #transmit(body: ByteWriter, isUrgent: boolean): Promise<boolean> {
    const { send, timeoutTicks } = this.#options
    const deadline = this.#ticks + timeoutTicks * (isUrgent ? 1 : bulkTimeouts)
    const batch = { controller: new AbortController(), isUrgent, deadline }
    this.#inFlight.add(batch)
    this.#sent.sentBatches++
    this.#sent.sentBytes += body.length
    let peerEpoch: number
    try {
      peerEpoch = await send(body.view(), batch.controller.signal, isUrgent)
    } catch {
      this.#failed(batch)
      return false
    }
    if (!this.#inFlight.delete(batch)) return true
    if (!this.#isUp) this.#setUp(true)
    this.#setPeerEpoch(peerEpoch)
    return true
  }

  #failed(batch: Batch): void {
    if (!this.#inFlight.delete(batch)) return
    batch.controller.abort()
    // Raft resends lost entries, and their loss does not affect quiesced replicas.
    if (!batch.isUrgent || !this.#isUp) return
    this.close()
    this.#setUp(false)
  }

  #setUp(isUp: boolean): void {
    this.#isUp = isUp
    this.#epoch++
    this.#keepaliveAt = 0
    this.#options.onInterrupted()
  }

  #setPeerEpoch(epoch: number): void {
    const previous = this.#peerEpoch
    if (epoch === previous) return
    this.#peerEpoch = epoch
    this.#peerSequence = 0
    if (previous !== null) this.#options.onInterrupted()
  }

  /** A transport must not call its handler from within `send`. */
  #failLater(items: readonly BulkItem[]): void {
    void Promise.resolve(items).then(failAll)
  }
}

function failAll(items: readonly BulkItem[]): void {
  for (const item of items) item.fail()
}
