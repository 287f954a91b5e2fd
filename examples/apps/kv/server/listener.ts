import { once } from 'node:events'
import { createServer, type RequestListener, type Server } from 'node:http'
import type { HttpTransport } from '../../../custom-transport/http-transport.ts'
import type { Address } from '../address.ts'

/**
 * The HTTP port of a node. It opens before the node starts, because a leader must reach a joining node over
 * the HTTP transport, and because a node that joins and then finds its port in use would leave a dead member
 * behind.
 */
export class Listener {
  readonly server: Server
  /** Handles the requests of clients. */
  api: RequestListener = respondWith(503, {
    error: 'This node is starting',
    code: 'ERR_NOT_READY',
    health: 'starting',
    applied: 'no',
  })

  /** @param transport - handles the requests of peers, which bypass the API and its token */
  private constructor(transport: HttpTransport | undefined) {
    const peers =
      transport?.handle.bind(transport) ??
      respondWith(404, { error: 'This node does not use --transport http', code: 'ERR_ROUTE' })
    this.server = createServer(
      { headersTimeout: 10_000, requestTimeout: 30_000, keepAliveTimeout: 30_000 },
      (request, response) => (request.url?.startsWith('/raft/') ? peers : this.api)(request, response),
    )
    // Longer than the largest `timeout` that a client may request.
    this.server.setTimeout(90_000)
    // By default Node silently drops excess headers, which could hide Origin, If-Match or Content-Length.
    // The 16 KiB limit on their total size still applies.
    this.server.maxHeadersCount = 0
    // Respond to clients that half-close the connection after sending a request.
    Object.assign(this.server, { httpAllowHalfOpen: true })
  }

  static async open(address: Address, transport?: HttpTransport): Promise<Listener> {
    const listener = new Listener(transport)
    await once(listener.server.listen({ ...address }), 'listening')
    return listener
  }
}

function respondWith(status: number, body: object): RequestListener {
  return (_request, response) =>
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
}
