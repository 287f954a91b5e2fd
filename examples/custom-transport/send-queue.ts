import type { TransportMessage } from 'quorate'
import { toJson } from './json-message.ts'
import { type Destination, post } from './post.ts'
import type { Route } from './routes.ts'

/** Messages beyond this limit are dropped. Raft tolerates message loss. */
const maxPending = 1000

/** Batches the messages for one route of one peer, with one POST in flight at a time. */
export class SendQueue {
  readonly #destination: Destination
  readonly #route: Route
  readonly #onSent: (messages: readonly TransportMessage[], isDelivered: boolean) => void
  #pending: TransportMessage[] = []
  #isFlushing = false

  /** @param onSent - receives the outcome of each batch; never called synchronously from `add` */
  constructor(
    destination: Destination,
    route: Route,
    onSent: (messages: readonly TransportMessage[], isDelivered: boolean) => void,
  ) {
    this.#destination = destination
    this.#route = route
    this.#onSent = onSent
  }

  add(message: TransportMessage): void {
    if (this.#pending.length >= maxPending) return void setImmediate(() => this.#onSent([message], false))
    this.#pending.push(message)
    if (this.#isFlushing) return
    this.#isFlushing = true
    setImmediate(() => void this.#flush())
  }

  async #flush(): Promise<void> {
    while (this.#pending.length > 0) {
      const messages = this.#pending
      this.#pending = []
      const response = await post(this.#destination, this.#route, toJson(messages)).catch(() => null)
      this.#onSent(messages, response?.status === 204)
    }
    this.#isFlushing = false
  }
}
