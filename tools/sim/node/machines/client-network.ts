/**
 * The connections between one client and the members, on virtual time. Like TCP, they lose messages only by
 * breaking.
 */

import type { ClientTransport } from '../../../../src/client/member-connection.ts'
import type { Channel, ChannelListener } from '../../../../src/client/protocol.ts'
import type { Encoded } from '../../../../src/common/encoding/encoded.ts'
import { ClientConnection, type ServingMember } from '../../../../src/node/clients/service.ts'
import type { VirtualClock, VirtualTime } from '../../common/env/virtual-clock.ts'

export interface Server {
  readonly member: ServingMember
  readonly clock: VirtualClock
}

/**
 * Returns the delay of a message in milliseconds, or breaks the connection. Neither end is told that it was
 * `cut`.
 */
export type Route = (message: string, direction: 'request' | 'response') => number | 'cut' | 'reset'

/** As in the TCP transport. */
const pingIntervalMs = 500
const maxSilentPings = 4

export class ClientNetwork implements ClientTransport {
  route: Route = () => 1
  /**
   * The member's end of the latest connection. Raising its `queuedBytes` makes the client appear to read
   * slowly.
   */
  memberEnd: { queuedBytes: number; offer?: Channel['offer'] } = { queuedBytes: 0 }
  readonly #time: VirtualTime
  readonly #clock: VirtualClock
  readonly #servers: () => ReadonlyMap<string, Server>

  /** @param servers - returns the members by address. Those that have crashed do not respond */
  constructor(time: VirtualTime, clock: VirtualClock, servers: () => ReadonlyMap<string, Server>) {
    this.#time = time
    this.#clock = clock
    this.#servers = servers
  }

  resolve(): Promise<readonly string[]> {
    const addresses = [...this.#servers().keys()]
    return Promise.resolve(addresses.length > 0 ? addresses : ['nowhere'])
  }

  dial(address: string, listener: ChannelListener): Channel {
    const server = this.#servers().get(address)
    if (server === undefined) {
      const close = this.#clock.setTimer(1, () =>
        listener.onClose(new Error(`${address} refuses connections`)),
      )
      return { queuedBytes: 0, send() {}, close }
    }
    let isBroken = false
    const pipe = (direction: 'request' | 'response', to: () => End) => {
      const sender = direction === 'request' ? this.#clock : server.clock
      let arrivesAt = 0
      return (message: Encoded): void => {
        const text = typeof message === 'string' ? message : Buffer.from(message).toString()
        const delayMs = isBroken ? 'cut' : this.route(text, direction)
        const { scheduler } = this.#time
        if (delayMs === 'reset') for (const end of [near, far]) scheduler.after(1000, () => end.receive(fin))
        if (typeof delayMs === 'string') return void (isBroken = true)
        arrivesAt = Math.max(arrivesAt + 1, sender.reached + Math.ceil(1000 * delayMs))
        scheduler.after(arrivesAt - scheduler.now, () => to().receive(message))
      }
    }
    const near: End = new End(
      this.#clock,
      pipe('request', () => far),
      () => listener,
    )
    const far: End = new End(
      server.clock,
      pipe('response', () => near),
      () => connection,
    )
    const connection = new ClientConnection(server.member, far, { name: 'simulated', authorize() {} })
    this.memberEnd = far
    return near
  }
}

const ping = ''
const fin = 'FIN'

class End implements Channel {
  queuedBytes = 0
  readonly #clock: VirtualClock
  readonly #write: (message: Encoded) => void
  readonly #listener: () => ChannelListener
  #silentPings = 0
  #isClosed = false

  constructor(clock: VirtualClock, write: (message: Encoded) => void, listener: () => ChannelListener) {
    this.#clock = clock
    this.#write = write
    this.#listener = listener
    clock.setTimer(pingIntervalMs, () => this.#tick())
  }

  send(message: Encoded): void {
    if (!this.#isClosed) this.#write(message)
  }

  close(): void {
    this.send(fin)
    this.#isClosed = true
  }

  receive(message: Encoded): void {
    this.#clock.dispatch(() => {
      this.#silentPings = 0
      if (message === fin) this.#fail('the other end has closed the connection')
      else if (message !== ping && !this.#isClosed) this.#listener().onMessage(message)
    })
  }

  #tick(): void {
    if (++this.#silentPings > maxSilentPings) this.#fail('the other end is silent')
    this.send(ping)
    if (!this.#isClosed) this.#clock.setTimer(pingIntervalMs, () => this.#tick())
  }

  #fail(problem: string): void {
    if (this.#isClosed) return
    this.close()
    this.#listener().onClose(new Error(problem))
  }
}
