/** Knows the names of this node's peers, and keeps the transport's addresses in line with the membership. */

import { describeCause } from '../../../base/errors.ts'
import { isMember, memberIds } from '../../../core/conf-state.ts'
import type { NodeId } from '../../../core/types.ts'
import type { Member } from '../../api/members.ts'
import type { Config } from '../../runtime/config.ts'
import type { Lifecycle } from '../../runtime/lifecycle.ts'
import { emptyMembership, type Membership, membersOf } from '../../state/membership.ts'
import type { Revocations } from './revocations.ts'

type Options = Config<'id' | 'clock' | 'log' | 'transport' | 'electionTimeoutMs'>

interface Parts {
  readonly lifecycle: Lifecycle
  readonly revocations: Pick<Revocations, 'add'>
}

export class Peers {
  readonly #options: Options
  readonly #parts: Parts
  /** The membership whose addresses the transport has. */
  #membership = emptyMembership
  /**
   * The names by id. Includes the members that a joining node knows only from discovery, and former members.
   */
  readonly #names = new Map<NodeId, string>()
  /** The time at which this node learned of each member's addition. */
  readonly #addedAt = new Map<NodeId, number>()

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
  }

  /**
   * Tells the transport of revoked certificate names, new or changed addresses, and former members, whose
   * connections it may close. Returns the previous membership.
   */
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

  /**
   * Passes addresses to the transport. Each address is used until the membership records a new address for
   * that member.
   */
  introduce(members: readonly Omit<Member, 'role'>[]): void {
    const { id: self, log, transport } = this.#options
    for (const { id, name, address } of members) {
      this.#names.set(id, name)
      // A node is shut out if its data was cloned or rolled back. It then gives the transport no address.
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

  /** Returns the name of a node, or its id as a string if this node does not know the name. */
  nameOf(id: NodeId): string {
    return this.#names.get(id) ?? String(id)
  }

  /** Returns whether the peer was added so recently that its silence is not logged as a loss of contact. */
  isNew(peer: NodeId): boolean {
    const { clock, electionTimeoutMs } = this.#options
    return clock.now() - (this.#addedAt.get(peer) ?? -Infinity) < 2 * electionTimeoutMs
  }
}
