/** `/events`: the feed of the node over WebSocket. Clients listen; what they say is none of our business. */

import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import type { EventFeed, FeedCursor } from 'quorate/events'
import { type WebSocket, WebSocketServer } from 'ws'
import { writeAnswer } from './answer.ts'
import { isWelcome } from './origin.ts'
import { badRequest, fromElsewhere, Problem } from './problem.ts'
import { readTarget } from './request.ts'

/** Most clients at a time, and how often each is asked whether it is still there. */
const maxClients = 64
const pingMs = 15_000

/** Does it ask for events? Whatever else a client would like to speak is not spoken here. */
export function isForEvents({ url = '', headers }: IncomingMessage): boolean {
  return readTarget(url).path === '/events' && headers.upgrade?.toLowerCase() === 'websocket'
}

interface Asked {
  readonly types: readonly string[] | null
  readonly after: FeedCursor | null
}

/** Serves `/events` until it is closed. */
export class EventSockets {
  readonly #sockets = new WebSocketServer({ noServer: true, maxPayload: 1024, perMessageDeflate: false })
  readonly #feed: EventFeed
  readonly #own: string
  readonly #pings: ReturnType<typeof setInterval>
  readonly #silent = new WeakSet<WebSocket>()

  /** @param own - where clients reach this node */
  constructor(feed: EventFeed, own: string) {
    this.#feed = feed
    this.#own = own
    this.#pings = setInterval(() => {
      this.#ping()
    }, pingMs).unref()
  }

  close(): void {
    clearInterval(this.#pings)
    this.#feed.close()
    this.#sockets.close()
    // Who does not answer the goodbye would hold up the end.
    setTimeout(() => {
      for (const client of this.#sockets.clients) client.terminate()
    }, 500).unref()
  }

  /** Takes over a connection that asks for events. */
  take(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    socket.on('error', () => {})
    const asked = readQuery(new URLSearchParams(request.url?.split('?', 2)[1]))
    const refusal = this.#refusal(request, asked)
    if (refusal !== null) {
      writeAnswer(socket, refusal.answer(), true)
      socket.end()
      return
    }
    this.#sockets.handleUpgrade(request, socket, head, (client) => {
      this.#serve(client, asked as Asked)
    })
  }

  #refusal(request: IncomingMessage, asked: Asked | null): Problem | null {
    if (asked === null)
      return badRequest(
        'ERR_EVENTS',
        'This is no place in the events',
        'Pass both life and after, as they came',
      )
    if (!isWelcome(request.headers.origin, request.headers.host, this.#own)) return fromElsewhere()
    if (this.#sockets.clients.size < maxClients) return null
    return new Problem(503, 'ERR_BUSY', `${maxClients} clients listen already`, 'Ask another node', {
      headers: { 'retry-after': '1' },
    })
  }

  #serve(client: WebSocket, asked: Asked): void {
    client.on('error', () => {
      client.terminate()
    })
    client.on('pong', () => this.#silent.delete(client))
    client.on('message', () => {
      client.close(1008, 'only listen')
    })
    const close = this.#feed.open(
      {
        write: (line, written) => {
          client.send(line, written)
        },
        end: () => {
          client.close(1001, 'no more events')
        },
      },
      asked,
    )
    client.on('close', close)
  }

  /** Who has gone without a word would be sent to for ever. */
  #ping(): void {
    for (const client of this.#sockets.clients) {
      if (this.#silent.has(client)) client.terminate()
      this.#silent.add(client)
      client.ping()
    }
  }
}

function readQuery(query: URLSearchParams): Asked | null {
  const types = query.get('types')?.split(',') ?? null
  const after = query.get('after')
  if (after === null) return { types, after: null }
  const life = query.get('life')
  // Number('') is 0, and Number('1e3') is 1,000.
  if (life === null || !/^\d{1,15}$/.test(after)) return null
  return { types, after: { life, sequence: Number(after) } }
}
