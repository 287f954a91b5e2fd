import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

export interface ProxyState {
  /** `reset` closes connections. `stalled` keeps them open but forwards nothing. */
  readonly mode: 'open' | 'reset' | 'stalled'
  /** Mean delay of each chunk, with ±50% jitter. */
  readonly delayMs?: number
}

/** A loopback proxy for tests and tools, which can cut, stall, delay or throttle connections. */
export class TcpProxy {
  connectionCount = 0
  /** Counts only the direction from client to server. */
  forwardedBytes = 0
  /** Cuts all connections once `forwardedBytes` reaches this value. */
  cutAfterBytes = Infinity
  /** Bandwidth limit per connection and direction. */
  bytesPerSecond = Infinity
  /** Like a wrong MTU, a larger chunk stalls its direction of the connection for good. */
  maxChunkBytes = Infinity
  /** Receives both sockets of each connection, to observe its traffic. */
  onConnection: (client: Socket, server: Socket) => void = () => {}
  readonly #targetPort: number
  readonly #listener = createServer((client) => this.forward(client)).unref()
  /** The destination of each open socket. */
  readonly #destinations = new Map<Socket, Socket>()
  readonly #throttled = new Set<Socket>()
  #state: ProxyState = { mode: 'open' }

  constructor(targetPort: number) {
    this.#targetPort = targetPort
  }

  /** Accepts connections on {@link port}. */
  async listen(): Promise<this> {
    await once(this.#listener.listen(0, '127.0.0.1'), 'listening')
    return this
  }

  get port(): number {
    return (this.#listener.address() as AddressInfo).port
  }

  /** Connects a client to the target. Another listener may have accepted it. */
  forward(client: Socket): void {
    if (this.#state.mode === 'reset') return void client.destroy()
    const server = connect(this.#targetPort, '127.0.0.1')
    this.connectionCount++
    this.#pipe(client, server)
    this.#pipe(server, client)
    client.on('data', (chunk: Buffer) => {
      this.forwardedBytes += chunk.length
      if (this.forwardedBytes >= this.cutAfterBytes) this.cut()
    })
    this.onConnection(client, server)
  }

  setState(state: ProxyState): void {
    this.#state = state
    if (state.mode === 'reset') this.cut()
    else for (const source of this.#destinations.keys()) this.#updateFlow(source)
  }

  /** Breaks the current connections. */
  cut(): void {
    for (const socket of this.#destinations.keys()) socket.destroy()
  }

  close(): void {
    this.#listener.close()
    this.setState({ mode: 'reset' })
  }

  #pipe(source: Socket, destination: Socket): void {
    const deliver = async (chunk: Buffer, dueAt: number): Promise<void> => {
      const waitMs = dueAt - performance.now()
      if (waitMs > 0) await sleep(waitMs)
      if (destination.writable) destination.write(chunk)
      this.#updateFlow(source)
    }
    // Chain the writes so that jitter never reorders the byte stream.
    let lastWrite = Promise.resolve()
    let isStalled = false
    source.on('data', (chunk: Buffer) => {
      isStalled ||= chunk.length > this.maxChunkBytes
      if (isStalled) return
      const dueAt = performance.now() + (this.#state.delayMs ?? 0) * (0.5 + Math.random())
      lastWrite = lastWrite.then(() => deliver(chunk, dueAt))
      if (this.bytesPerSecond < Infinity) void this.#throttle(source, chunk.length)
    })
    destination.on('drain', () => this.#updateFlow(source))
    source.on('error', () => destination.destroy())
    source.on('close', () => {
      this.#destinations.delete(source)
      // The response to a discovery is followed at once by the end of the connection.
      void lastWrite.then(() => destination.destroySoon())
    })
    source.setNoDelay(true)
    this.#destinations.set(source, destination)
    this.#updateFlow(source)
  }

  async #throttle(source: Socket, bytes: number): Promise<void> {
    this.#throttled.add(source)
    this.#updateFlow(source)
    await sleep((1000 * bytes) / this.bytesPerSecond)
    this.#throttled.delete(source)
    this.#updateFlow(source)
  }

  #updateFlow(source: Socket): void {
    const isFull = this.#destinations.get(source)?.writableNeedDrain === true
    if (isFull || this.#state.mode === 'stalled' || this.#throttled.has(source)) source.pause()
    else source.resume()
  }
}
