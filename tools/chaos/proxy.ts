/**
 * A TCP proxy that injects network faults, with one port in front of each node. By default it reads the dialer's name
 * from the handshake, so the nodes must use neither a secret nor TLS.
 */

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { nodeName } from '../../examples/apps/kv/cli/local-node.ts'
import { decodeHello, type Hello, readHandshake } from '../../src/transport/tcp/handshake.ts'

/** The connections that node `from` opens to node `to`. */
export interface Link {
  readonly from: number
  readonly to: number
}

export interface LinkState {
  /** `reset` closes connections. `stalled` keeps them open but forwards nothing. */
  readonly mode: 'open' | 'reset' | 'stalled'
  /** Mean delay of each chunk, with ±50% jitter. */
  readonly delayMs?: number
}

export type SetLinks = (links: readonly Link[], state: LinkState) => void

export function allLinks(ids: readonly number[]): Link[] {
  return ids.flatMap((from) => ids.filter((to) => to !== from).map((to) => ({ from, to })))
}

/** Formats the result of {@link FaultProxy.listen} as an argument of `kv start`. */
export function membersFlag(members: Readonly<Record<string, string>>): string {
  return `--members=${Object.entries(members)
    .map((member) => member.join('='))
    .join(',')}`
}

export class FaultProxy {
  readonly #servers: Server[] = []
  readonly #links = new Map<string, LinkProxy>()
  readonly #identify: ((client: Socket) => string) | undefined

  /** @param identify - returns the dialer's name, for connections whose handshake is encrypted */
  constructor(identify?: (client: Socket) => string) {
    this.#identify = identify
  }

  /** Returns the addresses by name that make the nodes connect through the proxy. */
  async listen(ids: readonly number[], raftPort: (id: number) => number): Promise<Record<string, string>> {
    const members = ids.map(async (id) => {
      const server = createServer((client) => this.#accept(client, id, raftPort(id)))
      this.#servers.push(server)
      await once(server.listen(0, '127.0.0.1'), 'listening')
      return [nodeName(id), `127.0.0.1:${(server.address() as AddressInfo).port}`] as const
    })
    return Object.fromEntries(await Promise.all(members))
  }

  setLinks(links: readonly Link[], state: LinkState): void {
    for (const { from, to } of links) this.#link(nodeName(from), to).setState(state)
  }

  close(): void {
    for (const server of this.#servers) server.close()
    for (const link of this.#links.values()) link.setState({ mode: 'reset' })
  }

  #accept(client: Socket, to: number, port: number): void {
    if (this.#identify !== undefined) return this.#link(this.#identify(client), to).add(client, port)
    const route = (hello: Buffer, rest: Buffer): void => {
      client.unshift(Buffer.concat([hello, rest]))
      this.#link((decodeHello(hello) as Hello).name, to).add(client, port)
    }
    readHandshake(client, route, () => client.destroy())
  }

  #link(from: string, to: number): LinkProxy {
    const link = this.#links.get(`${from}-${to}`) ?? new LinkProxy()
    this.#links.set(`${from}-${to}`, link)
    return link
  }
}

class LinkProxy {
  readonly #sockets = new Set<Socket>()
  #state: LinkState = { mode: 'open' }

  add(client: Socket, port: number): void {
    if (this.#state.mode === 'reset') {
      client.destroy()
      return
    }
    const upstream = connect(port, '127.0.0.1')
    this.#forward(client, upstream)
    this.#forward(upstream, client)
  }

  setState(state: LinkState): void {
    this.#state = state
    for (const socket of this.#sockets) this.#applyState(socket)
  }

  #applyState(socket: Socket): void {
    if (this.#state.mode === 'reset') socket.destroy()
    else if (this.#state.mode === 'stalled') socket.pause()
    else socket.resume()
  }

  #forward(source: Socket, destination: Socket): void {
    const deliver = async (chunk: Buffer, dueAt: number): Promise<void> => {
      const waitMs = dueAt - performance.now()
      if (waitMs > 0) await sleep(waitMs)
      if (!destination.destroyed && !destination.write(chunk)) source.pause()
    }
    // Chain the writes so that jitter never reorders the byte stream.
    let lastWrite = Promise.resolve()
    source.on('data', (chunk: Buffer) => {
      const dueAt = performance.now() + (this.#state.delayMs ?? 0) * (0.5 + Math.random())
      lastWrite = lastWrite.then(() => deliver(chunk, dueAt))
    })
    destination.on('drain', () => this.#applyState(source))
    source.on('error', () => destination.destroy())
    source.on('close', () => {
      this.#sockets.delete(source)
      // The response to a discovery is followed at once by the end of the connection.
      void lastWrite.then(() => destination.destroySoon())
    })
    source.setNoDelay(true)
    this.#sockets.add(source)
    this.#applyState(source)
  }
}
