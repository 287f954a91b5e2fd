/**
 * Cluster identity, which keeps separate histories from merging (docs/internals/adr/0016-cluster-identity.md).
 *
 * Each storage gets a random id when it is first used. A cluster is identified by the storage ids of its founders, and
 * starts once a majority of them is known. Any two majorities share a founder, so two clusters with the same founders
 * but separate histories disagree about a storage id. Members that are added later record theirs in the log.
 */

import { decodeText, encodeText } from '../codec/bytes.ts'
import { isMember } from '../core/conf-state.ts'
import { OptionsError, StorageError } from '../core/errors.ts'
import type { Random } from '../core/random.ts'
import type { NodeId, Term } from '../core/types.ts'
import { isNodeId, isObject, isUint } from '../core/validate.ts'
import type { AsyncStorage } from '../storage/storage.ts'
import { idRange, randomId } from './clock.ts'
import { WipedNodeError } from './errors.ts'
import type { InitialVoter, Membership } from './membership.ts'
import type { ResolvedNodeOptions } from './options.ts'

interface Founder extends InitialVoter {
  /** `null` until the founder has started. */
  readonly storageId: number | null
}

export interface Cluster {
  readonly id: number
  /** Sorted by id. */
  readonly founders: readonly Founder[]
}

/** The contents of `Storage.metadata`. */
interface Metadata {
  readonly node: NodeId
  readonly storageId: number
  readonly cluster: Cluster | null
  /** The peer that knew an earlier storage of this node, if any. */
  readonly wipeReportedBy?: NodeId | undefined
}

/** The message by which two nodes compare their identities. The request and the response have the same form. */
export interface Hello {
  readonly storageId: number
  /** `null` if the sender has not founded or joined a cluster. */
  readonly cluster: Cluster | null
  /** The founders in the sender's `bootstrap` option. */
  readonly bootstrap: readonly InitialVoter[] | null
  /** The term of the sender's last entry. */
  readonly lastTerm: Term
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
const minFoundingDelayMs = 2000

const compatible: Verdict = { type: 'compatible' }

/** Owns a node's identity, and decides when a node with an empty storage may take part in a cluster. */
export class Identity {
  readonly #options: ResolvedNodeOptions
  readonly #storage: AsyncStorage
  readonly #storageId: number
  #cluster: Cluster | null = null
  #fingerprint: number | null = null
  #wipeReportedBy: NodeId | undefined
  /** Serializes writes of the metadata. */
  #updates: Promise<void> = Promise.resolve()
  /** Until this node has a cluster: the latest hello of each reachable peer. */
  readonly #hellos = new Map<NodeId, Hello>()
  /** The time since which this node could have started without the remaining founders. */
  #readySince: number | null = null

  private constructor(options: ResolvedNodeOptions, { storageId, cluster }: Metadata) {
    this.#options = options
    this.#storage = options.storage
    this.#storageId = storageId
    if (cluster !== null) this.#publish(cluster)
  }

  /**
   * Reads the identity, or creates one in an empty storage.
   * @throws OptionsError if the storage belongs to another node, or has a log but no identity
   * @throws WipedNodeError if an earlier start found that this storage replaces a lost one
   */
  static async open(options: ResolvedNodeOptions): Promise<Identity> {
    const { id, storage, random } = options
    let metadata = readMetadata(storage, id)
    if (metadata?.wipeReportedBy !== undefined) throw new WipedNodeError(id, metadata.wipeReportedBy)
    if (!options.mixedCluster && (metadata?.cluster ?? null) === null && !isEmpty(storage))
      throw new OptionsError(
        'storage',
        'empty or part of a cluster',
        'a log without a cluster identity',
        'Pass an empty storage and the `bootstrap` option, or set `mixedCluster` if the log was written with it',
      )
    if (metadata === null) {
      metadata = { node: id, storageId: randomId(random), cluster: null }
      await writeMetadata(storage, metadata)
    }
    return new Identity(options, metadata)
  }

  get cluster(): Cluster | null {
    return this.#cluster
  }

  /** A digest of `cluster` that accompanies every message. Nodes exchange Raft messages only while theirs are equal. */
  get fingerprint(): number | null {
    return this.#fingerprint
  }

  /** The voters of the initial snapshot, if this node is a founder and has yet to write that snapshot. */
  get initialVoters(): readonly InitialVoter[] | null {
    const { id, founders, mixedCluster } = this.#options
    const voters = mixedCluster ? founders : (this.#cluster?.founders ?? null)
    return voters?.some((voter) => voter.id === id) === true && isEmpty(this.#storage) ? voters : null
  }

  hello(peer: NodeId, membership: Membership): Hello {
    return {
      storageId: this.#storageId,
      cluster: this.#cluster,
      bootstrap: this.#options.founders,
      lastTerm: this.#lastTerm(),
      recipient: { storageId: this.#storageIdOf(peer, membership), isRemoved: membership.removed.has(peer) },
    }
  }

  /** Compares a peer's identity with this node's, and durably merges what the peer knows about late founders. */
  async receive(peer: NodeId, hello: Hello, membership: Membership): Promise<Verdict> {
    const cluster = this.#cluster
    if (cluster === null) {
      const verdict = this.#receiveAsNewNode(peer, hello)
      if (verdict.type === 'wiped') await this.#recordWipe(peer)
      return verdict
    }
    if (hello.cluster === null) {
      if (membership.removed.has(peer)) return compatible
      const known = this.#storageIdOf(peer, membership)
      if (known === hello.storageId) return compatible
      if (known !== null)
        return mismatch(`node ${peer} has lost its storage; remove it and add it under a new id`)
      if (hello.bootstrap !== null) return compareFounders(peer, cluster.founders, hello.bootstrap)
      const needsAdmission = isMember(membership.confState, peer) && founderOf(cluster, peer) === undefined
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

  /** Forgets the hello of a peer that no longer responds, so that its configuration does not block founding. */
  unreachable(peer: NodeId): void {
    this.#hellos.delete(peer)
  }

  /** Returns the peers that a node without a cluster should contact. */
  contacts(): readonly NodeId[] {
    const founders = this.#options.founders ?? this.#clusterWithVacancy()?.founders ?? []
    return founders.map(({ id }) => id).filter((id) => id !== this.#options.id)
  }

  /** Returns the cluster that this new node may found or join now, or `null` if it must keep waiting. */
  decide(now: number): Cluster | null {
    for (const { cluster, recipient } of this.#hellos.values())
      if (cluster !== null && recipient.storageId === this.#storageId) return cluster
    const cluster = this.#clusterWithVacancy() ?? this.#newCluster()
    if (cluster === null) {
      this.#readySince = null
      return null
    }
    // A founder that has not responded yet may be the one that knows this node's earlier storage.
    this.#readySince ??= now
    const hasWaited =
      now - this.#readySince >= Math.max(2 * this.#options.electionTimeoutMs, minFoundingDelayMs)
    if (!hasWaited && !this.contacts().every((id) => this.#hellos.has(id))) return null
    const storageId = this.#storageId
    const founders = cluster.founders.map((founder) =>
      founder.id === this.#options.id ? { ...founder, storageId } : founder,
    )
    return { ...cluster, founders }
  }

  /** Durably makes this node part of a cluster that {@link Identity.decide} has returned. */
  async join(cluster: Cluster): Promise<void> {
    await this.#update(() => cluster)
    this.#hellos.clear()
  }

  #receiveAsNewNode(peer: NodeId, hello: Hello): Verdict {
    const { storageId, isRemoved } = hello.recipient
    if (isRemoved) return { type: 'removed' }
    if (storageId !== null && storageId !== this.#storageId) return { type: 'wiped' }
    this.#hellos.set(peer, hello)
    const { founders } = this.#options
    const theirs = hello.cluster?.founders ?? hello.bootstrap
    return founders === null || theirs === null ? compatible : compareFounders(peer, founders, theirs)
  }

  /** Returns a running cluster of which this node is a founder that has never started. */
  #clusterWithVacancy(): Cluster | null {
    const { id, founders } = this.#options
    for (const { cluster } of this.#hellos.values()) {
      if (cluster === null || founderOf(cluster, id)?.storageId !== null) continue
      if (founders === null || haveSameMembers(founders, cluster.founders)) return cluster
    }
    return null
  }

  /** Returns a new cluster if a majority of the founders is new and agrees, and no reachable founder disagrees. */
  #newCluster(): Cluster | null {
    const { id: self, founders: configured } = this.#options
    if (configured === null) return null
    const founders: Founder[] = []
    for (const founder of configured) {
      const { cluster = null, bootstrap = null, storageId = null } = this.#hellos.get(founder.id) ?? {}
      if (cluster !== null || (bootstrap !== null && !haveSameMembers(configured, bootstrap))) return null
      if (founder.id === self) founders.push({ ...founder, storageId: this.#storageId })
      else founders.push({ ...founder, storageId: bootstrap === null ? null : storageId })
    }
    const started = founders.filter(({ storageId }) => storageId !== null)
    return 2 * started.length > founders.length ? { id: digest(0, founders), founders } : null
  }

  #storageIdOf(peer: NodeId, membership: Membership): number | null {
    const founder = this.#cluster === null ? undefined : founderOf(this.#cluster, peer)
    return founder?.storageId ?? membership.storageIds.get(peer) ?? null
  }

  #lastTerm(): Term {
    return this.#storage.term(this.#storage.lastIndex()) as Term
  }

  /** Writes a changed cluster before using it, because a peer that sees the fingerprint relies on this node's record. */
  #update(change: (cluster: Cluster | null) => Cluster | null): Promise<void> {
    const update = async (): Promise<void> => {
      const cluster = change(this.#cluster)
      if (cluster === null || digest(cluster.id, cluster.founders) === this.#fingerprint) return
      await this.#write(cluster)
      this.#publish(cluster)
    }
    this.#updates = this.#updates.then(update)
    return this.#updates
  }

  /** Otherwise, wiped founders that a supervisor keeps restarting would found a cluster as soon as the peer is down. */
  #recordWipe(peer: NodeId): Promise<void> {
    this.#wipeReportedBy = peer
    this.#updates = this.#updates.then(() => this.#write(this.#cluster))
    return this.#updates
  }

  #write(cluster: Cluster | null): Promise<void> {
    return writeMetadata(this.#storage, {
      node: this.#options.id,
      storageId: this.#storageId,
      cluster,
      wipeReportedBy: this.#wipeReportedBy,
    })
  }

  #publish(cluster: Cluster): void {
    this.#cluster = cluster
    this.#fingerprint = digest(cluster.id, cluster.founders)
  }
}

/** Gives a stopped node's storage the identity of a new cluster, of which the node is the only founder. */
export async function renewIdentity(storage: AsyncStorage, node: NodeId, random: Random): Promise<void> {
  const storageId = randomId(random)
  const cluster = { id: randomId(random), founders: [{ id: node, address: null, storageId }] }
  await writeMetadata(storage, { node, storageId, cluster })
}

/** @throws OptionsError if the storage belongs to another node */
export function readMetadata(storage: Pick<AsyncStorage, 'metadata'>, node: NodeId): Metadata | null {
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
  if (metadata.node === node) return metadata
  const expected = `${metadata.node}, the node that wrote this storage`
  throw new OptionsError('id', expected, node, 'Use the storage that belongs to this node')
}

function isEmpty(storage: AsyncStorage): boolean {
  return storage.lastIndex() === 0 && storage.hardState() === null
}

function writeMetadata(storage: AsyncStorage, metadata: Metadata): Promise<void> {
  return storage.writeMetadata(encodeText(JSON.stringify(metadata)))
}

export function formatClusterId({ id }: Cluster): string {
  return id.toString(16).padStart(13, '0')
}

function founderOf({ founders }: Cluster, node: NodeId): Founder | undefined {
  return founders.find(({ id }) => id === node)
}

/** The ids are random, so their sum is as good as a hash. */
function digest(seed: number, founders: readonly Founder[]): number {
  return founders.reduce((sum, { storageId }) => (sum + (storageId ?? 0)) % idRange, seed)
}

/**
 * Merges two views of one cluster. Founders that started it concurrently may have chosen different ids. The id of the node
 * with the later log wins, so the id is final once an entry has been committed (§5.4.1).
 */
function merge(ours: Cluster, theirs: Cluster, theirTermLead: number): Cluster {
  const takesTheirs = theirTermLead > 0 || (theirTermLead === 0 && theirs.id < ours.id)
  const founders = ours.founders.map((founder) => ({
    ...founder,
    storageId: founder.storageId ?? founderOf(theirs, founder.id)?.storageId ?? null,
  }))
  return { id: takesTheirs ? theirs.id : ours.id, founders }
}

function compareClusters(peer: NodeId, ours: Cluster, theirs: Cluster): Verdict {
  const replaced = ours.founders.find(({ id, storageId }) => {
    const other = founderOf(theirs, id)?.storageId ?? null
    return storageId !== null && other !== null && storageId !== other
  })
  if (replaced === undefined && haveSameMembers(ours.founders, theirs.founders)) return compatible
  const cause =
    replaced === undefined
      ? `their founders are ${formatFounders(theirs.founders)} and ${formatFounders(ours.founders)}`
      : `the storage of node ${replaced.id} was wiped or recovered`
  return mismatch(
    `node ${peer} (cluster ${formatClusterId(theirs)}) and this node (cluster ${formatClusterId(ours)}) have separate histories: ${cause}`,
  )
}

function compareFounders(
  peer: NodeId,
  ours: readonly InitialVoter[],
  theirs: readonly InitialVoter[],
): Verdict {
  if (haveSameMembers(ours, theirs)) return compatible
  return mismatch(
    `node ${peer} has the founders ${formatFounders(theirs)}, but this node has ${formatFounders(ours)}; ` +
      '`bootstrap` must be the same on all founders, and omitted on nodes that are added later',
  )
}

function mismatch(message: string): Verdict {
  return { type: 'mismatch', message }
}

function haveSameMembers(a: readonly InitialVoter[], b: readonly InitialVoter[]): boolean {
  return formatFounders(a) === formatFounders(b)
}

function formatFounders(founders: readonly InitialVoter[]): string {
  return `[${founders.map(({ id, address }) => (address === null ? id : `${id} at ${address}`)).join(', ')}]`
}

/** Validates a hello from the network. */
export function isHello(value: unknown): value is Hello {
  if (!isObject(value)) return false
  const { storageId, cluster, bootstrap, lastTerm, recipient } = value as Record<keyof Hello, unknown>
  if (!isId(storageId) || !isUint(lastTerm) || !isObject(recipient)) return false
  const known = recipient as Record<keyof Hello['recipient'], unknown>
  return (
    (cluster === null || isCluster(cluster)) &&
    (bootstrap === null || isInitialVoters(bootstrap)) &&
    (known.storageId === null || isId(known.storageId)) &&
    typeof known.isRemoved === 'boolean'
  )
}

function isCluster(value: unknown): boolean {
  const { id, founders } = (value ?? {}) as Cluster
  return (
    isId(id) &&
    isInitialVoters(founders) &&
    founders.every(({ storageId }) => storageId === null || isId(storageId))
  )
}

function isInitialVoters(value: unknown): boolean {
  if (!Array.isArray(value) || value.length === 0) return false
  let previous = 0
  return value.every((founder: unknown) => {
    const { id, address } = (founder ?? {}) as Record<keyof InitialVoter, unknown>
    if (!isNodeId(id) || id <= previous) return false
    previous = id
    return address === null || typeof address === 'string'
  })
}

function isId(value: unknown): boolean {
  return isUint(value) && value < idRange
}
