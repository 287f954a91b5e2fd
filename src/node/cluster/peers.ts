/** This node's local view of its peers: their addresses, and whether they are active. */

import { isMember, memberIds } from '../../core/conf-state.ts'
import { describeCause } from '../../core/errors.ts'
import type { NodeId } from '../../core/types.ts'
import type { Member } from '../api/members.ts'
import type { Config } from '../runtime/config.ts'
import type { CoreHandle } from '../runtime/core-handle.ts'
import type { Lifecycle } from '../runtime/lifecycle.ts'
import { emptyMembership, type Membership, membersOf } from '../state/membership.ts'
import type { Revocations } from './revocations.ts'

type Options = Config<'id' | 'clock' | 'log' | 'transport' | 'addressOf' | 'electionTimeoutMs'>

interface Parts {
  readonly lifecycle: Lifecycle
  readonly core: Pick<CoreHandle, 'leader'>
  readonly revocations: Pick<Revocations, 'add'>
}

/** The number of election timeouts without a leader after which a quorum is presumed lost. It allows for two split votes. */
export const noQuorumTimeouts = 5

export class Peers {
  readonly #options: Options
  readonly #parts: Parts
  /** The membership whose addresses the transport has. */
  #membership = emptyMembership
  /** The time of each peer's last message, or `Infinity` while the peer is covered. */
  readonly #seenAt = new Map<NodeId, number>()
  /** Includes the members that a joining node knows only from discovery, and former members. */
  readonly #names = new Map<NodeId, string>()
  readonly #addedAt = new Map<NodeId, number>()
  /** The time since which the node has had no active leader, or `null` while it has one or takes no part. */
  #leaderlessSince: number | null = null
  #needsNoLeader = false

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
  }

  /** The leader, unless this node has not heard from it recently. In the core, a learner never times out its leader. */
  get activeLeader(): NodeId | null {
    const { leader } = this.#parts.core
    return leader === null || leader === this.#options.id || this.isActive(leader) ? leader : null
  }

  /** Whether the node has had no leader for longer than an election should take. */
  get hasNoQuorum(): boolean {
    const { clock, electionTimeoutMs } = this.#options
    return clock.now() - (this.#leaderlessSince ?? Infinity) >= noQuorumTimeouts * electionTimeoutMs
  }

  /** Whether the cluster has no leader only because nothing needs one: a quorum is reachable, idle and up to date. */
  get needsNoLeader(): boolean {
    return this.#needsNoLeader
  }

  setNeedsNoLeader(needsNoLeader: boolean): void {
    this.#needsNoLeader = needsNoLeader
    this.onTimer()
  }

  /** Records whether the node has an active leader now. */
  onTimer(): void {
    const { isActive, isRemoved } = this.#parts.lifecycle
    if (!isActive || isRemoved) return
    const hasLeader = this.activeLeader !== null || this.#needsNoLeader
    this.#leaderlessSince = hasLeader ? null : (this.#leaderlessSince ?? this.#options.clock.now())
  }

  /** Passes new and changed addresses to the transport, and releases former members. Returns the previous membership. */
  update(membership: Membership): Membership {
    const before = this.#membership
    this.#membership = membership
    this.#parts.revocations.add(membership.revoked)
    for (const id of memberIds(before.confState))
      if (!isMember(membership.confState, id)) this.#options.transport.releasePeer?.(id)
    for (const id of memberIds(membership.confState))
      if (!isMember(before.confState, id)) this.#addedAt.set(id, this.#options.clock.now())
    this.introduce(
      membersOf(membership).filter(
        ({ id, address }) => !isMember(before.confState, id) || address !== before.addresses.get(id),
      ),
    )
    return before
  }

  /** Passes addresses to the transport. Each is used until the membership records a new one. */
  introduce(members: readonly Omit<Member, 'role'>[]): void {
    const { id: self, log, transport, addressOf } = this.#options
    for (const member of members) {
      const { id, name } = member
      const address = addressOf(member)
      this.#names.set(id, name)
      if (this.#parts.lifecycle.shutOut !== null) continue
      try {
        if (id !== self && address !== null) transport.setPeer?.(id, address, name)
      } catch (error) {
        // The address is in the log, so failing here would stop every node.
        log('warn', `node ${name} has an invalid address "${address}": ${describeCause(error)}`, {
          err: error,
        })
      }
    }
  }

  /** Makes the transport stop dialing, once this node is shut out. */
  releaseAll(): void {
    for (const id of this.#names.keys()) this.#options.transport.releasePeer?.(id)
  }

  /** Returns the name of a node, for messages. */
  nameOf(id: NodeId): string {
    return this.#names.get(id) ?? String(id)
  }

  recordMessage(peer: NodeId): void {
    if (!this.isCovered(peer)) this.#seenAt.set(peer, this.#options.clock.now())
  }

  /** Makes a peer inactive until its next message. */
  forget(peer: NodeId): void {
    this.#seenAt.delete(peer)
  }

  /** Makes a peer active without messages, because another failure detector watches it. */
  cover(peer: NodeId): void {
    this.#seenAt.set(peer, Infinity)
  }

  isCovered(peer: NodeId): boolean {
    return this.#seenAt.get(peer) === Infinity
  }

  /** Ends the coverage of a peer. It counts as last seen now, because keepalives showed until now that it was alive. */
  uncover(peer: NodeId): void {
    if (this.isCovered(peer)) this.#seenAt.set(peer, this.#options.clock.now())
  }

  uncoverAllExcept(kept: NodeId | null): void {
    for (const peer of this.#seenAt.keys()) if (peer !== kept) this.uncover(peer)
  }

  /** Returns the time of the last message from the peer, or `-Infinity`. For a covered peer it is the current time. */
  lastSeen(peer: NodeId): number {
    return this.isCovered(peer) ? this.#options.clock.now() : (this.#seenAt.get(peer) ?? -Infinity)
  }

  /** Returns whether a message from the peer arrived within two election timeouts. */
  isActive(peer: NodeId): boolean {
    return (
      this.isCovered(peer) ||
      this.#options.clock.now() - this.lastSeen(peer) < 2 * this.#options.electionTimeoutMs
    )
  }

  /** Returns whether the peer became a member within two election timeouts. */
  isNew(peer: NodeId): boolean {
    const { clock, electionTimeoutMs } = this.#options
    return clock.now() - (this.#addedAt.get(peer) ?? -Infinity) < 2 * electionTimeoutMs
  }
}
