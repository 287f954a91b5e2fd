/** Decides which messages and requests a node accepts, and whether the node sends any messages. */

import { RefusedError } from '../../common/errors.ts'
import { isMember } from '../../core/conf-state.ts'
import type { NodeId } from '../../core/types.ts'
import type { TransportMessage } from '../../transport/transport.ts'
import type { Incarnations } from '../peers/health/incarnations.ts'
import type { Strangers } from '../peers/health/strangers.ts'
import type { Identity } from '../peers/identity/identity.ts'
import type { Peers } from '../peers/identity/peers.ts'
import type { Succession } from '../requests/succession.ts'
import type { Config } from '../runtime/config.ts'
import type { Lifecycle } from '../runtime/lifecycle.ts'
import type { Applier } from '../state/applier.ts'
import type { Formation } from './formation.ts'

interface Parts {
  readonly lifecycle: Lifecycle
  readonly applier: Pick<Applier, 'membership'>
  readonly identity: Pick<Identity, 'fingerprint'>
  readonly peers: Pick<Peers, 'nameOf'>
  readonly strangers: Pick<Strangers, 'accepts'>
  readonly incarnations: Pick<Incarnations, 'accepts' | 'shutOut'>
  readonly succession: Pick<Succession, 'mustBeSilent'>
  readonly formation: Pick<Formation, 'greet'>
}

export class MessageFilter {
  readonly #options: Config<'storage'>
  readonly #parts: Parts

  constructor(options: Config<'storage'>, parts: Parts) {
    this.#options = options
    this.#parts = parts
  }

  /** Whether the node must drop its outgoing messages. */
  get isSilent(): boolean {
    return this.#parts.lifecycle.shutOut !== null || this.#parts.succession.mustBeSilent
  }

  /**
   * Returns whether the core may see the message. If the sender's identity is in doubt, the node exchanges
   * hellos with the sender.
   */
  accepts(message: TransportMessage): boolean {
    const { applier, strangers, incarnations } = this.#parts
    const { type, from, fingerprint, incarnation } = message
    // Nodes use requests in place of these messages, so such a message that arrives here has bypassed the
    // checks of those requests.
    if (type === 'MsgProp' || type === 'MsgSnap' || type === 'MsgTransferLeader') return false
    // Only a member may ask for a read index. A reader counts toward the quorum of its read, so it must also
    // pass the checks below. Otherwise an old copy of a member, which has forgotten the latest term, could
    // read stale data from a deposed leader.
    if (type === 'MsgReadIndex' && !isMember(applier.membership.confState, from)) return false
    if (!this.isSameCluster(from, fingerprint)) return this.#greet(from)
    if (!strangers.accepts(from)) return false
    if (!incarnations.accepts(from, incarnation)) return this.#greet(from)
    const { storage } = this.#options
    // The commit index of a heartbeat never exceeds what this member has acknowledged.
    if (type === 'MsgHeartbeat' && message.commit > storage.lastIndex()) {
      void incarnations.shutOut(
        `it has acknowledged entries up to ${message.commit}, but its log ends at ${storage.lastIndex()}`,
      )
      return false
    }
    return true
  }

  /**
   * @throws RefusedError unless the sender of a request is part of this node's cluster, and is not a clone or
   * an old copy
   */
  authorize(peer: NodeId, fingerprint: unknown, incarnation: unknown): void {
    const { lifecycle, applier, peers, incarnations } = this.#parts
    if (
      lifecycle.handlesInput &&
      this.isSameCluster(peer, fingerprint) &&
      incarnations.accepts(peer, incarnation)
    )
      return
    this.#greet(peer)
    if (applier.membership.removed.has(peer))
      throw new RefusedError('removed', `Node ${peers.nameOf(peer)} has been removed from the cluster`)
    throw new RefusedError(
      'unknown-sender',
      `Node ${peers.nameOf(peer)} is not known to be in the same cluster`,
    )
  }

  /** Returns whether this node and the peer are both part of the cluster with this fingerprint. */
  isSameCluster(peer: NodeId, fingerprint: unknown): boolean {
    const { lifecycle, applier, identity } = this.#parts
    if (!lifecycle.hasCore || lifecycle.shutOut !== null || applier.membership.removed.has(peer)) return false
    return fingerprint === identity.fingerprint
  }

  #greet(peer: NodeId): false {
    this.#parts.formation.greet(peer)
    return false
  }
}
