import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import websocket from '@fastify/websocket'
import { fastify } from 'fastify'
import { EventFeed } from '../feed/event-feed.ts'
import { trackRecentEntries } from '../feed/recent-entries.ts'
import { explainQuorumLoss, HttpError, notReadyError, sendError } from './errors.ts'
import {
  allowLocalPages,
  checkHostAndOrigin,
  requireToken,
  restrictUpgrades,
  serializePipelinedRequests,
} from './guards.ts'
import type { Listener } from './listener.ts'
import { Metrics } from './metrics.ts'
import { clusterRoutes } from './routes/cluster.ts'
import { eventRoutes } from './routes/events.ts'
import { addFaultRoutes } from './routes/faults.ts'
import { keyRoutes } from './routes/keys.ts'
import { overviewRoutes } from './routes/overview.ts'
import { addRouteList } from './routes/route-list.ts'
import { statusRoutes } from './routes/status.ts'
import type { Service } from './service.ts'

export interface HttpServer {
  /**
   * Closes each connection after its next response, and gives clients time to reconnect elsewhere. Then
   * rejects cluster requests with 503.
   */
  drain(): Promise<void>
  /** Stops listening and closes all connections. */
  close(): Promise<void>
}

const drainMs = 500
/**
 * Time for requests already on the wire to get a 503. A connection reset would leave their outcome unknown.
 */
const closeDelayMs = 100
const closeTimeoutMs = 500

/**
 * Serves the HTTP API of `service` on the port of `listener`.
 * @param allowedHosts - names to accept in the Host header, besides `localhost` and IP addresses
 * @param token - the token that clients must send, if any
 */
export async function startHttpServer(
  service: Service,
  listener: Listener,
  allowedHosts: readonly string[],
  token?: string,
): Promise<HttpServer> {
  const app = fastify({
    serverFactory: () => listener.server,
    bodyLimit: 64 * 1024,
    // Reject unknown fields: dropping a misspelled precondition would make a write unconditional.
    ajv: { customOptions: { removeAdditional: false, coerceTypes: false } },
    frameworkErrors: sendError,
  })

  app.setErrorHandler(sendError)
  app.setNotFoundHandler(({ method, url }) => {
    throw new HttpError(404, 'ERR_ROUTE', `No route for ${method} ${url}`)
  })

  await app.register(websocket, { options: { maxPayload: 1024 } })
  restrictUpgrades(app, '/events')
  checkHostAndOrigin(app, allowedHosts)
  allowLocalPages(app)
  if (token !== undefined) requireToken(app, token, ['/health', '/ready'])
  serializePipelinedRequests(app)

  let state: 'serving' | 'draining' | 'stopping' = 'serving'
  app.addHook('onSend', (_request, reply, _payload, done) => {
    if (state !== 'serving') reply.header('connection', 'close')
    done()
  })

  const { node, injector } = service
  addRouteList(app)
  if (injector !== undefined) addFaultRoutes(app, injector)
  const metrics = new Metrics(service)
  app.register(statusRoutes, { service, metrics })
  app.register(eventRoutes, {
    feed: new EventFeed(node, {
      recentEntries: trackRecentEntries(node),
      now: () => (injector?.clock ?? performance).now(),
    }),
  })

  app.register(async (scope) => {
    scope.setErrorHandler((error, request, reply) =>
      sendError(explainQuorumLoss(error, node), request, reply),
    )
    scope.addHook('onRequest', (_request, _reply, done) => {
      if (state === 'stopping')
        throw new HttpError(503, 'ERR_STOPPING', 'This node is shutting down', { applied: 'no' })
      if (node.status().state !== 'running') throw notReadyError(node)
      done()
    })
    await scope.register(keyRoutes, { node, metrics })
    await scope.register(clusterRoutes, { service })
    await scope.register(overviewRoutes, { service })
  })

  await app.ready()
  listener.api = (request, response) => app.routing(request, response)
  return {
    async drain() {
      state = 'draining'
      await sleep(drainMs)
      state = 'stopping'
    },
    async close() {
      await sleep(closeDelayMs)
      const timer = setTimeout(() => {
        app.server.closeAllConnections()
        for (const client of app.websocketServer.clients) client.terminate()
      }, closeTimeoutMs)
      timer.unref()
      await Promise.all([once(app.server.close(), 'close'), app.close()])
    },
  }
}
