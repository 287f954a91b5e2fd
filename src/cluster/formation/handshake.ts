/**
 * The rules for hellos, the requests in which two nodes compare their identities (`peers/identity/hello.ts`).
 * This class builds this node's hello, judges the hello of a peer, and decides when a new node may take part
 * in a cluster. `hellos.ts` sends the hellos and acts on the verdicts.
 *
 * - A new node has not recorded a cluster in its storage.
 * - A node's origin is the initial members and the initial state with which its cluster began or would begin.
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

  /** The checksum of this node's state, if it may bootstrap a cluster together with others. */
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

  hello(peer: NodeId, membership: Membership, incarnations: IncarnationReport, hasRun = false): Hello {
    return {
      incarnations,
      storageId: this.#identity.storageId,
      cluster: this.#identity.cluster,
      bootstrap: this.#identity.initialMembers,
      initialState: this.#initialState,
      ...this.#identity.initialVersion,
      voterCount: this.#options.voterCount,
      recipient: {
        storageId: this.#storageIdOf(peer, membership),
        isRemoved: membership.removed.has(peer),
        hasRun,
      },
    }
  }

  /** Compares a peer's identity with this node's. */
  async receive(peer: NodeId, hello: Hello, membership: Membership): Promise<Verdict> {
    const cluster = this.#identity.cluster
    if (cluster === null) {
      const verdict = this.#receiveAsNewNode(peer, hello)
      // The peer's report of the wipe is stored, so that this node also refuses to start while that peer is
      // down. A named node stores a new id instead.
      if (verdict.type === 'wiped' && this.#options.name === null) await this.#identity.markWiped(peer)
      return verdict
    }

    if (hello.cluster === null) return this.#judgeNewPeer(peer, hello, cluster, membership)

    const verdict = compareClusters(peer, cluster, hello.cluster)
    // A peer that has been removed itself is not believed about this node's removal.
    if (verdict.type === 'mismatch' || membership.removed.has(peer)) return verdict
    return hello.recipient.isRemoved ? { type: 'removed' } : compatible
  }

  /** Forgets the hello of a peer that no longer responds. */
  unreachable(peer: NodeId): void {
    this.#hellos.delete(peer)
  }

  /**
   * Compares the `members` option of an initial member with this node's option, and returns the mismatch, if
   * any. A hello cannot reveal the mismatch if the two options give that member different ids.
   */
  compareMembers(peer: NodeId, theirs: readonly InitialMember[]): string | null {
    const ours = { initialMembers: this.#identity.initialMembers ?? [], initialState: null }
    const verdict = compareOrigins(peer, ours, { ...ours, initialMembers: theirs })
    return verdict.type === 'mismatch' ? verdict.message : null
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
    // All initial members may have been wiped, and a recovered node that they do not list needs time to
    // invite them.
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

  /** Judges the hello of a new node, if this node has a cluster. */
  #judgeNewPeer(peer: NodeId, hello: Hello, cluster: Cluster, membership: Membership): Verdict {
    const known = this.#storageIdOf(peer, membership)
    // A removed peer learns of its removal from this node's hello.
    if (membership.removed.has(peer) || known === hello.storageId) return compatible
    if (known !== null) {
      return mismatch(
        membership.names.has(peer)
          ? `node ${membership.names.get(peer)} has lost its storage; it will rejoin under a new id`
          : `node ${peer} has lost its storage; remove it and add it under a new id`,
      )
    }
    if (hello.bootstrap !== null)
      return compareOrigins(peer, cluster, { ...hello, initialMembers: hello.bootstrap })
    return isMember(membership.confState, peer) ? { type: 'peer-needs-admission' } : compatible
  }

  /** Judges any hello while this node is new, and keeps the hello for {@link Handshake.decide}. */
  #receiveAsNewNode(peer: NodeId, hello: Hello): Verdict {
    const { storageId, isRemoved, hasRun } = hello.recipient
    // A named node has derived its id from `members`, but that member was replaced, so the node must join
    // under another id.
    if (isRemoved) return { type: this.#options.name === null ? 'removed' : 'wiped' }
    if (storageId !== null && storageId !== this.#identity.storageId) return { type: 'wiped' }
    // The storage was rolled back to a time before it had a cluster, and the member may have voted since.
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
    // Once the cluster exists, the cluster's `voterCount` applies instead of the option.
    if (verdict.type === 'mismatch' || cluster !== null || voterCount === this.#options.voterCount)
      return verdict
    const name = ours.find((initial) => initial.id === peer)?.name ?? peer
    return mismatch(
      `node ${name} has the \`voterCount\` ${voterCount}, but this node has ${this.#options.voterCount}; it must be the same on all initial members`,
    )
  }

  #newCluster(initialMembers: readonly InitialMember[]): Cluster {
    const own = { ...this.#identity.initialVersion, storageId: this.#identity.storageId }
    const helloOf = ({ id }: InitialMember) =>
      id === this.#identity.id ? own : (this.#hellos.get(id) as Hello)
    const records = initialMembers.map((initial) => ({ storageId: helloOf(initial).storageId, ...initial }))
    const version = lowestOf(...initialMembers.map(helloOf))
    return newCluster(records, this.#initialState, version, this.#options.voterCount)
  }

  #storageIdOf(peer: NodeId, membership: Membership): number | null {
    const initial =
      this.#identity.cluster === null ? undefined : initialMemberOf(this.#identity.cluster, peer)
    return initial?.storageId ?? membership.storageIds.get(peer) ?? null
  }
}

function compareClusters(peer: NodeId, ours: Cluster, theirs: Cluster): Verdict {
  const difference = describeDifference(ours, theirs)
  if (difference === null) return compatible
  return mismatch(
    `node ${peer} (cluster ${formatClusterId(theirs)}) and this node (cluster ${formatClusterId(ours)}) have separate histories: ${difference}`,
  )
}

type Origin = Pick<Cluster, 'initialState'> & { readonly initialMembers: readonly InitialMember[] }

/**
 * Each initial member starts from its own state, so equal logs lead to equal replicas only if those states
 * are equal (§2).
 */
function compareOrigins(peer: NodeId, ours: Origin, theirs: Origin): Verdict {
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
