/**
 * The results that wait for a slow client. In the socket's queue, results would delay the responses to the
 * client's lease renewals. Command results are held for as long as there is room instead of being discarded,
 * because the session may have evicted them before the client retries.
 *
 * While 1 MiB of responses is unread, the member answers `busy` to queries and to new commands without high
 * priority. The client repeats them while it has enough time. Results wait for a slow client, and urgent
 * responses and statuses overtake them. A result is replaced by `busy` if that would take more than 64 MiB
 * for the connection, or if all clients together use 192 MiB.
 *
 * A connection is closed once its socket's queue and its incomplete request have 64 MiB. If all clients
 * together use 256 MiB, including their waiting results and their watchers, the largest connections are
 * closed.
 */

import type { Connection } from './connection.ts'
import { FrameType } from './framing.ts'

const maxHeldBytes = 64 * 2 ** 20
/**
 * Results wait while the socket's queue has this size. The size exceeds `eventWindow` in client/protocol.ts,
 * so that the events for the client's watchers cannot starve results.
 */
const maxQueuedBytes = 2 ** 19
/**
 * Limits the results that have been sent but not acknowledged. The buffers of operating systems and proxies
 * can take 10 MB. On a slow link, the response to a renewal would wait behind that much data for seconds.
 */
const maxBytesInFlight = 2 ** 20
/** A `receipt` frame follows this many bytes of results. The client echoes it to acknowledge them. */
const bytesPerReceipt = 2 ** 18

export class HeldResults {
  readonly #connection: Connection
  /** Oldest first. Unlike strings, buffers do not take heap from the data of the machines. */
  readonly #messages: Uint8Array[] = []
  #bytes = 0
  #bytesInFlight = 0
  #bytesSinceReceipt = 0

  constructor(connection: Connection) {
    this.#connection = connection
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Returns false if the message would have to wait, but exceeds `room` or the limit of the connection. */
  add(message: Uint8Array, room: number): boolean {
    const mustWait = this.#bytes > 0 || !this.#canSend
    if (mustWait && message.length > Math.min(room, maxHeldBytes - this.#bytes)) return false
    this.#messages.push(message)
    this.#bytes += message.length
    return true
  }

  /**
   * Records a receipt that the client has echoed. A forged receipt cannot lift the limit of the
   * socket's queue.
   */
  acknowledge(receipt: Buffer): void {
    if (receipt.length === 4) this.#bytesInFlight -= receipt.readUInt32LE()
  }

  /** Sends the results for which the connection has room. */
  flush(): void {
    while (this.#messages.length > 0 && this.#canSend) {
      const message = this.#messages.shift() as Uint8Array
      this.#bytes -= message.length
      this.#connection.send(FrameType.data, [message])
      this.#bytesInFlight += message.length
      this.#bytesSinceReceipt += message.length
      if (this.#bytesSinceReceipt >= bytesPerReceipt) this.#sendReceipt()
    }
  }

  get #canSend(): boolean {
    return this.#connection.queuedBytes < maxQueuedBytes && this.#bytesInFlight < maxBytesInFlight
  }

  #sendReceipt(): void {
    const receipt = Buffer.alloc(4)
    receipt.writeUInt32LE(this.#bytesSinceReceipt)
    this.#bytesSinceReceipt = 0
    this.#connection.send(FrameType.receipt, [receipt])
  }
}
