/** This node's local view of its peers: their addresses, their activity and the exchange of identities with them. */

import { isMember, memberIds } from '../../core/conf-state.ts'
import { describeCause } from '../../core/errors.ts'
import type { NodeId } from '../../core/types.ts'
import type { Hello } from './identity.ts'
import type { Log } from '../api/logger.ts'
import { emptyMembership, type Member, type Membership, membersOf } from '../state/membership.ts'
import type { ResolvedNodeOptions } from '../api/options.ts'
import type { RpcClient } from './rpc.ts'

export class Peers {
  readonly #options: ResolvedNodeOptions
  readonly #rpc: RpcClient
  readonly #log: Log
  #membership = emptyMembership
  readonly #seenAt = new Map<NodeId, number>()
  /** Includes the members that a joining node knows only from discovery, and former members. */
  readonly #names = new Map<NodeId, string>()
  readonly #addedAt = new Map<NodeId, number>()
  /** The earliest time for the next hello to each peer. */
  readonly #nextHelloAt = new Map<NodeId, number>()
  /** The time at which this node quiesced. From then on, a peer's silence does not count against it. */
  #pausedAt: number | null = null

  constructor(options: ResolvedNodeOptions, rpc: RpcClient, log: Log) {
    this.#options = options
    this.#rpc = rpc
    this.#log = log
  }

  /** Passes new and changed addresses to the transport, and releases former members. */
  update(membership: Membership): void {
    const before = this.#membership
    this.#membership = membership
    for (const id of memberIds(before.confState))
      if (!isMember(membership.confState, id)) this.#options.transport.releasePeer?.(id)
    for (const id of memberIds(membership.confState))
      if (!isMember(before.confState, id)) this.#addedAt.set(id, this.#options.clock.now())
    this.introduce(membersOf(membership).filter(({ id, address }) => address !== before.addresses.get(id)))
  }

  /** Passes addresses to the transport. Each is used until the membership records a new one. */
  introduce(members: readonly Omit<Member, 'role'>[]): void {
    const { id: self, group, transport } = this.#options
    for (const { id, name, address } of members) {
      this.#names.set(id, name)
      // A replica is reached through its host, whose name it has.
      const target = group === null ? address : name
      try {
        if (id !== self && target !== null) transport.setPeer?.(id, target, name)
      } catch (error) {
        // The address is in the log, so failing here would stop every node.
        this.#log('warn', `node ${name} has an invalid address "${address}": ${describeCause(error)}`, {
          err: error,
        })
      }
    }
  }

  /** Returns the name of a node, for messages. */
  nameOf(id: NodeId): string {
    return this.#names.get(id) ?? String(id)
  }

  recordMessage(peer: NodeId): void {
    this.#seenAt.set(peer, this.#now())
  }

  /** Makes a peer inactive until its next message. */
  forget(peer: NodeId): void {
    this.#seenAt.delete(peer)
  }

  pause(): void {
    this.#pausedAt = this.#now()
  }

  resume(): void {
    const pauseMs = this.#options.clock.now() - this.#now()
    for (const [peer, time] of this.#seenAt) this.#seenAt.set(peer, time + pauseMs)
    this.#pausedAt = null
  }

  /** Returns the time of the last message from the peer, or `-Infinity`. */
  lastSeen(peer: NodeId): number {
    return this.#seenAt.get(peer) ?? -Infinity
  }

  /** Returns whether a message from the peer arrived within two election timeouts. */
  isActive(peer: NodeId): boolean {
    return this.#now() - this.lastSeen(peer) < 2 * this.#options.electionTimeoutMs
  }

  /** Returns whether the peer became a member within two election timeouts. */
  isNew(peer: NodeId): boolean {
    const { clock, electionTimeoutMs } = this.#options
    return clock.now() - (this.#addedAt.get(peer) ?? -Infinity) < 2 * electionTimeoutMs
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

  #now(): number {
    return this.#pausedAt ?? this.#options.clock.now()
  }
}
