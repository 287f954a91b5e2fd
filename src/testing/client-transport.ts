/** Connects a client to the members of a test cluster. */

import type { ClientTransport } from '../client/member-connection.ts'
import type { Channel, ChannelListener } from '../client/protocol.ts'
import type { KeyState, Permissions } from '../node/clients/permissions.ts'
import { ClientConnection, type ServingMember } from '../node/clients/service.ts'
import type { MemNetwork } from '../transport/mem-transport.ts'

export interface TestMember extends ServingMember {
  /** The cluster calls these listeners when the node stops. */
  readonly stopListeners: Set<() => void>
  readonly permissions: Permissions | null
  readonly keys: KeyState
}

export interface Members {
  names(): readonly string[]
  /** Returns the latest node of that name, which may have stopped. */
  find(name: string): TestMember | undefined
}

type End = 'client' | 'member'

/** As with TCP, a connection delivers messages in order, and loses them only by closing. */
export function clientTransport(name: string, network: MemNetwork, members: Members): ClientTransport {
  function dial(address: string, client: ChannelListener): Channel {
    const member = members.find(address)
    const openEnds = new Map<End, ChannelListener>([['client', client]])
    const addresses = { client: name, member: address }

    function disconnect(error = new Error(`${name} has no connection to ${address}`)): void {
      const listeners = [...openEnds.values()]
      openEnds.clear()
      member?.stopListeners.delete(disconnect)
      for (const listener of listeners) listener.onClose(error)
    }

    function channel(from: End, to: End): Channel {
      // The network may reorder its callbacks, so each callback runs the oldest delivery instead of its own.
      const deliveries: (() => void)[] = []
      const enqueue = (deliver: () => void): void => {
        deliveries.push(deliver)
        network.schedule(() =>
          network.isCut(addresses[from], addresses[to]) ? disconnect() : deliveries.shift()?.(),
        )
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

    // `admit` returns an error if the client may not connect.
    const checkRequest = member?.permissions?.admit([name], member.machines, member.keys)
    if (member === undefined || member.node.health() === 'stopped') network.schedule(() => disconnect())
    else if (checkRequest instanceof Error) {
      const { log } = member.config
      network.schedule(() => {
        if (network.isCut(name, address) || network.isCut(address, name)) return disconnect()
        log('warn', checkRequest.message, { err: checkRequest })
        disconnect(checkRequest)
      })
    } else {
      // Unlike over TCP, `authorize` does not refuse a revoked name.
      const caller = { name, checkRequest, authorize() {} }
      openEnds.set('member', new ClientConnection(member, channel('member', 'client'), caller))
      member.stopListeners.add(disconnect)
    }
    return channel('client', 'member')
  }

  return { dial, resolve: () => Promise.resolve(members.names()) }
}
