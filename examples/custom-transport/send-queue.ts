import type { TransportMessage } from 'quorate-raft'

/** Messages beyond this limit are dropped. Raft tolerates message loss. */
const maxPending = 1000

/** Batches the messages for one route of one peer, with one batch in flight at a time. */
export class SendQueue {
  readonly #sendBatch: (messages: readonly TransportMessage[]) => Promise<void>
  readonly #pending: TransportMessage[] = []
  #isFlushing = false

  /** @param sendBatch - must not reject; never called synchronously from `add` */
  constructor(sendBatch: (messages: readonly TransportMessage[]) => Promise<void>) {
    this.#sendBatch = sendBatch
  }

  /** Queues a message. Returns `false` if the queue is full. */
  add(message: TransportMessage): boolean {
    if (this.#pending.length >= maxPending) return false
    this.#pending.push(message)
    if (!this.#isFlushing) setImmediate(() => void this.#flush())
    this.#isFlushing = true
    return true
  }

  async #flush(): Promise<void> {
    while (this.#pending.length > 0) await this.#sendBatch(this.#pending.splice(0))
    this.#isFlushing = false
  }
}
