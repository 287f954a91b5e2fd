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

/** The messages queued since the last Ready. */
export class Outbox {
  readonly #immediate = new Queue()
  readonly #afterPersist = new Queue()
  readonly #toSelf: Queue

  /** @param isAsync - with asynchronous writes, all messages that wait for a write share one ordered queue */
  constructor(isAsync: boolean) {
    this.#toSelf = isAsync ? this.#afterPersist : new Queue()
  }

  get isEmpty(): boolean {
    return this.#immediate.isEmpty && this.#afterPersist.isEmpty && this.#toSelf.isEmpty
  }

  /** Queues a message that does not depend on pending writes. */
  send(message: PeerMessage): void {
    this.#immediate.push(message)
  }

  /** Queues a message to be sent once the node's state is durable (figure 2: "before responding to RPCs"). */
  sendAfterPersist(message: PeerMessage): void {
    if (message.to === message.from) this.#toSelf.push(message)
    else this.#afterPersist.push(message)
  }

  /** Removes and returns the messages that may be sent before the write. */
  takeNow(): readonly PeerMessage[] {
    return this.#immediate.take()
  }

  /** Removes and returns the messages that must wait for the write. */
  takeAfterPersist(): readonly PeerMessage[] {
    return this.#afterPersist.take()
  }

  /** Removes and returns the node's responses to itself. Used only with synchronous writes. */
  takeToSelf(): readonly PeerMessage[] {
    return this.#toSelf.take()
  }
}

/** A message list that allocates nothing while it is empty. */
class Queue {
  #messages: PeerMessage[] | null = null

  get isEmpty(): boolean {
    return this.#messages === null
  }

  push(message: PeerMessage): void {
    if (this.#messages === null) this.#messages = [message]
    else this.#messages.push(message)
  }

  take(): readonly PeerMessage[] {
    const messages = this.#messages ?? emptyArray
    this.#messages = null
    return messages
  }
}
