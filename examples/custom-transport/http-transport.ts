import { Agent, createServer, type IncomingMessage, type Server } from 'node:http'
import { buffer, text } from 'node:stream/consumers'
import type { NodeId, TransportMessage, Transport, TransportHandler } from 'quorate'
import { fromJson } from './json-message.ts'
import { type Destination, post } from './post.ts'
import { SendQueue } from './send-queue.ts'
import { type Route, routeOf, routes } from './routes.ts'

const maxBodyBytes = 64 * 2 ** 20

/** `/request/<from>/<to>`. The body is the request, and the body of a 200 response is the response. */
const requestPath = /^\/request\/(\d+)\/(\d+)$/

/** Sends batches of messages as JSON over HTTP, without TLS or authentication. Addresses are URLs. */
export class HttpTransport implements Transport {
  readonly advertisedAddress: string
  readonly #peers: Map<NodeId, string>
  readonly #server: Server
  readonly #agent = new Agent({ keepAlive: true })
  readonly #queues = new Map<string, SendQueue>()
  #self: NodeId = 0
  #handler: TransportHandler | null = null

  /**
   * @param address - The URL to listen on, such as `http://127.0.0.1:7000`.
   * @param peers - The URLs of the other nodes. A named `RaftNode` supplies them through `setPeer` instead.
   */
  constructor(address: string, peers: ReadonlyMap<NodeId, string> = new Map()) {
    this.advertisedAddress = address
    this.#peers = new Map(peers)
    this.#server = createServer((request, response) => {
      void this.#serve(request).then((result) =>
        typeof result === 'number' ? response.writeHead(result).end() : response.end(result),
      )
      response.on('error', () => {})
    })
  }

  start(self: NodeId, handler: TransportHandler): Promise<void> {
    this.#self = self
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject)
      const { host, port } = this.#destinationAt(this.advertisedAddress)
      this.#server.listen(port, host, () => {
        this.#handler = handler
        resolve()
      })
    })
  }

  send(messages: readonly TransportMessage[]): void {
    if (this.#handler !== null) for (const message of messages) this.#queueFor(message)?.add(message)
  }

  async request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    const fail = (reason: string, mayHaveArrived: boolean, cause?: unknown): never => {
      throw Object.assign(new Error(`Request to node ${to} failed: ${reason}`, { cause }), { mayHaveArrived })
    }
    const destination = this.#destinationOf(to) ?? fail('its address is unknown', false)
    if (this.#handler === null) fail('the transport is not running', false)
    const { status, body } = await post(destination, `/request/${this.#self}/${to}`, request, signal).catch(
      (error: unknown) =>
        fail(String(error), (error as NodeJS.ErrnoException).code !== 'ECONNREFUSED', error),
    )
    // Any status other than 200 and 500 means that the peer did not call its handler.
    return status === 200 ? body : fail(`HTTP status ${status}`, status === 500)
  }

  async discover(address: string, signal?: AbortSignal): Promise<Uint8Array> {
    const { status, body } = await post(this.#destinationAt(address), '/describe', '', signal)
    if (status === 200) return body
    // A 404 means that the server is not a node, so retrying cannot help.
    throw Object.assign(new Error(`Cannot discover ${address}: HTTP status ${status}`), {
      isPermanent: status === 404,
    })
  }

  setPeer(id: NodeId, address: string): void {
    this.validateAddress(id, address)
    if (this.#peers.get(id) === address) return
    this.#peers.set(id, address)
    for (const route of routes) this.#queues.delete(`${id} ${route}`)
  }

  validateAddress(_id: NodeId, address: string): void {
    if (!URL.canParse(address)) throw new TypeError(`Expected a URL, got "${address}"`)
  }

  stop(): Promise<void> {
    this.#handler = null
    this.#agent.destroy()
    return new Promise((resolve) => {
      this.#server.close(() => resolve())
      this.#server.closeAllConnections()
    })
  }

  #destinationOf(id: NodeId): Destination | undefined {
    const address = this.#peers.get(id)
    return address === undefined ? undefined : this.#destinationAt(address)
  }

  #destinationAt(address: string): Destination {
    const { hostname, port } = new URL(address)
    return { host: hostname, port: Number(port || 80), agent: this.#agent }
  }

  #queueFor(message: TransportMessage): SendQueue | undefined {
    const { to } = message
    const destination = this.#destinationOf(to)
    if (destination === undefined) return void setImmediate(() => this.#onSent(to, [message], false))
    const route = routeOf(message)
    const key = `${to} ${route}`
    let queue = this.#queues.get(key)
    if (queue === undefined) {
      queue = new SendQueue(destination, route, (messages, isDelivered) => {
        this.#onSent(to, messages, isDelivered)
      })
      this.#queues.set(key, queue)
    }
    return queue
  }

  #onSent(to: NodeId, messages: readonly TransportMessage[], isDelivered: boolean): void {
    if (!isDelivered) this.#handler?.unreachable(to)
    for (const { type } of messages)
      if (type === 'MsgSnap') this.#handler?.snapshotSent(to, isDelivered ? 'finish' : 'failure')
  }

  /** Returns a response body, or the HTTP status of a response without one. */
  async #serve(request: IncomingMessage): Promise<Uint8Array | number> {
    if (request.url === '/describe') return this.#describe()
    const ids = requestPath.exec(request.url ?? '')
    if (ids === null && !routes.includes(request.url as Route)) return 404
    if (request.method !== 'POST') return 405
    if (Number(request.headers['content-length'] ?? Infinity) > maxBodyBytes) return 413
    return ids === null
      ? this.#receive(request)
      : this.#handleRequest(Number(ids[1]), Number(ids[2]), request)
  }

  #describe(): Uint8Array | number {
    try {
      return this.#handler?.describe?.() ?? 503
    } catch {
      return 500
    }
  }

  async #handleRequest(from: NodeId, to: NodeId, request: IncomingMessage): Promise<Uint8Array | number> {
    if (to !== this.#self) return 421
    try {
      const body = await buffer(request)
      return (await this.#handler?.handleRequest?.(from, body)) ?? 503
    } catch {
      return 500
    }
  }

  /** Delivers a batch of messages and returns the HTTP status. */
  async #receive(request: IncomingMessage): Promise<number> {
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
