/** Draws the conclusions from the peers' hellos, and decides when a node with an empty storage may take part in a cluster. */

import { isMember } from '../../core/conf-state.ts'
import { invariant } from '../../core/errors.ts'
import type { NodeId, Term } from '../../core/types.ts'
import { lowestOf } from '../api/cluster-version.ts'
import type { InitialMember } from '../api/members.ts'
import {
  type Cluster,
  describeDifference,
  formatClusterId,
  formatInitialMembers,
  haveSameMembers,
  initialMemberOf,
  type InitialMemberRecord,
  isSameCluster,
  merge,
  newCluster,
} from '../cluster/cluster-record.ts'
import type { Hello } from '../cluster/hello.ts'
import type { Identity } from '../cluster/identity.ts'
import type { IncarnationReport } from '../cluster/incarnation.ts'
import type { Mismatch } from '../cluster/metadata.ts'
import type { Config } from '../runtime/config.ts'
import type { Membership } from '../state/membership.ts'

type Options = Config<'name' | 'voterCount' | 'storage' | 'electionTimeoutMs'>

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

/** Allows for name resolution and connection setup, which can take much longer than an election timeout. */
const minBootstrapDelayMs = 2000

const compatible: Verdict = { type: 'compatible' }

export class Handshake {
  readonly #options: Options
  readonly #identity: Identity
  #initialState: string | null = null
  /** Until this node has a cluster: the latest hello of each reachable peer. */
  readonly #hellos = new Map<NodeId, Hello>()
  /** The time since which this node could have started without the remaining initial members. */
  #readySince: number | null = null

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
      ...(this.#mismatches().length > 0 && { hasMismatch: true }),
      lastTerm: this.#lastTerm(),
      recipient: {
        storageId: this.#storageIdOf(peer, membership),
        isRemoved: membership.removed.has(peer),
        hasRun,
      },
    }
  }

  /** Compares a peer's identity with this node's, and durably merges what the peer knows about late initial members. */
  async receive(peer: NodeId, hello: Hello, membership: Membership): Promise<Verdict> {
    const cluster = this.#identity.cluster
    if (cluster === null) {
      const verdict = this.#receiveAsNewNode(peer, hello)
      // The report is stored. Suppose that two of three initial members are wiped, and that a supervisor keeps restarting
      // them. As soon as the third is down, nobody would contradict them, and they would bootstrap an empty cluster.
      // A named node stores a new id instead.
      if (verdict.type === 'wiped' && this.#options.name === null) await this.#identity.markWiped(peer)
      if (verdict.type !== 'wiped' && this.contacts().includes(peer))
        await this.#recordAgreement(peer, verdict)
      return verdict
    }
    if (hello.cluster === null) {
      if (membership.removed.has(peer)) return compatible
      const known = this.#storageIdOf(peer, membership)
      if (known === hello.storageId) return compatible
      if (known !== null)
        return mismatch(
          membership.names.has(peer)
            ? `node ${membership.names.get(peer)} has lost its storage; it will rejoin under a new id`
            : `node ${peer} has lost its storage; remove it and add it under a new id`,
        )
      if (hello.bootstrap !== null)
        return compareOrigins(peer, cluster, { ...hello, initialMembers: hello.bootstrap })
      const needsAdmission =
        isMember(membership.confState, peer) && initialMemberOf(cluster, peer) === undefined
      return needsAdmission ? { type: 'peer-needs-admission' } : compatible
    }
    const theirs = hello.cluster
    const verdict = compareClusters(peer, cluster, theirs)
    if (verdict.type === 'mismatch' || membership.removed.has(peer)) return verdict
    await this.#identity.updateCluster((ours) =>
      // An update that completed in the meantime may conflict.
      isSameCluster(ours as Cluster, theirs)
        ? merge(ours as Cluster, theirs, hello.lastTerm - this.#lastTerm())
        : ours,
    )
    return hello.recipient.isRemoved ? { type: 'removed' } : compatible
  }

  /**
   * Stops counting a peer that no longer responds toward the majority that bootstraps the cluster.
   * @returns the mismatch with that peer, if one still prevents bootstrapping
   */
  unreachable(peer: NodeId): string | null {
    const hello = this.#hellos.get(peer)
    // The record of a mismatch may not have been written yet.
    if (hello !== undefined && this.#compareOrigin(peer, hello).type !== 'mismatch') this.#hellos.delete(peer)
    return this.#mismatches().find((known) => known.peer === peer)?.message ?? null
  }

  /**
   * Compares the `members` option of an initial member with this node's, and returns the mismatch, if any. A hello cannot
   * reveal it if the two options give that member different ids.
   */
  async compareMembers(peer: NodeId, theirs: readonly InitialMember[]): Promise<string | null> {
    const ours = { initialMembers: this.#identity.initialMembers ?? [], initialState: null }
    const verdict = compareOrigins(peer, ours, { ...ours, initialMembers: theirs })
    if (verdict.type !== 'mismatch') return null
    await this.#recordAgreement(peer, verdict)
    return verdict.message
  }

  /** Returns the peers that a node without a cluster should contact. */
  contacts(): readonly NodeId[] {
    const initialMembers = this.#identity.initialMembers ?? this.#clusterWithVacancy()?.initialMembers ?? []
    return initialMembers.map(({ id }) => id).filter((id) => id !== this.#identity.id)
  }

  /** Returns the cluster that this new node may bootstrap or join now, or `null` if it must keep waiting. */
  decide(now: number): Cluster | null {
    for (const { cluster, recipient } of this.#hellos.values())
      if (cluster !== null && recipient.storageId === this.#identity.storageId) return cluster
    const cluster = this.#clusterWithVacancy() ?? this.#newCluster()
    if (cluster === null) {
      this.#readySince = null
      return null
    }
    this.#readySince ??= now
    if (now - this.#readySince < this.#delayMs()) return null
    const storageId = this.#identity.storageId
    const initialMembers = cluster.initialMembers.map((initial) =>
      initial.id === this.#identity.id ? { ...initial, storageId } : initial,
    )
    return { ...cluster, initialMembers }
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

  /** Returns how long a new node waits after it could first have started. */
  #delayMs(): number {
    const { name, electionTimeoutMs } = this.#options
    const contacts = this.contacts()
    // This node may have been wiped, and only a member that has not responded yet may know its earlier storage. Starting
    // as soon as a majority agrees would bootstrap an empty cluster beside that member, so the node waits a little for it.
    if (!contacts.every((id) => this.#hellos.has(id)))
      return Math.max(2 * electionTimeoutMs, minBootstrapDelayMs)
    // All initial members may have been wiped, and a recovered node that they do not list needs time to invite them.
    return name !== null && contacts.length > 0 ? electionTimeoutMs / 2 : 0
  }

  #receiveAsNewNode(peer: NodeId, hello: Hello): Verdict {
    const { storageId, isRemoved, hasRun } = hello.recipient
    // The node has derived its id from `members`, but that member was replaced. It must join under another id.
    if (isRemoved) return { type: this.#options.name === null ? 'removed' : 'wiped' }
    if (storageId !== null && storageId !== this.#identity.storageId) return { type: 'wiped' }
    // The storage was rolled back to a time before it had a cluster, and the member may have voted since.
    if (hasRun === true && this.#options.name !== null) return { type: 'wiped' }
    this.#hellos.set(peer, hello)
    return this.#compareOrigin(peer, hello)
  }

  /**
   * Stores a mismatch with an initial member until that member agrees. Suppose that nodes 1 and 2 have the initial members
   * [1, 2, 3], and node 3 has [3, 4, 5]. If they forgot that after a partition or a restart, each side would bootstrap a
   * cluster with its own majority, and both would acknowledge writes.
   */
  #recordAgreement(peer: NodeId, verdict: Verdict): Promise<void> {
    return this.#identity.updateMismatches(() => {
      const known = this.#mismatches()
      const others = known.filter((other) => other.peer !== peer)
      const isKnown = others.length < known.length
      if (verdict.type !== 'mismatch') return isKnown ? others : null
      return isKnown ? null : [...others, { peer, origin: this.#origin(), message: verdict.message }]
    })
  }

  #mismatches(): readonly Mismatch[] {
    return this.#identity.mismatches.filter(({ origin }) => origin === this.#origin())
  }

  #origin(): string {
    return `${formatInitialMembers(this.#identity.initialMembers ?? [])} ${this.#initialState} ${this.#options.voterCount}`
  }

  #compareOrigin(peer: NodeId, { cluster, bootstrap, initialState, voterCount }: Hello): Verdict {
    const { id, initialMembers } = this.#identity
    const theirs = cluster ?? (bootstrap && { initialMembers: bootstrap, initialState })
    if (theirs === null) return compatible
    // An initial member that was started without the list of initial members learns it from its peers, but still has its own state.
    const ours = initialMembers ?? (cluster && initialMemberOf(cluster, id) && cluster.initialMembers)
    if (!ours) return compatible
    const verdict = compareOrigins(peer, { initialMembers: ours, initialState: this.#initialState }, theirs)
    // Once the cluster exists, its own count applies.
    if (verdict.type === 'mismatch' || cluster !== null || voterCount === this.#options.voterCount)
      return verdict
    const name = ours.find((initial) => initial.id === peer)?.name ?? peer
    return mismatch(
      `node ${name} has the \`voterCount\` ${voterCount}, but this node has ${this.#options.voterCount}; it must be the same on all initial members`,
    )
  }

  /** Returns a running cluster of which this node is an initial member that has never started. */
  #clusterWithVacancy(): Cluster | null {
    const { id } = this.#identity
    for (const [peer, hello] of this.#hellos) {
      const { cluster } = hello
      if (cluster === null || initialMemberOf(cluster, id)?.storageId !== null) continue
      if (this.#compareOrigin(peer, hello).type === 'compatible') return cluster
    }
    return null
  }

  /** Returns a new cluster if a majority of the initial members is new and agrees, and none is known to disagree. */
  #newCluster(): Cluster | null {
    const { id: self, initialMembers: configured } = this.#identity
    if (configured === null || this.#mismatches().length > 0) return null
    const initialMembers: InitialMemberRecord[] = []
    for (const initial of configured) {
      const hello = this.#hellos.get(initial.id)
      const { cluster = null, bootstrap = null, storageId = null, hasMismatch = false } = hello ?? {}
      if (cluster !== null || (hello && this.#compareOrigin(initial.id, hello).type === 'mismatch'))
        return null
      if (initial.id === self) initialMembers.push({ storageId: this.#identity.storageId, ...initial })
      else
        initialMembers.push({ storageId: bootstrap === null || hasMismatch ? null : storageId, ...initial })
    }
    const started = initialMembers.filter(({ storageId }) => storageId !== null)
    const versions = started.map(({ id }) => {
      const { version = 1, formatLevel = 1 } =
        id === self ? this.#identity.initialVersion : (this.#hellos.get(id) ?? {})
      return { version, formatLevel }
    })
    return 2 * started.length > initialMembers.length
      ? newCluster(initialMembers, this.#initialState, lowestOf(...versions), this.#options.voterCount)
      : null
  }

  #storageIdOf(peer: NodeId, membership: Membership): number | null {
    const initial =
      this.#identity.cluster === null ? undefined : initialMemberOf(this.#identity.cluster, peer)
    return initial?.storageId ?? membership.storageIds.get(peer) ?? null
  }

  #lastTerm(): Term {
    return this.#options.storage.term(this.#options.storage.lastIndex()) as Term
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

/** Each initial member starts from its own state, so equal logs lead to equal replicas only if those states are equal (§2). */
function compareOrigins(peer: NodeId, ours: Origin, theirs: Origin): Verdict {
  const name = [...ours.initialMembers, ...theirs.initialMembers].find(({ id }) => id === peer)?.name
  if (!haveSameMembers(ours.initialMembers, theirs.initialMembers))
    return mismatch(
      `node ${name ?? peer} has the initial members ${formatInitialMembers(theirs.initialMembers)}, but this node has ${formatInitialMembers(ours.initialMembers)}; ` +
        (ours.initialMembers[0]?.name === undefined
          ? '`bootstrap` must be the same on all initial members, and omitted on nodes that are added later'
          : '`members` must be the same on all initial members'),
    )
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
