/** Connects a client to the members of a test cluster. */

import type { ClientTransport } from '../client/member-connection.ts'
import type { Channel, ChannelListener } from '../client/protocol.ts'
import { ClientConnection, type ServingMember } from '../node/clients/service.ts'
import type { MemNetwork } from '../transport/mem-transport.ts'

export interface Members {
  names(): readonly string[]
  /**
   * Returns the latest node of that name, which may have stopped. Its `stopListeners` are called when it
   * stops.
   */
  find(name: string): (ServingMember & { readonly stopListeners: Set<() => void> }) | undefined
}

/** Like TCP, a connection delivers messages in order, and loses one only by closing. */
export function clientTransport(name: string, network: MemNetwork, members: Members): ClientTransport {
  function dial(address: string, client: ChannelListener): Channel {
    const member = members.find(address)
    const openEnds = new Map([[name, client]])

    function disconnect(): void {
      const listeners = [...openEnds.values()]
      openEnds.clear()
      member?.stopListeners.delete(disconnect)
      for (const listener of listeners) listener.onClose(new Error(`${name} has no connection to ${address}`))
    }

    function channel(from: string, to: string): Channel {
      // The network may reorder its callbacks, so each of them runs the oldest delivery.
      const deliveries: (() => void)[] = []
      const enqueue = (deliver: () => void): void => {
        deliveries.push(deliver)
        network.schedule(() => (network.isCut(from, to) ? disconnect() : deliveries.shift()?.()))
      }
      return {
        queuedBytes: 0,
        send: (message) => enqueue(() => openEnds.get(to)?.onMessage(message)),
        close() {
          openEnds.delete(from)
          enqueue(disconnect)
        },
      }
    }

    if (member === undefined || member.node.health() === 'stopped') network.schedule(disconnect)
    else {
      openEnds.set(address, new ClientConnection(member, channel(address, name), { name, authorize() {} }))
      member.stopListeners.add(disconnect)
    }
    return channel(name, address)
  }

  return { dial, resolve: () => Promise.resolve(members.names()) }
}
