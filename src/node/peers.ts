/** This node's local view of its peers: their addresses, their activity and the exchange of identities with them. */

import { isMember, memberIds } from '../core/conf-state.ts'
import { describeCause } from '../core/errors.ts'
import type { NodeId } from '../core/types.ts'
import type { Hello } from './identity.ts'
import type { Log } from './logger.ts'
import type { Membership } from './membership.ts'
import type { ResolvedNodeOptions } from './options.ts'
import type { RpcClient } from './rpc.ts'

export class Peers {
  readonly #options: ResolvedNodeOptions
  readonly #rpc: RpcClient
  readonly #log: Log
  #members: readonly NodeId[] = []
  readonly #seenAt = new Map<NodeId, number>()
  /** The earliest time for the next hello to each peer. */
  readonly #nextHelloAt = new Map<NodeId, number>()

  constructor(options: ResolvedNodeOptions, rpc: RpcClient, log: Log) {
    this.#options = options
    this.#rpc = rpc
    this.#log = log
  }

  /** Passes the members' addresses to the transport, and releases former members. */
  update({ confState, addresses }: Membership): void {
    const { id: self, transport } = this.#options
    for (const id of this.#members) if (!isMember(confState, id)) transport.releasePeer?.(id)
    this.#members = memberIds(confState)
    for (const [id, address] of addresses) {
      try {
        if (id !== self) transport.setPeer?.(id, address)
      } catch (error) {
        // The address is in the log, so failing here would stop every node.
        this.#log('warn', `node ${id} has an invalid address "${address}": ${describeCause(error)}`, error)
      }
    }
  }

  recordMessage(peer: NodeId): void {
    this.#seenAt.set(peer, this.#options.clock.now())
  }

  /** Returns whether a message from the peer arrived within two election timeouts. */
  isActive(peer: NodeId): boolean {
    const { clock, electionTimeoutMs } = this.#options
    return clock.now() - (this.#seenAt.get(peer) ?? -Infinity) < 2 * electionTimeoutMs
  }

  /** Returns whether a hello may be sent. At most one is in flight per peer, and a pause follows each. */
  isHelloDue(peer: NodeId): boolean {
    const { id, clock, mixedCluster } = this.#options
    return !mixedCluster && peer !== id && clock.now() >= (this.#nextHelloAt.get(peer) ?? -Infinity)
  }

  /** Sends this node's hello and returns the peer's, or `null` if the request fails. */
  async exchangeHellos(peer: NodeId, hello: Hello): Promise<Hello | null> {
    const { clock, electionTimeoutMs, heartbeatIntervalMs } = this.#options
    this.#nextHelloAt.set(peer, Infinity)
    const response = await this.#rpc
      .request(peer, { type: 'hello', hello }, 4 * electionTimeoutMs)
      .catch(() => null)
    this.#nextHelloAt.set(peer, clock.now() + heartbeatIntervalMs)
    return response
  }
}
