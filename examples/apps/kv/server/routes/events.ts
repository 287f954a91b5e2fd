import type { WebSocket } from '@fastify/websocket'
import type { FastifyPluginCallback } from 'fastify'
import type { EventFeed } from '../../feed/event-feed.ts'
import { HttpError } from '../errors.ts'
import { digits } from './schemas.ts'

const maxClients = 64
const pingIntervalMs = 15_000
/**
 * A ping waits behind the lines in the socket buffers, which a slow reader can take longer than the interval
 * to read. With pings between the lines, a reader keeps responding for as long as it makes progress.
 */
const linesPerPing = 100

/** Registers `/events`, which streams the node's event feed over a read-only WebSocket. */
export const eventRoutes: FastifyPluginCallback<{ feed: EventFeed }> = (app, { feed }, done) => {
  app.route<{ Querystring: { types?: string; incarnation?: string; after?: string } }>({
    method: 'GET',
    url: '/events',
    schema: {
      querystring: {
        type: 'object',
        properties: { types: { type: 'string' }, incarnation: { type: 'string' }, after: digits },
        dependencies: { after: ['incarnation'] },
      },
    },
    preHandler(_request, _reply, next) {
      if (app.websocketServer.clients.size >= maxClients)
        throw new HttpError(503, 'ERR_BUSY', `The limit of ${maxClients} event subscribers is reached`)
      next()
    },
    handler(_request, reply) {
      reply.header('upgrade', 'websocket')
      throw new HttpError(426, 'ERR_UPGRADE', '/events requires a WebSocket connection')
    },
    wsHandler(client, { query: { types, incarnation = '', after } }) {
      let lines = 0
      const unsubscribe = feed.open(
        {
          write(line, callback) {
            client.send(line, callback)
            if (++lines % linesPerPing === 0) client.ping()
          },
          end: () => client.close(1001, 'feed closed'),
        },
        {
          types: types?.split(','),
          after: after === undefined ? undefined : { incarnation, sequence: Number(after) },
        },
      )
      client.on('close', unsubscribe)
      client.on('message', () => client.close(1008, 'feed is read-only'))
      terminateIfUnresponsive(client)
    },
  })

  app.addHook('onClose', () => feed.close())
  done()
}

function terminateIfUnresponsive(client: WebSocket): void {
  let awaitingPong = false
  const timer = setInterval(() => {
    if (awaitingPong) client.terminate()
    else client.ping()
    awaitingPong = true
  }, pingIntervalMs).unref()
  client.on('pong', () => (awaitingPong = false))
  client.on('close', () => clearInterval(timer))
}
