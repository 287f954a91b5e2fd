/**
 * Routes each link through its own `TcpProxy`, with one port in front of each node. By default it reads the
 * dialer's name from the handshake, so the nodes must use neither a secret nor TLS.
 */

import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { decodeHello, type Hello, readHandshake } from '../../../../../src/transport/tcp/handshake.ts'
import { type ProxyState, TcpProxy } from '../../../../../tools/support/tcp-proxy.ts'
import { nodeName } from '../../cli/local-node.ts'

/** The connections that node `from` opens to node `to`. */
export interface Link {
  readonly from: number
  readonly to: number
}

export type SetLinks = (links: readonly Link[], state: ProxyState) => void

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
  readonly #links = new Map<string, TcpProxy>()
  readonly #raftPorts = new Map<number, number>()
  readonly #identify: ((client: Socket) => string) | undefined

  /** @param identify - returns the dialer's name, for connections whose handshake is encrypted */
  constructor(identify?: (client: Socket) => string) {
    this.#identify = identify
  }

  /** Returns the addresses by name that make the nodes connect through the proxy. */
  async listen(ids: readonly number[], raftPort: (id: number) => number): Promise<Record<string, string>> {
    const members = ids.map(async (id) => {
      const server = createServer((client) => this.#accept(client, id))
      this.#raftPorts.set(id, raftPort(id))
      this.#servers.push(server)
      await once(server.listen(0, '127.0.0.1'), 'listening')
      return [nodeName(id), `127.0.0.1:${(server.address() as AddressInfo).port}`] as const
    })
    return Object.fromEntries(await Promise.all(members))
  }

  setLinks(links: readonly Link[], state: ProxyState): void {
    for (const { from, to } of links) this.#link(nodeName(from), to).setState(state)
  }

  close(): void {
    for (const server of this.#servers) server.close()
    for (const link of this.#links.values()) link.close()
  }

  #accept(client: Socket, to: number): void {
    if (this.#identify !== undefined) return this.#link(this.#identify(client), to).forward(client)
    const route = (hello: Buffer, rest: Buffer): void => {
      client.unshift(Buffer.concat([hello, rest]))
      this.#link((decodeHello(hello) as Hello).name, to).forward(client)
    }
    readHandshake(client, route, () => client.destroy())
  }

  #link(from: string, to: number): TcpProxy {
    const link = this.#links.get(`${from}-${to}`) ?? new TcpProxy(this.#raftPorts.get(to) as number)
    this.#links.set(`${from}-${to}`, link)
    return link
  }
}
