import { type Agent, request } from 'node:http'
import type { PeerMessage } from 'quorate'
import { toJson } from './json-message.ts'
import type { Route } from './routes.ts'

export interface Destination {
  readonly host: string
  readonly port: number
  readonly agent: Agent
}

/** Messages beyond this limit are dropped. Raft tolerates message loss. */
const maxPending = 1000
/** Socket timeout in milliseconds. */
const timeout = 2000

/** Batches the messages for one route of one peer, with one POST in flight at a time. */
export class SendQueue {
  readonly #destination: Destination
  readonly #route: Route
  readonly #onSent: (messages: readonly PeerMessage[], isDelivered: boolean) => void
  #pending: PeerMessage[] = []
  #isFlushing = false

  /** @param onSent - receives the outcome of each batch; never called synchronously from `add` */
  constructor(
    destination: Destination,
    route: Route,
    onSent: (messages: readonly PeerMessage[], isDelivered: boolean) => void,
  ) {
    this.#destination = destination
    this.#route = route
    this.#onSent = onSent
  }

  add(message: PeerMessage): void {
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
      this.#onSent(messages, await this.#post(toJson(messages)))
    }
    this.#isFlushing = false
  }

  /** Resolves to true if the peer accepted the batch. */
  #post(body: string): Promise<boolean> {
    const { host, port, agent } = this.#destination
    const headers = { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) }
    return new Promise((resolve) => {
      const outgoing = request({ host, port, agent, method: 'POST', path: this.#route, headers, timeout })
      outgoing.on('response', (response) => {
        response.resume()
        response.on('end', () => resolve(response.statusCode === 204))
        response.on('error', () => resolve(false))
      })
      outgoing.on('timeout', () => outgoing.destroy())
      outgoing.on('error', () => resolve(false))
      outgoing.end(body)
    })
  }
}
