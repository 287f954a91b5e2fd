import { setTimeout as sleep } from 'node:timers/promises'
import websocket from '@fastify/websocket'
import { fastify } from 'fastify'
import { EventFeed } from 'quorate/events'
import type { Address } from '../address.ts'
import { HttpError, notReadyError, sendError } from './errors.ts'
import { checkHostAndOrigin, requireToken, restrictUpgrades, serializePipelinedRequests } from './guards.ts'
import { Metrics } from './metrics.ts'
import { clusterRoutes } from './routes/cluster.ts'
import { eventRoutes } from './routes/events.ts'
import { keyRoutes } from './routes/keys.ts'
import { statusRoutes } from './routes/status.ts'
import type { Service } from './service.ts'

export interface HttpServer {
  /** Rejects further cluster requests with 503, and closes each connection after its next response. */
  drain(): void
  /** Stops listening and closes all connections. */
  close(): Promise<void>
}

/** Time for requests already on the wire to get a 503. A connection reset would leave their outcome unknown. */
const closeDelayMs = 100
const closeTimeoutMs = 500

/**
 * Serves the HTTP API of `service`.
 * @param allowedHosts - names to accept in the Host header, besides `localhost` and IP addresses
 * @param token - the token that clients must send, if any
 */
export async function startHttpServer(
  service: Service,
  address: Address,
  allowedHosts: readonly string[],
  token?: string,
): Promise<HttpServer> {
  const app = fastify({
    bodyLimit: 64 * 1024,
    requestTimeout: 30_000,
    keepAliveTimeout: 30_000,
    // Longer than the largest `timeout` that a client may request.
    connectionTimeout: 90_000,
    // Reject unknown fields: dropping a misspelled precondition would make a write unconditional.
    ajv: { customOptions: { removeAdditional: false, coerceTypes: false } },
    // Fits the longest member name.
    routerOptions: { maxParamLength: 128 },
    frameworkErrors: sendError,
  })
  app.server.headersTimeout = 10_000
  // By default Node silently drops excess headers, which could hide Origin, If-Match or Content-Length.
  // The 16 KiB limit on their total size still applies.
  app.server.maxHeadersCount = 0
  // Respond to clients that half-close the connection after sending a request.
  Object.assign(app.server, { httpAllowHalfOpen: true })

  app.setErrorHandler(sendError)
  app.setNotFoundHandler(({ method, url }) => {
    throw new HttpError(404, 'ERR_ROUTE', `No route for ${method} ${url}`)
  })
  await app.register(websocket, { options: { maxPayload: 1024 } })
  restrictUpgrades(app, '/events')
  checkHostAndOrigin(app, allowedHosts)
  if (token !== undefined) requireToken(app, token, ['/health', '/ready'])
  serializePipelinedRequests(app)

  let draining = false
  app.addHook('onSend', (_request, reply, _payload, done) => {
    if (draining) reply.header('connection', 'close')
    done()
  })

  const { node } = service
  const metrics = new Metrics(service)
  app.register(statusRoutes, { service, metrics })
  app.register(eventRoutes, { feed: new EventFeed(node, { log: node.log }) })
  app.register(async (scope) => {
    scope.addHook('onRequest', (_request, _reply, done) => {
      if (draining) throw new HttpError(503, 'ERR_STOPPING', 'This node is shutting down', { applied: 'no' })
      if (node.status().state !== 'running') throw notReadyError(node)
      done()
    })
    await scope.register(keyRoutes, { node, metrics })
    await scope.register(clusterRoutes, { service })
  })

  await app.listen({ ...address })
  return {
    drain() {
      draining = true
    },
    async close() {
      await sleep(closeDelayMs)
      const timer = setTimeout(() => {
        app.server.closeAllConnections()
        for (const client of app.websocketServer.clients) client.terminate()
      }, closeTimeoutMs)
      timer.unref()
      await app.close()
    },
  }
}
