/**
 * The traffic from this host to another, for all groups (docs/reference/transport.md#hosts).
 *
 * Messages travel in batches, and the peer acknowledges each, which provides flow control and failure detection. Heartbeats,
 * votes and the responses to entries are sent at once. Entries and requests wait in a queue per replica, and the queues take
 * turns within a window, so that a busy group cannot delay the others by more than that window.
 *
 * A batch is usually acknowledged within a later one. It is a request, whose response acknowledges it, if it is a keepalive,
 * if the window is filling up, or if the transport has no `notify`.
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
  /** The recipient, if the item is a MsgApp without entries. */
  readonly probed?: NodeId | undefined
  /** Sends a request by itself. Absent for a message. Must not reject. */
  readonly send?: () => Promise<void>
  /** Reports that the item was dropped, or that its batch failed. */
  readonly fail: () => void
}

/** A link is `down` from the loss of an urgent batch until a response, and `silent` after an election timeout without contact. */
export type LinkState = 'up' | 'down' | 'silent'

export interface LinkOptions {
  /** Sends the body of a batch, and resolves with the peer's epoch. */
  readonly request: (body: Uint8Array, signal: AbortSignal, isUrgent: boolean) => Promise<number>
  /** Sends the body of a batch without a response, if the transport can. */
  readonly notify: ((body: Uint8Array, isUrgent: boolean) => void) | null
  /** Reports that urgent messages may have been lost in either direction, or that the peer has restarted, returned or become silent. */
  readonly onInterrupted: () => void
  readonly initialEpoch: number
  /** The election timeout, in heartbeat intervals. */
  readonly timeoutTicks: number
  /** A batch is sent once it has this size. */
  readonly batchBytes: number
  readonly windowBytes: number
  readonly maxQueuedBytes: () => number
}

/** A batch that the peer has yet to acknowledge. */
interface Batch {
  /** `null` unless it is a request. */
  readonly controller: AbortController | null
  readonly isUrgent: boolean
  readonly messages: readonly BulkItem[]
  /** The part of the window that it occupies. */
  readonly cost: number
  readonly sentAt: number
  readonly deadline: number
}

interface Queue {
  items: BulkItem[]
  bytes: number
}

/** The first byte of an item in a batch. */
export const itemType = { message: 0, covered: 1, withdrawn: 2 } as const
const flag = { urgent: 1, needsAck: 2 } as const

/** Each item counts as at least this much of the window, which bounds the work that the peer gets in one turn. */
const minItemBytes = 2048
const keepalivesPerTimeout = 5
/**
 * Keepalives and the transport detect failures, so the deadline of entries is only a last resort. It allows for ten election
 * timeouts, and one more for each 8 KiB in flight. A fixed one would fail every large batch on a slow link.
 */
const bulkTimeouts = 10
const minBytesPerTimeout = 8 * 1024

export class Link {
  readonly #options: LinkOptions
  #state: LinkState = 'up'
  /** Changes whenever urgent messages may have been lost, so that the peer resumes the replicas that relied on them. */
  #epoch: number
  #peerEpoch: number | null = null
  #sequence: number
  #peerSequence = 0
  /** The sequence numbers that the next urgent batch acknowledges. */
  readonly #acks: number[] = []
  /** Timeouts count ticks rather than time, so that a pause of this process is not mistaken for a failure of the peer. */
  #ticks = 0
  #keepaliveAt = 0
  #respondedAt = 0
  #receivedAt = 0
  readonly #inFlight = new Map<number, Batch>()
  #urgent: ByteWriter | null = null
  readonly #queues = new Map<NodeId, Queue>()
  readonly #budget: Budget
  #requestBytes = 0
  #batchBytes = 0
  /** Limits `#batchBytes` to about what the peer receives in an election timeout, so that a backlog waits in the fair queues. */
  #batchWindow: number
  #isFlushScheduled = false
  readonly #sent = { sentMessages: 0, sentBatches: 0, sentBytes: 0 }

  constructor(options: LinkOptions) {
    this.#options = options
    this.#epoch = options.initialEpoch
    // A delayed acknowledgment for an earlier process must not match a batch of this one.
    this.#sequence = options.initialEpoch % 2 ** 27
    this.#batchWindow = options.windowBytes / 16
    this.#budget = new Budget(options.maxQueuedBytes)
  }

  get state(): LinkState {
    return this.#state
  }

  get isUp(): boolean {
    return this.#state === 'up'
  }

  /** Whether the peer has been heard from since this host started. */
  get hasResponded(): boolean {
    return this.#peerEpoch !== null
  }

  metrics(name: string): HostPeerMetrics {
    return { name, isReachable: this.isUp, ...this.#sent, queuedBytes: this.#budget.total }
  }

  /** Sends an item with the others of this turn of the event loop. Drops it while the peer is down. */
  sendUrgent(type: number, bytes: Uint8Array): void {
    if (!this.isUp) return
    this.#urgent ??= new ByteWriter(256)
    this.#urgent.byte(type).bytes(bytes)
    this.#sent.sentMessages++
    if (this.#urgent.length >= this.#options.batchBytes) this.#flushUrgent()
    else this.#scheduleFlush()
  }

  /** Queues an item. It fails if the peer is down, or the replica has used up its share of the queue. */
  sendBulk(item: BulkItem): void {
    const queue = this.#queues.get(item.from) ?? { items: [], bytes: 0 }
    // A leader sends an empty MsgApp for each heartbeat response of a follower that is behind. If these arrived faster than
    // the window admits them, the next entries would wait behind ever more of them, and the follower would stay behind. The
    // latest one serves the purpose of the previous one, so it takes its place.
    if (item.probed !== undefined && queue.items.at(-1)?.probed === item.probed)
      this.#release(queue, queue.items.pop() as BulkItem)
    if (!this.isUp || !this.#budget.reserve(queue.bytes, item.bytes.length)) {
      // After a failure the leader sends all unacknowledged entries again, so those in the queue would be sent twice.
      const dropped = item.send === undefined ? this.#dropMessages(item.from, queue) : []
      return this.#failLater([...dropped, item])
    }
    queue.items.push(item)
    queue.bytes += item.bytes.length
    this.#queues.set(item.from, queue)
    this.#scheduleFlush()
  }

  /**
   * Reads the header of a batch from the peer.
   * @returns the epoch to respond with, and whether the `covered` flags of the batch are valid. Those of a delayed batch are
   * not. The link may have failed since it was sent, or the sender may have withdrawn its promise. A follower that relied on
   * the flag now would never notice that its leader is gone
   */
  receive(reader: ByteReader): { readonly epoch: number; readonly isCurrent: boolean } {
    this.#setPeerEpoch(reader.uvarint())
    const sequence = reader.uvarint()
    const flags = reader.byte()
    for (let count = reader.uvarint(); count > 0; count--) this.#acknowledged(reader.uvarint())
    if ((flags & flag.needsAck) !== 0) this.#acks.push(sequence)
    const isUrgent = (flags & flag.urgent) !== 0
    if (isUrgent) this.#receivedAt = this.#ticks
    const isCurrent = this.isUp && isUrgent && sequence > this.#peerSequence
    if (isCurrent) this.#peerSequence = sequence
    if (!this.isUp) this.#keepaliveAt = 0
    return { epoch: this.#epoch, isCurrent }
  }

  /** Advances time by one heartbeat interval. */
  tick(): void {
    this.#ticks++
    for (const [sequence, { deadline }] of this.#inFlight) if (this.#ticks >= deadline) this.#failed(sequence)
    const isOverdue = this.#ticks - this.#respondedAt >= this.#options.timeoutTicks
    if (this.#state !== 'silent' && (!this.#hearsPeer() || (isOverdue && !this.isUp)))
      this.#setState('silent')
    while (this.#ticks >= this.#keepaliveAt || this.#acks.length > 0) this.#flushUrgent(true)
  }

  /** Reports that the transport has lost data. Entries without a response would otherwise hold the window until their deadline. */
  reportLoss(): void {
    for (const [sequence, { isUrgent, controller }] of this.#inFlight)
      if (!isUrgent && controller === null) this.#failed(sequence)
  }

  /** Fails the queued items and the batches in flight. */
  close(): void {
    if (this.isUp) this.#state = 'down'
    this.#urgent = null
    for (const sequence of this.#inFlight.keys()) this.#failed(sequence)
    const dropped: BulkItem[] = []
    while (this.#queues.size > 0) dropped.push(this.#dequeue())
    this.#failLater(dropped)
  }

  /** Behind a firewall that admits no connections, this host gets responses, but none of the messages of the peer's replicas. */
  #hearsPeer(): boolean {
    return this.#ticks - this.#receivedAt <= this.#options.timeoutTicks * (1 + 1 / keepalivesPerTimeout)
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return
    this.#isFlushScheduled = true
    // All replicas run in one callback of the scheduler, or in response to one group commit.
    void Promise.resolve().then(this.#flush)
  }

  readonly #flush = (): void => {
    this.#isFlushScheduled = false
    if (this.#urgent !== null) this.#flushUrgent()
    while (this.#canSendBulk(0)) this.#flushBulk()
  }

  #flushUrgent(isKeepalive = false): void {
    const { notify, timeoutTicks } = this.#options
    const isRequest = isKeepalive || notify === null
    const items = this.#urgent?.view() ?? new Uint8Array()
    const body = this.#newBatch(items.length, true, isRequest).raw(items)
    this.#urgent = null
    if (isRequest) this.#keepaliveAt = this.#ticks + timeoutTicks / keepalivesPerTimeout
    this.#transmit(body, isRequest, [], 0)
  }

  #canSendBulk(unsent: number): boolean {
    const batchBytes = this.#batchBytes + unsent
    const hasRoom =
      batchBytes < this.#batchWindow && batchBytes + this.#requestBytes < this.#options.windowBytes
    return hasRoom && this.#queues.size > 0
  }

  /** Sends one batch, and the requests whose turn comes while it is filled. */
  #flushBulk(): void {
    const messages: BulkItem[] = []
    let [size, cost] = [0, 0]
    while (size < this.#options.batchBytes && this.#canSendBulk(cost)) {
      const item = this.#dequeue()
      const itemCost = Math.max(item.bytes.length, minItemBytes)
      this.#sent.sentMessages++
      if (item.send === undefined) {
        messages.push(item)
        size += item.bytes.length + 6
        cost += itemCost
      } else {
        this.#sent.sentBytes += item.bytes.length
        void this.#awaitRequest(itemCost, item.send())
      }
    }
    if (messages.length === 0) return
    this.#batchBytes += cost
    const isRequest = this.#options.notify === null || 2 * this.#batchBytes > this.#batchWindow
    const body = this.#newBatch(size, false, isRequest)
    for (const { bytes } of messages) body.byte(itemType.message).bytes(bytes)
    this.#transmit(body, isRequest, messages, cost)
  }

  /** Removes the first item of the replica whose turn it is. */
  #dequeue(): BulkItem {
    const [from, queue] = this.#queues.entries().next().value as [NodeId, Queue]
    const item = queue.items.shift() as BulkItem
    this.#release(queue, item)
    this.#queues.delete(from)
    if (queue.items.length > 0) this.#queues.set(from, queue)
    return item
  }

  #dropMessages(from: NodeId, queue: Queue): readonly BulkItem[] {
    const messages = queue.items.filter(({ send }) => send === undefined)
    for (const message of messages) this.#release(queue, message)
    queue.items = queue.items.filter(({ send }) => send !== undefined)
    if (queue.items.length === 0) this.#queues.delete(from)
    return messages
  }

  #release(queue: Queue, { bytes }: BulkItem): void {
    this.#budget.release(queue.bytes, bytes.length)
    queue.bytes -= bytes.length
  }

  async #awaitRequest(cost: number, sent: Promise<void>): Promise<void> {
    this.#requestBytes += cost
    await sent
    this.#requestBytes -= cost
    if (this.#queues.size > 0) this.#scheduleFlush()
  }

  /** Only an urgent batch carries acknowledgments, because another may wait behind a backlog. */
  #newBatch(itemBytes: number, isUrgent: boolean, isRequest: boolean): ByteWriter {
    const acks = isUrgent ? this.#acks.splice(0, Math.max(32, this.#options.batchBytes / 8)) : []
    const body = new ByteWriter(itemBytes + 5 * acks.length + 24)
      .uvarint(this.#epoch)
      .uvarint(++this.#sequence)
    body.byte((isUrgent ? flag.urgent : 0) | (isRequest ? 0 : flag.needsAck)).uvarint(acks.length)
    for (const sequence of acks) body.uvarint(sequence)
    return body
  }

  /** Sends the latest batch. It is urgent if it has no `messages` from the queues. */
  #transmit(body: ByteWriter, isRequest: boolean, messages: readonly BulkItem[], cost: number): void {
    const { request, notify, timeoutTicks } = this.#options
    const [sequence, sentAt, isUrgent] = [this.#sequence, this.#ticks, messages.length === 0]
    const timeouts = isUrgent
      ? 1
      : bulkTimeouts + (this.#batchBytes + this.#requestBytes) / minBytesPerTimeout
    const controller = isRequest ? new AbortController() : null
    const deadline = sentAt + timeouts * timeoutTicks
    this.#inFlight.set(sequence, { controller, isUrgent, messages, cost, sentAt, deadline })
    this.#sent.sentBatches++
    this.#sent.sentBytes += body.length
    if (controller === null) return notify?.(body.view(), isUrgent)
    request(body.view(), controller.signal, isUrgent).then(
      (peerEpoch) => this.#acknowledged(sequence) && this.#setPeerEpoch(peerEpoch),
      () => this.#failed(sequence),
    )
  }

  /** Returns whether the batch was still in flight. */
  #acknowledged(sequence: number): boolean {
    const { windowBytes, timeoutTicks } = this.#options
    const isFilling = 2 * this.#batchBytes > this.#batchWindow
    const batch = this.#take(sequence)
    if (batch === undefined) return false
    // Entries that arrive do not show that heartbeats do.
    if (batch.isUrgent) {
      this.#respondedAt = this.#ticks
      if (!this.isUp && this.#hearsPeer()) this.#setState('up')
    } else if (this.#ticks - batch.sentAt >= timeoutTicks)
      this.#batchWindow = Math.max(windowBytes / 64, this.#batchWindow / 2)
    else if (isFilling) this.#batchWindow = Math.min(windowBytes, this.#batchWindow + batch.cost)
    return true
  }

  #failed(sequence: number): void {
    const batch = this.#take(sequence)
    if (batch === undefined) return
    batch.controller?.abort()
    // A leader resends lost entries, and no replica relies on their arrival.
    if (!batch.isUrgent) return this.#failLater(batch.messages)
    if (this.isUp) this.#setState('down')
  }

  #take(sequence: number): Batch | undefined {
    const batch = this.#inFlight.get(sequence)
    this.#inFlight.delete(sequence)
    this.#batchBytes -= batch?.cost ?? 0
    if (this.#queues.size > 0) this.#scheduleFlush()
    return batch
  }

  #setState(state: LinkState): void {
    if (this.isUp || state === 'up') this.#epoch++
    // A keepalive from before the peer returned would otherwise time out, and take the link down again.
    this.close()
    this.#state = state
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
