/**
 * Outgoing messages. Acknowledgments and votes, including a node's own, wait until the state they report is
 * durable. Other messages may be sent in parallel with the write (thesis §10.2.1). With synchronous writes,
 * the Ready allows that only on a leader.
 *
 * Suppose that a node sent its vote and crashed before the write. It would restart without the vote and could
 * grant another one in the same term, so two candidates could both win.
 */

import type { PeerMessage } from '../messages.ts'
import { emptyArray } from '../types.ts'

/** `null` while it is empty, so that an empty queue allocates nothing. */
type Queue = PeerMessage[] | null

/** The messages queued since the last Ready. */
export class Outbox {
  readonly #isAsync: boolean
  #immediate: Queue = null
  #afterPersist: Queue = null
  #toSelf: Queue = null

  /** @param isAsync - with asynchronous writes, all messages that wait for a write share one ordered queue */
  constructor(isAsync: boolean) {
    this.#isAsync = isAsync
  }

  get isEmpty(): boolean {
    return this.#immediate === null && this.#afterPersist === null && this.#toSelf === null
  }

  /** The messages that may be sent before the write. */
  get immediate(): readonly PeerMessage[] {
    return this.#immediate ?? emptyArray
  }

  /** The messages that must wait for the write. */
  get afterPersist(): readonly PeerMessage[] {
    return this.#afterPersist ?? emptyArray
  }

  /** The node's responses to itself. With asynchronous writes, they are in `afterPersist` instead. */
  get toSelf(): readonly PeerMessage[] {
    return this.#toSelf ?? emptyArray
  }

  /** Queues a message that does not depend on pending writes. */
  send(message: PeerMessage): void {
    this.#immediate = enqueue(this.#immediate, message)
  }

  /** Queues a message to be sent once the node's state is durable (figure 2: "before responding to RPCs"). */
  sendAfterPersist(message: PeerMessage): void {
    if (message.to === message.from && !this.#isAsync) this.#toSelf = enqueue(this.#toSelf, message)
    else this.#afterPersist = enqueue(this.#afterPersist, message)
  }

  /** Empties the outbox. The arrays that it has returned stay unchanged from now on. */
  clear(): void {
    this.#immediate = null
    this.#afterPersist = null
    this.#toSelf = null
  }
}

function enqueue(queue: Queue, message: PeerMessage): PeerMessage[] {
  if (queue === null) return [message]
  queue.push(message)
  return queue
}
