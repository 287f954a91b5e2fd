/**
 * The rules for hellos, the requests in which two nodes compare their identities (`peers/identity/hello.ts`).
 * This class builds this node's hello, judges the hello of a peer, and decides when a new node may take part
 * in a cluster. `hellos.ts` sends the hellos and acts on the verdicts.
 *
 * - A new node has not recorded a cluster in its storage.
 * - A named node is configured with a `name` instead of an `id`, and can take a new id while it is new.
 * - A node's origin is the initial members and the initial state with which its cluster began or would begin.
 * - The storage id is a random number that identifies a storage. A cluster binds each member to one.
 *
 * A new node keeps the latest hello of each peer, until those hellos give it a cluster in one of two ways:
 *
 * - Agreement: all initial members are new and have the same origin. Each of them then derives the same
 *   cluster from the storage ids in their hellos.
 * - Admission: a peer has a cluster that binds this node to its present storage. The peer may be an initial
 *   member that saw the agreement first, or a member of a cluster to which this node has been added.
 */

import { invariant } from '../../base/errors.ts'
import { isMember } from '../../core/conf-state.ts'
import type { NodeId } from '../../core/types.ts'
import { lowestOf } from '../api/cluster-version.ts'
import type { InitialMember } from '../api/members.ts'
import {
  type Cluster,
  describeDifference,
  formatClusterId,
  formatInitialMembers,
  haveSameMembers,
  initialMemberOf,
  newCluster,
} from '../peers/identity/cluster-record.ts'
import type { Hello } from '../peers/identity/hello.ts'
import type { Identity } from '../peers/identity/identity.ts'
import type { IncarnationReport } from '../peers/identity/incarnation.ts'
import type { Config } from '../runtime/config.ts'
import type { Membership } from '../state/membership.ts'

type Options = Config<'name' | 'voterCount' | 'electionTimeoutMs'>

/** The conclusion drawn from a peer's {@link Hello}. */
type Verdict =
  | { readonly type: 'compatible' }
  | { readonly type: 'mismatch'; readonly message: string }
  /** The peer was added as a member and is waiting for its storage id to be committed. */
  | { readonly type: 'peer-needs-admission' }
  /** This node has lost the storage that it had as a member. */
  | { readonly type: 'wiped' }
  /** This node has been removed. */
  | { readonly type: 'removed' }

const compatible: Verdict = { type: 'compatible' }

export class Handshake {
  readonly #options: Options
  readonly #identity: Identity
  #initialState: string | null = null
  /** Until this node has a cluster: the latest hello of each reachable peer. */
  readonly #hellos = new Map<NodeId, Hello>()
  /** The time since which all initial members have agreed, or `null` while they do not. */
  #agreedSince: number | null = null

  constructor(options: Options, identity: Identity) {
    this.#options = options
    this.#identity = identity
  }

  /** The checksum of this node's initial state, or `null` if it need not be compared with those of peers. */
  get initialState(): string | null {
    return this.#initialState
  }

  setInitialState(checksum: string): void {
    invariant(
      this.#hellos.size === 0 && this.#identity.cluster === null,
      'the initial state is set before the first hello',
    )
    this.#initialState = checksum
  }

  /**
   * Returns this node's hello. Its field `recipient` tells the peer what this node's cluster knows about it.
   * @param hasRun - whether the peer is known to have recorded its cluster
   */
  hello(peer: NodeId, membership: Membership, incarnations: IncarnationReport, hasRun = false): Hello {
    return {
      incarnations,
      storageId: this.#identity.storageId,
      cluster: this.#identity.cluster,
      bootstrap: this.#identity.initialMembers,
      initialState: this.#initialState,
      ...this.#identity.allowedVersion,
      voterCount: this.#options.voterCount,
      recipient: {
        storageId: this.#storageIdOf(peer, membership),
        isRemoved: membership.removed.has(peer),
        hasRun,
      },
    }
  }

  /** Judges a peer's hello. What is compared depends on which of the two nodes is new. */
  async receive(peer: NodeId, hello: Hello, membership: Membership): Promise<Verdict> {
    const { cluster } = this.#identity
    if (cluster === null) {
      const verdict = this.#receiveAsNewNode(peer, hello)
      // The verdict is stored, so that this node refuses later starts even while that peer is down. A named
      // node stores a new id instead.
      if (verdict.type === 'wiped' && this.#options.name === null) await this.#identity.markWiped(peer)
      return verdict
    }

    if (hello.cluster === null) return this.#judgeNewPeer(peer, hello, cluster, membership)

    const difference = describeDifference(cluster, hello.cluster)
    if (difference !== null) {
      return mismatch(
        `node ${peer} (cluster ${formatClusterId(hello.cluster)}) and this node (cluster ${formatClusterId(cluster)}) have separate histories: ${difference}`,
      )
    }
    // A peer that has been removed itself is not believed about this node's removal.
    return hello.recipient.isRemoved && !membership.removed.has(peer) ? { type: 'removed' } : compatible
  }

  /** Judges the hello of a new node, if this node has a cluster. */
  #judgeNewPeer(peer: NodeId, hello: Hello, cluster: Cluster, membership: Membership): Verdict {
    const boundStorageId = this.#storageIdOf(peer, membership)
    // A removed peer learns of its removal from this node's hello.
    if (membership.removed.has(peer) || boundStorageId === hello.storageId) return compatible
    if (boundStorageId !== null) {
      return mismatch(
        membership.names.has(peer)
          ? `node ${membership.names.get(peer)} has lost its storage; it will rejoin under a new id`
          : `node ${peer} has lost its storage; remove it and add it under a new id`,
      )
    }
    // `bootstrap` holds the initial members in the peer's options, so this peer expects to create a cluster.
    if (hello.bootstrap !== null)
      return compareOrigins(peer, cluster, { ...hello, initialMembers: hello.bootstrap })
    return isMember(membership.confState, peer) ? { type: 'peer-needs-admission' } : compatible
  }

  /** Judges any hello while this node is new, and keeps the hello for {@link Handshake.decide}. */
  #receiveAsNewNode(peer: NodeId, hello: Hello): Verdict {
    const { storageId, isRemoved, hasRun } = hello.recipient
    // A new named node may have derived a removed member's id from its position in `members`. It can go on
    // under another id, as if it had been wiped.
    if (isRemoved) return { type: this.#options.name === null ? 'removed' : 'wiped' }
    if (storageId !== null && storageId !== this.#identity.storageId) return { type: 'wiped' }
    // The peer has seen this node with a cluster. The storage was thus rolled back, and may have lost a vote.
    // This check makes it safe for a named node to resume an interrupted join. A node with an `id` relies on
    // the detection of old copies in `peers/health/incarnations.ts`.
    if (hasRun && this.#options.name !== null) return { type: 'wiped' }
    this.#hellos.set(peer, hello)
    return this.#judgeOrigin(peer, hello)
  }

  /** Compares a peer's origin with that of this node, which is new. */
  #judgeOrigin(peer: NodeId, { cluster, bootstrap, initialState, voterCount }: Hello): Verdict {
    const ours = this.#identity.initialMembers
    const theirs = cluster ?? (bootstrap && { initialMembers: bootstrap, initialState })
    if (ours === null || theirs === null) return compatible
    const verdict = compareOrigins(peer, { initialMembers: ours, initialState: this.#initialState }, theirs)
    // `voterCount`, the desired number of voters, is recorded in the cluster that each initial member
    // derives, so they must agree on it. Once the cluster exists, its value replaces the option.
    if (verdict.type === 'mismatch' || cluster !== null || voterCount === this.#options.voterCount)
      return verdict
    const name = ours.find((initial) => initial.id === peer)?.name ?? peer
    return mismatch(
      `node ${name} has the \`voterCount\` ${voterCount}, but this node has ${this.#options.voterCount}; it must be the same on all initial members`,
    )
  }

  // How a new node finds its cluster.

  /** Forgets the hello of a peer that no longer responds. */
  unreachable(peer: NodeId): void {
    this.#hellos.delete(peer)
  }

  /** Returns the peers that a node without a cluster should contact. */
  contacts(): readonly NodeId[] {
    return (this.#identity.initialMembers ?? []).map(({ id }) => id).filter((id) => id !== this.#identity.id)
  }

  /**
   * Returns the initial members that have not confirmed that they are new, and that they agree with
   * this node.
   *
   * A majority would not be enough. If two of three members had lost their disks while the third was
   * unreachable, they would create an empty cluster beside the data, and report that they are ready.
   */
  awaited(): readonly NodeId[] {
    return this.contacts().filter((id) => {
      const hello = this.#hellos.get(id)
      if (hello === undefined) return true
      const isBootstrapping = hello.cluster === null && hello.bootstrap !== null
      return !isBootstrapping || this.#judgeOrigin(id, hello).type === 'mismatch'
    })
  }

  /** Returns a hello that shows that its sender's cluster has admitted this storage, if there is one. */
  confirmationOfAdmission(): { readonly peer: NodeId; readonly hello: Hello } | null {
    for (const [peer, hello] of this.#hellos)
      if (hello.cluster !== null && hello.recipient.storageId === this.#identity.storageId)
        return { peer, hello }
    return null
  }

  /**
   * Returns the cluster that this new node may bootstrap or join now, or `null` if it must keep waiting. The
   * delay before a bootstrap counts from the first call at which all initial members agree.
   */
  decide(now: number): Cluster | null {
    const confirmation = this.confirmationOfAdmission()
    if (confirmation !== null) return confirmation.hello.cluster
    const { name, electionTimeoutMs } = this.#options
    const { initialMembers } = this.#identity
    if (initialMembers === null || this.awaited().length > 0) {
      this.#agreedSince = null
      return null
    }
    this.#agreedSince ??= now
    // The initial members may all have been wiped, while a node that they do not list has recovered the data.
    // Named nodes wait, so that it can invite them to join (`operations/invite.ts`).
    const delayMs = name !== null && initialMembers.length > 1 ? electionTimeoutMs / 2 : 0
    return now - this.#agreedSince < delayMs ? null : this.#newCluster(initialMembers)
  }

  /** Returns the peers whose latest hello shows that they already have a cluster. */
  peersWithCluster(): readonly NodeId[] {
    return [...this.#hellos].flatMap(([peer, { cluster }]) => (cluster === null ? [] : [peer]))
  }

  /** Durably joins a cluster. See {@link Identity.join}. */
  async join(cluster: Cluster): Promise<void> {
    await this.#identity.join(cluster)
    this.reset()
  }

  /** Forgets the hellos so far. */
  reset(): void {
    this.#hellos.clear()
  }

  /** Derives the cluster from the agreement. It starts at the latest version that all members allow. */
  #newCluster(initialMembers: readonly InitialMember[]): Cluster {
    const own = { ...this.#identity.allowedVersion, storageId: this.#identity.storageId }
    const helloOf = ({ id }: InitialMember) =>
      id === this.#identity.id ? own : (this.#hellos.get(id) as Hello)
    const records = initialMembers.map((initial) => ({ storageId: helloOf(initial).storageId, ...initial }))
    const firstVersion = lowestOf(...initialMembers.map(helloOf))
    return newCluster(records, this.#initialState, firstVersion, this.#options.voterCount)
  }

  /** Returns the storage id to which this node's cluster binds a peer, if any. */
  #storageIdOf(peer: NodeId, membership: Membership): number | null {
    const { cluster } = this.#identity
    const initial = cluster === null ? undefined : initialMemberOf(cluster, peer)
    return initial?.storageId ?? membership.storageIds.get(peer) ?? null
  }
}

type Origin = Pick<Cluster, 'initialState'> & { readonly initialMembers: readonly InitialMember[] }

/**
 * Each initial member starts from its own state, so equal logs lead to equal replicas only if those states
 * are equal (§2).
 */
export function compareOrigins(peer: NodeId, ours: Origin, theirs: Origin): Verdict {
  const name = [...ours.initialMembers, ...theirs.initialMembers].find(({ id }) => id === peer)?.name
  if (!haveSameMembers(ours.initialMembers, theirs.initialMembers)) {
    return mismatch(
      `node ${name ?? peer} has the initial members ${formatInitialMembers(theirs.initialMembers)}, but this node has ${formatInitialMembers(ours.initialMembers)}; ` +
        (ours.initialMembers[0]?.name === undefined
          ? '`bootstrap` must be the same on all initial members, and omitted on nodes that are added later'
          : '`members` must be the same on all initial members'),
    )
  }
  if (ours.initialState === theirs.initialState) return compatible
  return mismatch(
    `the initial state of node ${name ?? peer} (checksum ${theirs.initialState}) differs from that of this node (${ours.initialState}); ` +
      'start a node with `join` instead of as an initial member to replace its state with that of the cluster, ' +
      'or implement `checksum` if equal states have different snapshots',
  )
}

function mismatch(message: string): Verdict {
  return { type: 'mismatch', message }
}
