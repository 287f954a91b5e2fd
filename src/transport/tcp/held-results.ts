/**
 * Holds back results while a client reads slowly. In the socket's queue, they would delay the responses that
 * are never held: those to session requests and to high-priority commands, such as lease renewals.
 *
 * Results are held for as long as there is room, because the client's session, which caches the results of
 * its commands, may evict one before the client retries. If there is no room, the member answers `busy`, and
 * the client repeats the request. client-stream.ts limits the memory of all clients together.
 */

import type { Connection } from './connection.ts'
import { FrameType } from './framing.ts'

const maxHeldBytes = 64 * 2 ** 20
/**
 * Results wait while the socket's queue has this size. Events for the client's watchers cannot starve them:
 * even with a grown window, the member stops adding events once they fill half this size
 * (`EventWindow.room`). A large or non-ASCII batch can exceed this size, but only until it drains.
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
  /** Oldest first. Unlike strings, buffers are outside the JavaScript heap, which the state machines need. */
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

  /**
   * Queues a result for `flush`. Returns `false` if the result would have to wait and does not fit.
   * @param room - The bytes by which the held results of all clients may still grow.
   */
  add(message: Uint8Array, room: number): boolean {
    const mustWait = this.#bytes > 0 || !this.#canSend
    if (mustWait && message.length > Math.min(room, maxHeldBytes - this.#bytes)) return false
    this.#messages.push(message)
    this.#bytes += message.length
    return true
  }

  /**
   * Records a receipt that the client has echoed. The value is not verified, because `maxQueuedBytes` still
   * limits the socket's queue if the client forges it.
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
