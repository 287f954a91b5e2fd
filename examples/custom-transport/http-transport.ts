import { Agent, createServer, type IncomingMessage, type Server } from 'node:http'
import { text } from 'node:stream/consumers'
import type { NodeId, PeerMessage, Transport, TransportHandler } from 'quorate'
import { fromJson } from './json-message.ts'
import { SendQueue } from './send-queue.ts'
import { type Route, routeOf, routes } from './routes.ts'

/** The loopback port of each node. */
export type Ports = ReadonlyMap<NodeId, number>

const maxBodyBytes = 64 * 2 ** 20

/** Sends batches of messages as JSON over HTTP, without TLS or authentication. */
export class HttpTransport implements Transport {
  readonly #ports: Ports
  readonly #server: Server
  readonly #agent = new Agent({ keepAlive: true })
  readonly #queues = new Map<string, SendQueue>()
  #self: NodeId = 0
  #handler: TransportHandler | null = null

  constructor(ports: Ports) {
    this.#ports = ports
    this.#server = createServer((request, response) => {
      void this.#serve(request).then((status) => response.writeHead(status).end())
      response.on('error', () => {})
    })
  }

  start(self: NodeId, handler: TransportHandler): Promise<void> {
    this.#self = self
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject)
      this.#server.listen(this.#ports.get(self), '127.0.0.1', () => {
        this.#handler = handler
        resolve()
      })
    })
  }

  send(messages: readonly PeerMessage[]): void {
    if (this.#handler !== null) for (const message of messages) this.#queueFor(message)?.add(message)
  }

  stop(): Promise<void> {
    this.#handler = null
    this.#agent.destroy()
    return new Promise((resolve) => {
      this.#server.close(() => resolve())
      this.#server.closeAllConnections()
    })
  }

  #queueFor(message: PeerMessage): SendQueue | undefined {
    const { to } = message
    const port = this.#ports.get(to)
    if (port === undefined) return void setImmediate(() => this.#onSent(to, [message], false))
    const route = routeOf(message)
    const key = `${to} ${route}`
    let queue = this.#queues.get(key)
    if (queue === undefined) {
      const destination = { host: '127.0.0.1', port, agent: this.#agent }
      queue = new SendQueue(destination, route, (messages, isDelivered) => {
        this.#onSent(to, messages, isDelivered)
      })
      this.#queues.set(key, queue)
    }
    return queue
  }

  #onSent(to: NodeId, messages: readonly PeerMessage[], isDelivered: boolean): void {
    if (!isDelivered) this.#handler?.unreachable(to)
    for (const { type } of messages)
      if (type === 'MsgSnap') this.#handler?.snapshotSent(to, isDelivered ? 'finish' : 'failure')
  }

  /** Delivers the request's messages to the node and returns the HTTP status. */
  async #serve(request: IncomingMessage): Promise<number> {
    if (!routes.includes(request.url as Route)) return 404
    if (request.method !== 'POST') return 405
    if (Number(request.headers['content-length'] ?? Infinity) > maxBodyBytes) return 413
    try {
      const messages = fromJson(await text(request))
      // The sender has an outdated address for the recipient.
      if (messages.some(({ to }) => to !== this.#self)) return 421
      for (const message of messages) this.#handler?.receive(message)
      return this.#handler === null ? 503 : 204
    } catch {
      return 400
    }
  }
}
