import { connect, createServer, type Server, type Socket } from 'node:net'
import { onTestFinished } from 'vitest'

/** A loopback proxy that can cut, stall or throttle connections. */
export class TcpProxy {
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  /** Stops forwarding without closing any connection. */
  blackhole = false
  connectionCount = 0
  /** Counts only the direction from client to server. */
  forwardedBytes = 0
  /** Cuts all connections once `forwardedBytes` reaches this value. */
  cutAfterBytes = Infinity
  /** Bandwidth limit per connection and direction. */
  bytesPerSecond = Infinity

  private constructor(targetPort: number) {
    this.#server = createServer((client) => this.#pipe(client, connect(targetPort, '127.0.0.1')))
  }

  /** Starts a proxy that is closed when the current test finishes. */
  static async to(targetPort: number): Promise<TcpProxy> {
    const proxy = new TcpProxy(targetPort)
    await new Promise<void>((resolve) => proxy.#server.listen(0, '127.0.0.1', resolve))
    onTestFinished(() => {
      proxy.cut()
      proxy.#server.close()
    })
    return proxy
  }

  get port(): number {
    return (this.#server.address() as { port: number }).port
  }

  /** Breaks all connections. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy()
    this.#sockets.clear()
  }

  #pipe(client: Socket, server: Socket): void {
    this.connectionCount++
    for (const [source, destination] of [
      [client, server],
      [server, client],
    ] as const) {
      this.#sockets.add(source)
      source.setNoDelay(true)
      source.on('error', () => {})
      source.on('close', () => destination.destroy())
      source.on('data', (chunk: Buffer) => {
        if (this.blackhole) return void source.pause()
        if (this.bytesPerSecond < Infinity) {
          destination.write(chunk)
          source.pause()
          setTimeout(() => source.resume(), (1000 * chunk.length) / this.bytesPerSecond)
        } else if (!destination.write(chunk)) {
          source.pause()
          destination.once('drain', () => source.resume())
        }
        if (source !== client) return
        this.forwardedBytes += chunk.length
        if (this.forwardedBytes >= this.cutAfterBytes) this.cut()
      })
    }
  }
}
