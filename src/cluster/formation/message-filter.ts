/**
 * Rejects the Raft messages and requests of nodes that are not genuine members of this cluster. Each message
 * and request carries two values:
 *
 * - The fingerprint identifies the sender's cluster (`peers/identity/cluster-record.ts`).
 * - The incarnation identifies the sender's process, which tells a member from a copy: a process on the
 *   member's cloned or rolled-back data (`peers/health/incarnations.ts`).
 *
 * If either value is unexpected, this node greets the sender: the two compare their identities (`hellos.ts`),
 * which may resolve the doubt.
 */

import { RefusedError } from '../../common/api/errors.ts'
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
  readonly formation: Pick<Formation, 'hellos'>
}

export class MessageFilter {
  readonly #options: Config<'storage'>
  readonly #parts: Parts

  constructor(options: Config<'storage'>, parts: Parts) {
    this.#options = options
    this.#parts = parts
  }

  /**
   * Whether the node must drop its outgoing messages: it is shut out (see `screen`), or it leads with a
   * stalled disk, and its heartbeats would prevent an election.
   */
  get isSilent(): boolean {
    return this.#parts.lifecycle.shutOut !== null || this.#parts.succession.mustBeSilent
  }

  /**
   * Returns whether the Raft core may see the message. If the message shows that this node's own data was
   * rolled back, this node is shut out: it stops taking part in the cluster.
   */
  screen(message: TransportMessage): boolean {
    const { incarnations, formation } = this.#parts
    const verdict = this.#judge(message)
    if (verdict === 'sender-in-doubt') formation.hellos.greet(message.from)
    if (verdict !== 'accepted') return false

    // The commit index of a heartbeat never exceeds what this member has acknowledged. If the log is shorter,
    // this node's own storage has been rolled back.
    const { storage } = this.#options
    if (message.type !== 'MsgHeartbeat' || message.commit <= storage.lastIndex()) return true
    void incarnations.shutOut(
      `it has acknowledged entries up to ${message.commit}, but its log ends at ${storage.lastIndex()}`,
    )
    return false
  }

  #judge(message: TransportMessage): 'accepted' | 'dropped' | 'sender-in-doubt' {
    const { applier, strangers, incarnations } = this.#parts
    const { type, from, fingerprint, incarnation } = message
    // Nodes send proposals, snapshots and leadership transfers as requests, never as Raft messages. Accepting
    // such a message would bypass the checks of those requests.
    if (type === 'MsgProp' || type === 'MsgSnap' || type === 'MsgTransferLeader') return 'dropped'
    // A stranger, a peer outside this node's membership, never gets a read index. Its other messages may be
    // accepted, because this node may have missed its addition (thesis §4.1).
    if (type === 'MsgReadIndex' && !isMember(applier.membership.confState, from)) return 'dropped'
    if (!this.isSameCluster(from, fingerprint)) return 'sender-in-doubt'
    if (!strangers.accepts(from)) return 'dropped'
    // This check matters even for a MsgReadIndex, because a reader counts toward the quorum of its read. An
    // old copy of a member, which has forgotten the latest term, could read stale data from a deposed leader.
    return incarnations.accepts(from, incarnation) ? 'accepted' : 'sender-in-doubt'
  }

  /**
   * Greets a sender that fails the check.
   * @throws RefusedError unless the sender of a request is part of this node's cluster, and is not a clone or
   * an old copy
   */
  authorize(peer: NodeId, fingerprint: unknown, incarnation: unknown): void {
    const { lifecycle, applier, peers, incarnations, formation } = this.#parts
    const isSameCluster = lifecycle.handlesInput && this.isSameCluster(peer, fingerprint)
    if (isSameCluster && incarnations.accepts(peer, incarnation)) return
    formation.hellos.greet(peer)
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
}
