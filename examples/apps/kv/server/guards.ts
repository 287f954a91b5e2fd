/** Checks that apply to every request before it reaches a route. */

import { createHash, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { isIP, type Socket } from 'node:net'
import type { FastifyInstance } from 'fastify'
import { isLoopback } from '../address.ts'
import { tokenVariable } from '../token.ts'
import { HttpError } from './errors.ts'

const upgradeTimeoutMs = 1000
const maxQueuedRequests = 128

/**
 * Requires `Authorization: Bearer <token>` on all routes except `openRoutes`. A browser cannot set headers on
 * a WebSocket, so it may offer the subprotocols `bearer` and the percent-encoded token instead. A query
 * parameter would end up in the logs of proxies.
 */
export function requireToken(app: FastifyInstance, token: string, openRoutes: readonly string[]): void {
  // Hashes have equal lengths, so the time of the comparison reveals nothing about the token.
  const hash = (text: string): Buffer => createHash('sha256').update(text).digest()
  const expected = hash(encodeURIComponent(token))

  app.addHook('onRequest', ({ headers, routeOptions }, reply, done) => {
    if (openRoutes.includes(routeOptions.url ?? '')) return done()
    const bearer = /^Bearer +(.+)$/i.exec(headers.authorization ?? '')?.[1]
    const received =
      bearer === undefined
        ? /^bearer, *(.+)$/.exec(headers['sec-websocket-protocol'] ?? '')?.[1]
        : encodeURIComponent(bearer)
    if (received !== undefined && timingSafeEqual(hash(received), expected)) return done()
    reply.header('www-authenticate', 'Bearer')
    throw new HttpError(
      401,
      'ERR_TOKEN',
      `The API token is ${received === undefined ? 'missing' : 'wrong'}`,
      {
        fix: `Set ${tokenVariable} or --token-file to the cluster's token, or send "Authorization: Bearer TOKEN"`,
      },
    )
  })
}

/**
 * Keeps foreign web pages from using the API through a visitor's browser.
 *
 * The Origin check stops cross-origin requests. The Host check stops DNS rebinding, where an attacker
 * points their own domain at this server: those requests are same-origin and may have no Origin header.
 * IP addresses cannot be rebound, so they are always allowed as Host.
 */
export function checkHostAndOrigin(app: FastifyInstance, allowedHosts: readonly string[]): void {
  const allowed = new Set(['localhost', ...allowedHosts.map((name) => name.toLowerCase())])
  const isAllowedHost = (name: string): boolean => isIP(name) !== 0 || allowed.has(name)

  app.addHook('onRequest', ({ headers: { host, origin } }, _reply, done) => {
    if (host !== undefined && !isAllowedHost(hostname(`http://${host}`))) {
      throw new HttpError(403, 'ERR_HOST', `Host '${host}' is not allowed`, {
        fix: 'Use an IP address, or start the node with --allow-host',
      })
    }
    if (origin !== undefined && !isLoopback(hostname(origin)) && origin.replace(/^https?:\/\//, '') !== host)
      throw new HttpError(403, 'ERR_ORIGIN', `Origin '${origin}' is not allowed`)
    done()
  })
}

/**
 * Lets pages on loopback origins, such as the visualizer, read responses, change keys and inject faults
 * (CORS). It must precede `requireToken`, because a preflight request has no credentials.
 */
export function allowLocalPages(app: FastifyInstance): void {
  app.addHook('onRequest', ({ method, headers: { origin } }, reply, done) => {
    if (origin === undefined || !isLoopback(hostname(origin))) return done()
    reply.headers({ 'access-control-allow-origin': origin, vary: 'origin' })
    if (method !== 'OPTIONS') return done()
    reply
      .code(204)
      .headers({
        'access-control-allow-methods': 'PUT, PATCH, DELETE',
        'access-control-allow-headers': 'content-type, if-match, if-none-match',
      })
      .send()
  })
}

/** Returns the URL's host name without IPv6 brackets, or an empty string for an invalid URL. */
function hostname(url: string): string {
  return URL.canParse(url) ? new URL(url).hostname.replace(/^\[(.*)\]$/, '$1') : ''
}

/**
 * Allows protocol upgrades on `path` only. Node detaches its HTTP parser and timeouts from a socket
 * that requests an upgrade, so that socket must either become a WebSocket or be destroyed.
 */
export function restrictUpgrades(app: FastifyInstance, path: string): void {
  app.addHook('onRequest', (request, reply, done) => {
    if (request.ws) {
      reply.header('connection', 'close')
      if (request.routeOptions.url !== path) {
        throw new HttpError(400, 'ERR_UPGRADE', `Only ${path} supports a protocol upgrade`, {
          fix: 'Use HTTP/1.1 without an Upgrade header',
        })
      }
    }
    done()
  })

  // The plugin destroys a rejected socket in a hook, but hooks do not run for a malformed URL or for
  // an upgrade that is pipelined behind another request.
  const upgraded = new WeakSet<IncomingMessage>()
  app.websocketServer.on('connection', (_client, request) => upgraded.add(request))
  app.server.on('upgrade', (request, socket) => {
    setTimeout(() => {
      if (!upgraded.has(request)) socket.destroy()
    }, upgradeTimeoutMs)
  })
}

/**
 * Runs the pipelined requests of a connection one at a time (RFC 9112 §9.3.2). Node runs them
 * concurrently, which would let a DELETE overtake the PUT before it.
 */
export function serializePipelinedRequests(app: FastifyInstance): void {
  const queues = new WeakMap<Socket, { length: number }>()
  app.addHook('onRequest', async ({ socket }, reply) => {
    // Node assigns the socket to a response once all earlier responses have been sent.
    if (reply.raw.socket !== null) return
    const queue = queues.get(socket) ?? { length: 0 }
    queues.set(socket, queue)
    if (++queue.length > maxQueuedRequests) socket.destroy()
    await once(reply.raw, 'socket')
    queue.length--
  })
}
