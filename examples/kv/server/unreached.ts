/** Why a new member gets nothing: mostly nobody answers at its address, and only the transport knows that. */

import { setTimeout as pause } from 'node:timers/promises'
import type { TcpPeerStatus } from 'quorate/tcp'
import { formatAddress, parseAddress } from '../arguments.ts'
import { NodeClient } from '../client/client.ts'
import type { Service } from './service.ts'
import type { NodeStatus } from './status.ts'

/** Twice this is less than the half second that `members` waits longer than the node. */
const patienceMs = 200

/** That nobody answers where the leader looks for a node; `null` if somebody does, or it is not known. */
export async function unreached(service: Service, id: number): Promise<string | null> {
  const end = performance.now() + patienceMs
  for (;;) {
    const peer = (await peersOfLeader(service)).find((one) => one.id === id)
    if (peer === undefined || peer.address === null || peer.isConnected) return null
    if (peer.lastError !== null)
      return `Nobody answers as node ${id} at ${formatAddress(peer.address)} (${peer.lastError})`
    // The first attempt is still under way.
    if (performance.now() >= end) return null
    await pause(20)
  }
}

/** A follower has nothing to say to the new one: its own connections tell nothing. */
async function peersOfLeader({ node, machine, transport }: Service): Promise<readonly TcpPeerStatus[]> {
  if (node.leader === node.id) return transport.status()
  const at = node.leader === null ? null : parseAddress(machine.nodes.get(node.leader) ?? '')
  if (at === null) return []
  const leader = new NodeClient(at)
  try {
    const { body } = await leader.ask({ method: 'GET', path: '/status' }, patienceMs)
    const { id, peers } = JSON.parse(body.toString()) as NodeStatus
    return id === node.leader ? peers : []
  } catch {
    return []
  } finally {
    leader.close()
  }
}
