/** A TCP proxy that injects network faults, with one port for each ordered pair of nodes. */

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

/** The connections that node `from` opens to node `to`. */
export interface Link {
  readonly from: number
  readonly to: number
}

export interface ProxiedLink extends Link {
  readonly port: number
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

/** Returns the `kv start` argument that routes a node's outbound connections through the proxy. */
export function dialArgument(links: readonly ProxiedLink[], id: number): string {
  const peers = links.filter(({ from }) => from === id).map(({ to, port }) => `${to}=127.0.0.1:${port}`)
  return `--dial=${peers.join(',')}`
}

export class FaultProxy {
  readonly #links = new Map<string, LinkProxy>()

  listen(ids: readonly number[], raftPort: (id: number) => number): Promise<ProxiedLink[]> {
    return Promise.all(
      allLinks(ids).map(async ({ from, to }) => {
        const proxy = new LinkProxy(raftPort(to))
        this.#links.set(`${from}-${to}`, proxy)
        return { from, to, port: await proxy.listen() }
      }),
    )
  }

  setLinks(links: readonly Link[], state: LinkState): void {
    for (const { from, to } of links) this.#links.get(`${from}-${to}`)?.setState(state)
  }

  close(): void {
    for (const proxy of this.#links.values()) proxy.close()
  }
}

class LinkProxy {
  readonly #targetPort: number
  readonly #server = createServer((socket) => this.#accept(socket))
  readonly #sockets = new Set<Socket>()
  #state: LinkState = { mode: 'open' }

  constructor(targetPort: number) {
    this.#targetPort = targetPort
  }

  async listen(): Promise<number> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    return (this.#server.address() as AddressInfo).port
  }

  setState(state: LinkState): void {
    this.#state = state
    for (const socket of this.#sockets) this.#applyState(socket)
  }

  close(): void {
    this.#server.close()
    this.setState({ mode: 'reset' })
  }

  #applyState(socket: Socket): void {
    if (this.#state.mode === 'reset') socket.destroy()
    else if (this.#state.mode === 'stalled') socket.pause()
    else socket.resume()
  }

  #accept(client: Socket): void {
    if (this.#state.mode === 'reset') {
      client.destroy()
      return
    }
    const upstream = connect(this.#targetPort, '127.0.0.1')
    this.#forward(client, upstream)
    this.#forward(upstream, client)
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
      destination.destroy()
    })
    source.setNoDelay(true)
    this.#sockets.add(source)
    this.#applyState(source)
  }
}
