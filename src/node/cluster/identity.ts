/**
 * Cluster identity, which keeps separate histories from merging (docs/internals/adr/0016-cluster-identity.md).
 *
 * Each storage gets a random id when it is first used. A cluster is identified by the storage ids of its initial members,
 * and starts once a majority of them is known. Any two majorities share a member, so two clusters with the same initial
 * members but separate histories disagree about a storage id. Members that are added later record theirs in the log.
 *
 * Raft cannot detect this by itself. Two such clusters both write entries at the same indexes and terms, so their logs
 * would appear to match (§5.3), and nodes with different states would replicate to each other without any error.
 */

import { decodeText, encodeText } from '../../codec/bytes.ts'
import { isMember } from '../../core/conf-state.ts'
import { invariant, OptionsError, StorageError } from '../../core/errors.ts'
import type { Random } from '../../core/random.ts'
import type { NodeId, Term } from '../../core/types.ts'
import { isNodeId, isObject, isUint } from '../../core/validate.ts'
import type { AsyncStorage } from '../../storage/storage.ts'
import { WipedNodeError } from '../api/errors.ts'
import { type InitialMember, isMemberName } from '../api/members.ts'
import type { Config } from '../runtime/config.ts'
import type { Membership } from '../state/membership.ts'
import { idRange, randomId } from '../util/clock.ts'
import { type Incarnation, type IncarnationList, isIncarnationList } from './incarnation.ts'

type Options = Config<
  | 'version'
  | 'holdVersion'
  | 'agreedVersion'
  | 'id'
  | 'name'
  | 'choosesId'
  | 'initialMembers'
  | 'storage'
  | 'random'
  | 'electionTimeoutMs'
>

interface InitialMemberRecord extends InitialMember {
  /** `null` until the initial member has started. */
  readonly storageId: number | null
}

export interface Cluster {
  readonly id: number
  /** Sorted by id. */
  readonly initialMembers: readonly InitialMemberRecord[]
  /** The checksum of the initial members' initial state, {@link replicatedState}, or `null` if there is only one initial member. */
  readonly initialState: string | null
  /** The version of the application that the initial members share, or a later one that has been activated. The default is 1. */
  readonly version?: number | undefined
}

/** Takes the place of a checksum if the first leader replicates its initial state, so that the states need not be equal. */
export const replicatedState = 'replicated'

/** The part of the metadata that `incarnations.ts` maintains. */
interface StoredIncarnations {
  readonly incarnation?: Incarnation | undefined
  readonly peerIncarnations?: IncarnationList | undefined
  /** The evidence that this storage is a clone or an old copy, if there is any. */
  readonly shutOutFor?: string | undefined
}

/** The contents of `Storage.metadata`. */
interface Metadata extends StoredIncarnations {
  readonly node: NodeId
  readonly name: string | null
  readonly storageId: number
  /** Binds an on-disk state machine to this storage. Unlike `storageId`, it survives a recovery. */
  readonly stateId: number
  readonly cluster: Cluster | null
  /** Whether an on-disk state machine is being overwritten with a snapshot, so that its contents may be incomplete. */
  readonly isRestoring?: boolean | undefined
  /** Whether the log starts from a backup, so that an empty log means an interrupted restore. */
  readonly isFromBackup?: boolean | undefined
  /** Whether the deletion of this node's data has begun, so that its database may be gone. */
  readonly isDeleted?: boolean | undefined
  /** Whether this replica's data was ever found to be corrupt, so that its host keeps it when the replica is replaced. */
  readonly wasCorrupt?: boolean | undefined
  /** The peer that knew an earlier storage of this node, if any. */
  readonly wipeReportedBy?: NodeId | undefined
  /** Whether a node on this storage has seen a running cluster, under any id. It then never bootstraps by `expectedSize`. */
  readonly hasSeenCluster?: boolean | undefined
  readonly ballot?: Ballot | undefined
  /** Until this node has a cluster: the initial members whose latest hello disagreed with its options. */
  readonly mismatches?: readonly Mismatch[] | undefined
}

/** A node that may become an initial member by `expectedSize`. */
export interface Nominee extends InitialMember {
  readonly name: string
  readonly storageId: number
}

/** The durable state of such a node, which votes at most once per round. See `formation/candidacy.ts`. */
export interface Ballot {
  readonly round: number
  readonly vote: Vote | null
}

export interface Vote {
  readonly cluster: Cluster
  /** The round of each of its initial members. */
  readonly rounds: readonly number[]
  readonly phase: 'voted' | 'prepared' | 'withdrawn'
}

interface Mismatch {
  readonly peer: NodeId
  /** This node's initial members and initial state at the time. The record applies only while they are the same. */
  readonly origin: string
  readonly message: string
}

/** The message by which two nodes compare their identities. The request and the response have the same form. */
export interface Hello {
  readonly storageId: number
  /** `null` if the sender has not bootstrapped or joined a cluster. */
  readonly cluster: Cluster | null
  /** The initial members in the sender's options. */
  readonly bootstrap: readonly InitialMember[] | null
  /** The checksum of the sender's state, if it is waiting to create a cluster. */
  readonly initialState: string | null
  /** The latest version of the application with which the sender would bootstrap a cluster. The default is 1. */
  readonly version?: number | undefined
  /** Whether the sender knows of an initial member that disagrees, so that it must not count toward a majority. */
  readonly hasMismatch?: boolean
  /** The term of the sender's last entry. */
  readonly lastTerm: Term
  readonly incarnations: IncarnationList
  /** What the sender's cluster has recorded about the recipient. */
  readonly recipient: { readonly storageId: number | null; readonly isRemoved: boolean }
}

/** The conclusion drawn from a peer's {@link Hello}. */
export type Verdict =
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

/** Owns a node's identity, and decides when a node with an empty storage may take part in a cluster. */
export class Identity {
  readonly #options: Options
  readonly #storage: AsyncStorage
  #metadata: Metadata
  #fingerprint: number | null
  #initialState: string | null = null
  /** Serializes writes of the metadata. */
  #updates: Promise<void> = Promise.resolve()
  /** Until this node has a cluster: the latest hello of each reachable peer. */
  readonly #hellos = new Map<NodeId, Hello>()
  /** The time since which this node could have started without the remaining initial members. */
  #readySince: number | null = null

  private constructor(options: Options, metadata: Metadata) {
    this.#options = options
    this.#storage = options.storage
    this.#metadata = metadata
    this.#fingerprint = fingerprintOf(metadata.cluster)
  }

  /**
   * Reads the identity, or creates one in an empty storage.
   * @throws OptionsError if the storage belongs to another node, or has a log but no identity
   * @throws WipedNodeError if an earlier start found that this storage replaces a lost one
   */
  static async open(options: Options): Promise<Identity> {
    const { id, name, storage, random } = options
    let metadata = readMetadata(storage, name === null ? { id } : { name })
    const hadSeenCluster = hasSeenCluster(metadata)
    // A named node may take another id for as long as it is not part of a cluster.
    if (metadata?.node !== id) metadata = null
    if (metadata?.wipeReportedBy !== undefined) throw new WipedNodeError(id, metadata.wipeReportedBy, name)
    if ((metadata?.cluster ?? null) === null && !isEmpty(storage))
      throw new OptionsError(
        'storage',
        'empty or part of a cluster',
        'a log without a cluster identity',
        'Pass an empty storage and the `bootstrap` option',
      )
    if (metadata?.isFromBackup === true && isEmpty(storage))
      throw new OptionsError(
        'storage',
        'complete',
        'a failed or interrupted restore',
        'Restore the backup again, or delete the data to start without it',
      )
    if (metadata === null) {
      const storageId = randomId(random)
      metadata = {
        node: id,
        name,
        storageId,
        stateId: storageId,
        cluster: null,
        hasSeenCluster: hadSeenCluster,
      }
      await writeMetadata(storage, metadata)
    }
    return new Identity(options, metadata)
  }

  get cluster(): Cluster | null {
    return this.#metadata.cluster
  }

  get clusterId(): string | null {
    return this.cluster && formatClusterId(this.cluster)
  }

  /** The checksum of this node's state, if it may bootstrap a cluster together with others. */
  get initialState(): string | null {
    return this.#initialState
  }

  setInitialState(checksum: string): void {
    invariant(
      this.#hellos.size === 0 && this.cluster === null,
      'the initial state is set before the first hello',
    )
    this.#initialState = checksum
  }

  get version(): number {
    return this.cluster?.version ?? 1
  }

  setVersion(version: number): Promise<void> {
    return this.#write(() => this.cluster && { cluster: { ...this.cluster, version } })
  }

  get storageId(): number {
    return this.#metadata.storageId
  }

  get hasSeenCluster(): boolean {
    return hasSeenCluster(this.#metadata)
  }

  markClusterSeen(): Promise<void> {
    return this.#write(() => (this.hasSeenCluster ? null : { hasSeenCluster: true }))
  }

  get ballot(): Ballot {
    return this.#metadata.ballot ?? { round: 0, vote: null }
  }

  setBallot(ballot: Ballot): Promise<void> {
    return this.#write(() => ({ ballot }))
  }

  get stateId(): number {
    return this.#metadata.stateId
  }

  get isRestoring(): boolean {
    return this.#metadata.isRestoring === true
  }

  setRestoring(isRestoring: boolean): Promise<void> {
    return this.#write(() => ({ isRestoring }))
  }

  /** `null` for a node that does not watch its peers. */
  get incarnation(): Incarnation | null {
    return this.#metadata.incarnation ?? null
  }

  get peerIncarnations(): IncarnationList {
    return this.#metadata.peerIncarnations ?? []
  }

  get shutOutFor(): string | null {
    return this.#metadata.shutOutFor ?? null
  }

  setIncarnations(change: StoredIncarnations): Promise<void> {
    return this.#write(() => change)
  }

  /** A digest of `cluster` that accompanies every message. Nodes exchange Raft messages only while theirs are equal. */
  get fingerprint(): number | null {
    return this.#fingerprint
  }

  /** The voters of the initial snapshot, if this node is an initial member and has yet to write that snapshot. */
  get membersToBootstrap(): readonly InitialMember[] | null {
    const { id } = this.#options
    const voters = this.cluster?.initialMembers ?? null
    return voters?.some((voter) => voter.id === id) === true && isEmpty(this.#storage) ? voters : null
  }

  hello(peer: NodeId, membership: Membership, incarnations: IncarnationList): Hello {
    return {
      incarnations,
      storageId: this.#metadata.storageId,
      cluster: this.cluster,
      bootstrap: this.#options.initialMembers,
      initialState: this.#initialState,
      version: this.initialVersion,
      ...(this.#mismatches().length > 0 && { hasMismatch: true }),
      lastTerm: this.#lastTerm(),
      recipient: { storageId: this.#storageIdOf(peer, membership), isRemoved: membership.removed.has(peer) },
    }
  }

  /** Compares a peer's identity with this node's, and durably merges what the peer knows about late initial members. */
  async receive(peer: NodeId, hello: Hello, membership: Membership): Promise<Verdict> {
    const cluster = this.cluster
    if (cluster === null) {
      const verdict = this.#receiveAsNewNode(peer, hello)
      // The report is stored. Suppose that two of three initial members are wiped, and that a supervisor keeps restarting
      // them. As soon as the third is down, nobody would contradict them, and they would bootstrap an empty cluster.
      if (verdict.type === 'wiped') await this.#write(() => ({ wipeReportedBy: peer }))
      else if (this.contacts().includes(peer)) await this.#recordAgreement(peer, verdict)
      return verdict
    }
    if (hello.cluster === null) {
      if (membership.removed.has(peer)) return compatible
      const known = this.#storageIdOf(peer, membership)
      if (known === hello.storageId) return compatible
      if (known !== null)
        return mismatch(
          membership.names.has(peer)
            ? `node ${membership.names.get(peer)} has lost its storage; it will rejoin at its next start`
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
    await this.#update((ours) =>
      // An update that completed in the meantime may conflict.
      compareClusters(peer, ours as Cluster, theirs).type === 'mismatch'
        ? ours
        : merge(ours as Cluster, theirs, hello.lastTerm - this.#lastTerm()),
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
    const ours = { initialMembers: this.#options.initialMembers ?? [], initialState: null }
    const verdict = compareOrigins(peer, ours, { ...ours, initialMembers: theirs })
    if (verdict.type !== 'mismatch') return null
    await this.#recordAgreement(peer, verdict)
    return verdict.message
  }

  /** Returns the peers that a node without a cluster should contact. */
  contacts(): readonly NodeId[] {
    const initialMembers = this.#options.initialMembers ?? this.#clusterWithVacancy()?.initialMembers ?? []
    return initialMembers.map(({ id }) => id).filter((id) => id !== this.#options.id)
  }

  /** Returns the cluster that this new node may bootstrap or join now, or `null` if it must keep waiting. */
  decide(now: number): Cluster | null {
    for (const { cluster, recipient } of this.#hellos.values())
      if (cluster !== null && recipient.storageId === this.#metadata.storageId) return cluster
    const cluster = this.#clusterWithVacancy() ?? this.#newCluster()
    if (cluster === null) {
      this.#readySince = null
      return null
    }
    // This node may have been wiped, and only a member that has not responded yet may know its earlier storage. Starting
    // as soon as a majority agrees would bootstrap an empty cluster beside that member, so the node waits a little for it.
    this.#readySince ??= now
    const hasWaited =
      now - this.#readySince >= Math.max(2 * this.#options.electionTimeoutMs, minBootstrapDelayMs)
    if (!hasWaited && !this.contacts().every((id) => this.#hellos.has(id))) return null
    const storageId = this.#metadata.storageId
    const initialMembers = cluster.initialMembers.map((initial) =>
      initial.id === this.#options.id ? { ...initial, storageId } : initial,
    )
    return { ...cluster, initialMembers }
  }

  /**
   * Durably makes this node part of a cluster that {@link Identity.decide} has returned.
   * @throws WipedNodeError if a peer has reported a wipe in the meantime. The log must then stay empty
   */
  async join(cluster: Cluster): Promise<void> {
    await this.#update(() => cluster)
    // A report that arrived during the write is queued behind it.
    await this.#updates
    const { node, name, wipeReportedBy } = this.#metadata
    if (wipeReportedBy !== undefined) throw new WipedNodeError(node, wipeReportedBy, name)
    this.#hellos.clear()
  }

  #receiveAsNewNode(peer: NodeId, hello: Hello): Verdict {
    const { storageId, isRemoved } = hello.recipient
    // The node has derived its id from `members`, but that member was replaced. It must join under another id.
    if (isRemoved) return { type: this.#options.choosesId ? 'wiped' : 'removed' }
    if (storageId !== null && storageId !== this.#metadata.storageId) return { type: 'wiped' }
    this.#hellos.set(peer, hello)
    return this.#compareOrigin(peer, hello)
  }

  /**
   * Stores a mismatch with an initial member until that member agrees. Suppose that nodes 1 and 2 have the initial members
   * [1, 2, 3], and node 3 has [3, 4, 5]. If they forgot that after a partition or a restart, each side would bootstrap a
   * cluster with its own majority, and both would acknowledge writes.
   */
  #recordAgreement(peer: NodeId, verdict: Verdict): Promise<void> {
    return this.#write(() => {
      const known = this.#mismatches()
      const others = known.filter((other) => other.peer !== peer)
      const isKnown = others.length < known.length
      if (verdict.type !== 'mismatch') return isKnown ? { mismatches: others } : null
      return isKnown
        ? null
        : { mismatches: [...others, { peer, origin: this.#origin(), message: verdict.message }] }
    })
  }

  #mismatches(): readonly Mismatch[] {
    const { cluster, mismatches = [] } = this.#metadata
    return cluster === null ? mismatches.filter(({ origin }) => origin === this.#origin()) : []
  }

  #origin(): string {
    return `${formatInitialMembers(this.#options.initialMembers ?? [])} ${this.#initialState}`
  }

  #compareOrigin(peer: NodeId, { cluster, bootstrap, initialState }: Hello): Verdict {
    const { id, initialMembers } = this.#options
    const theirs = cluster ?? (bootstrap && { initialMembers: bootstrap, initialState })
    if (theirs === null) return compatible
    // An initial member that was started without the list of initial members learns it from its peers, but still has its own state.
    const ours = initialMembers ?? (cluster && initialMemberOf(cluster, id) && cluster.initialMembers)
    return ours
      ? compareOrigins(peer, { initialMembers: ours, initialState: this.#initialState }, theirs)
      : compatible
  }

  /** Returns a running cluster of which this node is an initial member that has never started. */
  #clusterWithVacancy(): Cluster | null {
    const { id } = this.#options
    for (const [peer, hello] of this.#hellos) {
      const { cluster } = hello
      if (cluster === null || initialMemberOf(cluster, id)?.storageId !== null) continue
      if (this.#compareOrigin(peer, hello).type === 'compatible') return cluster
    }
    return null
  }

  /** Returns a new cluster if a majority of the initial members is new and agrees, and none is known to disagree. */
  #newCluster(): Cluster | null {
    const { id: self, initialMembers: configured } = this.#options
    if (configured === null || this.#mismatches().length > 0) return null
    const initialMembers: InitialMemberRecord[] = []
    for (const initial of configured) {
      const hello = this.#hellos.get(initial.id)
      const { cluster = null, bootstrap = null, storageId = null, hasMismatch = false } = hello ?? {}
      if (cluster !== null || (hello && this.#compareOrigin(initial.id, hello).type === 'mismatch'))
        return null
      if (initial.id === self) initialMembers.push({ storageId: this.#metadata.storageId, ...initial })
      else
        initialMembers.push({ storageId: bootstrap === null || hasMismatch ? null : storageId, ...initial })
    }
    const started = initialMembers.filter(({ storageId }) => storageId !== null)
    const versions = started.map(({ id }) =>
      id === self ? this.initialVersion : (this.#hellos.get(id)?.version ?? 1),
    )
    return 2 * started.length > initialMembers.length
      ? newCluster(initialMembers, this.#initialState, Math.min(...versions))
      : null
  }

  /** The latest version of the application with which this node would bootstrap a cluster. */
  get initialVersion(): number {
    const { version, holdVersion, agreedVersion } = this.#options
    return Math.max(agreedVersion(), Math.min(version, holdVersion))
  }

  #storageIdOf(peer: NodeId, membership: Membership): number | null {
    const initial = this.cluster === null ? undefined : initialMemberOf(this.cluster, peer)
    return initial?.storageId ?? membership.storageIds.get(peer) ?? null
  }

  #lastTerm(): Term {
    return this.#storage.term(this.#storage.lastIndex()) as Term
  }

  #update(change: (cluster: Cluster | null) => Cluster | null): Promise<void> {
    return this.#write(() => {
      const cluster = change(this.cluster)
      return cluster === null || fingerprintOf(cluster) === this.#fingerprint ? null : { cluster }
    })
  }

  /**
   * Writes a change before using it. A peer that sees the new fingerprint relies on this node to remember the storage ids
   * behind it. If a crash erased one of them, that member could be wiped and be accepted again as one that never started.
   */
  #write(change: () => Partial<Metadata> | null): Promise<void> {
    const write = async (): Promise<void> => {
      const changed = change()
      if (changed === null) return
      const metadata = { ...this.#metadata, ...changed }
      await writeMetadata(this.#storage, metadata)
      this.#metadata = metadata
      this.#fingerprint = fingerprintOf(metadata.cluster)
    }
    this.#updates = this.#updates.then(write)
    return this.#updates
  }
}

/** Gives a stopped node's storage the identity of a new cluster, of which the node is the only initial member. */
export async function renewIdentity(
  storage: AsyncStorage,
  owner: Pick<Metadata, 'node' | 'name'> & Partial<Metadata>,
  random: Random,
): Promise<void> {
  const storageId = randomId(random)
  const initialMembers = [{ id: owner.node, name: owner.name ?? undefined, address: null, storageId }]
  const cluster = {
    id: randomId(random),
    initialMembers,
    initialState: null,
    version: owner.cluster?.version,
  }
  // What the old cluster has seen of its members does not concern the new one.
  const forgotten = { peerIncarnations: undefined, shutOutFor: undefined }
  await writeMetadata(storage, { stateId: storageId, ...owner, ...forgotten, storageId, cluster })
}

/** Records that the data of a stopped node is being deleted. */
export async function markDeleted(storage: AsyncStorage): Promise<void> {
  const metadata = readMetadata(storage, {})
  if (metadata !== null && metadata.isDeleted !== true)
    await writeMetadata(storage, { ...metadata, isDeleted: true })
}

/** Records that the data of a stopped node is corrupt. */
export async function markCorrupt(storage: AsyncStorage): Promise<void> {
  const metadata = readMetadata(storage, {})
  if (metadata !== null && metadata.wasCorrupt !== true)
    await writeMetadata(storage, { ...metadata, wasCorrupt: true })
}

/** @throws OptionsError if the storage belongs to another node */
export function readMetadata(
  storage: Pick<AsyncStorage, 'metadata'>,
  owner: { readonly id?: NodeId | undefined; readonly name?: string },
): Metadata | null {
  const bytes = storage.metadata()
  if (bytes === null) return null
  let metadata: Metadata
  try {
    metadata = JSON.parse(decodeText(bytes)) as Metadata
    if (!isId(metadata.storageId) || !(metadata.cluster === null || isCluster(metadata.cluster)))
      throw new RangeError('unexpected contents')
  } catch (cause) {
    throw new StorageError('The metadata was not written by this version of RaftNode', bytes, cause)
  }
  const { id = metadata.node, name = metadata.name } = owner
  if (id === metadata.node && name === metadata.name) return metadata
  const [option, stored, value] =
    id === metadata.node ? ['name', metadata.name, name] : ['id', metadata.node, id]
  const expected = `${stored ?? 'omitted'}, as for the node that wrote this storage`
  throw new OptionsError(option, expected, value, 'Use the storage that belongs to this node')
}

export function newCluster(
  initialMembers: Cluster['initialMembers'],
  initialState: string | null,
  version: number,
): Cluster {
  return { id: digest(0, initialMembers), initialMembers, initialState, version }
}

/** Returns whether a storage has been part of a cluster, or its node has learned that one exists. */
export function hasSeenCluster(metadata: Metadata | null): boolean {
  if (metadata === null) return false
  // Only a member, or a node that replaces one, restores a snapshot.
  return (
    metadata.isRestoring === true ||
    metadata.hasSeenCluster === true ||
    metadata.cluster !== null ||
    metadata.wipeReportedBy !== undefined
  )
}

export function isEmpty(storage: AsyncStorage): boolean {
  return storage.lastIndex() === 0 && storage.hardState() === null
}

function writeMetadata(storage: AsyncStorage, metadata: Metadata): Promise<void> {
  return storage.writeMetadata(encodeText(JSON.stringify(metadata)))
}

export function formatClusterId({ id }: Cluster): string {
  return id.toString(16).padStart(13, '0')
}

function initialMemberOf({ initialMembers }: Cluster, node: NodeId): InitialMemberRecord | undefined {
  return initialMembers.find(({ id }) => id === node)
}

function fingerprintOf(cluster: Cluster | null): number | null {
  return cluster && digest(cluster.id, cluster.initialMembers)
}

/** The ids are random, so their sum is as good as a hash. */
function digest(seed: number, initialMembers: readonly InitialMemberRecord[]): number {
  return initialMembers.reduce((sum, { storageId }) => (sum + (storageId ?? 0)) % idRange, seed)
}

/**
 * Merges two views of one cluster. Initial members that started it concurrently may have chosen different ids. The id of the node
 * with the later log wins, so the id is final once an entry has been committed (§5.4.1).
 */
function merge(ours: Cluster, theirs: Cluster, theirTermLead: number): Cluster {
  const takesTheirs = theirTermLead > 0 || (theirTermLead === 0 && theirs.id < ours.id)
  const initialMembers = ours.initialMembers.map((initial) => ({
    ...initial,
    storageId: initial.storageId ?? initialMemberOf(theirs, initial.id)?.storageId ?? null,
  }))
  return { ...ours, id: takesTheirs ? theirs.id : ours.id, initialMembers }
}

export function isSameCluster(ours: Cluster, theirs: Cluster): boolean {
  return compareClusters(0, ours, theirs).type === 'compatible'
}

function compareClusters(peer: NodeId, ours: Cluster, theirs: Cluster): Verdict {
  const replaced = ours.initialMembers.find(({ id, storageId }) => {
    const other = initialMemberOf(theirs, id)?.storageId ?? null
    return storageId !== null && other !== null && storageId !== other
  })
  if (replaced === undefined && haveSameMembers(ours.initialMembers, theirs.initialMembers)) return compatible
  const cause =
    replaced === undefined
      ? `their initial members are ${formatInitialMembers(theirs.initialMembers)} and ${formatInitialMembers(ours.initialMembers)}`
      : `the storage of node ${replaced.id} was wiped or recovered`
  return mismatch(
    `node ${peer} (cluster ${formatClusterId(theirs)}) and this node (cluster ${formatClusterId(ours)}) have separate histories: ${cause}`,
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

export function haveSameMembers(a: readonly InitialMember[], b: readonly InitialMember[]): boolean {
  return formatInitialMembers(a) === formatInitialMembers(b)
}

function formatInitialMembers(initialMembers: readonly InitialMember[]): string {
  return `[${initialMembers.map(({ id, name = id, address }) => (address === null ? name : `${name} at ${address}`)).join(', ')}]`
}

/** Validates a hello from the network. */
export function isHello(value: unknown): value is Hello {
  if (!isObject(value)) return false
  const {
    storageId,
    cluster,
    bootstrap,
    initialState,
    version = 1,
    lastTerm,
    incarnations,
    recipient,
  } = value as Record<keyof Hello, unknown>
  if (!isId(storageId) || !isUint(lastTerm) || !isUint(version) || !isObject(recipient)) return false
  const known = recipient as Record<keyof Hello['recipient'], unknown>
  return (
    isIncarnationList(incarnations) &&
    (cluster === null || isCluster(cluster)) &&
    (bootstrap === null || isInitialMembers(bootstrap)) &&
    (initialState === null || typeof initialState === 'string') &&
    (known.storageId === null || isId(known.storageId)) &&
    typeof known.isRemoved === 'boolean'
  )
}

export function isCluster(value: unknown): boolean {
  const { id, initialMembers, initialState, version = 1 } = (value ?? {}) as Cluster
  return (
    isId(id) &&
    isUint(version) &&
    (initialState === null || typeof initialState === 'string') &&
    isInitialMembers(initialMembers) &&
    initialMembers.every(({ storageId }) => storageId === null || isId(storageId))
  )
}

export function isInitialMembers(value: unknown): boolean {
  if (!Array.isArray(value) || value.length === 0) return false
  let previous = 0
  return value.every((initial: unknown) => {
    const { id, name, address } = (initial ?? {}) as Record<keyof InitialMember, unknown>
    if (!isNodeId(id) || id <= previous) return false
    previous = id
    if (name !== undefined && !isMemberName(name)) return false
    return address === null || typeof address === 'string'
  })
}

function isId(value: unknown): boolean {
  return isUint(value) && value < idRange
}
