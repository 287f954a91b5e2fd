/**
 * The results of commands that wait for a slow client. In the socket's queue, they would delay the renewals of its leases. If
 * they were discarded, the cluster might no longer have them when the client asks again.
 */

import type { Connection } from './connection.ts'
import { FrameType } from './framing.ts'

const maxHeldBytes = 64 * 2 ** 20
/** Results wait while the socket's queue has this size. It exceeds the window of events, so that those cannot starve them. */
const maxQueuedBytes = 2 ** 19

export class HeldResults {
  readonly #connection: Connection
  /** Oldest first. Unlike strings, buffers do not take heap from the data of the machines. */
  readonly #messages: Buffer[] = []
  #bytes = 0

  constructor(connection: Connection) {
    this.#connection = connection
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Returns false if the message would have to wait, but exceeds `room` or the limit of the connection. */
  add(message: Buffer, room: number): boolean {
    const mustWait = this.#bytes > 0 || this.#connection.queuedBytes >= maxQueuedBytes
    if (mustWait && message.length > Math.min(room, maxHeldBytes - this.#bytes)) return false
    this.#messages.push(message)
    this.#bytes += message.length
    return true
  }

  /** Sends the results for which the socket's queue has room. */
  flush(): void {
    while (this.#messages.length > 0 && this.#connection.queuedBytes < maxQueuedBytes) {
      const message = this.#messages.shift() as Buffer
      this.#bytes -= message.length
      this.#connection.send(FrameType.data, [message])
    }
  }
}
