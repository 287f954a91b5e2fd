import type { NodeId } from '../../core/types.ts'
import {
  checkAddress,
  evictOldest,
  isAddress,
  maxUnknownPeers,
  type PeerAddress,
  type Peers,
} from './address.ts'
import { isUsable, needsSource, type Source } from './sources.ts'

/**
 * Chooses a peer's address from the following, in order: the cluster's membership (`setPeer`), the peer's
 * source addresses (the IP addresses from which it has connected; see sources.ts), the `peers` option, and
 * the peer's own handshake. The address book also holds the names that `setPeer` has bound to ids.
 */
export class AddressBook {
  /** Called when a new source has become the address to dial next. */
  onMoved: (id: NodeId) => void = () => {}
  readonly #configured: Map<NodeId, PeerAddress>
  readonly #resolve: (id: NodeId) => PeerAddress | undefined
  readonly #fromMembership = new Map<NodeId, PeerAddress>()
  readonly #advertised = new Map<NodeId, PeerAddress>()
  /** The source of each peer's latest connection to this node. */
  readonly #observed = new Map<NodeId, Source>()
  /**
   * The sources that other members have observed. This node never passes them on, because an outdated source
   * could then circulate forever.
   */
  readonly #reported = new Map<NodeId, Source>()
  readonly #names = new Map<NodeId, string>()
  /** The peers that have left the cluster. Their addresses and names still apply. */
  readonly #released = new Set<NodeId>()
  /**
   * For each peer, the index in `#candidates` of the address to dial next. The index is reduced modulo the
   * number of candidates only when it is read, because candidates may be added or removed between dials. A
   * peer has no entry until a dial of its membership address fails.
   */
  readonly #candidateIndexes = new Map<NodeId, number>()

  constructor(peers: Peers) {
    this.#configured = new Map(typeof peers === 'function' ? [] : peers)
    this.#resolve = typeof peers === 'function' ? peers : () => undefined
  }

  /** Returns the ids in the `peers` map and in the membership. */
  ids(): readonly NodeId[] {
    return [...new Set([...this.#configured.keys(), ...this.#fromMembership.keys()])]
  }

  /**
   * Returns the address to dial next.
   * @throws if the peer has no membership address and the `peers` function throws or returns an invalid
   * address
   */
  find(id: NodeId): PeerAddress | Source | undefined {
    const fromMembership = this.#fromMembership.get(id)
    if (fromMembership === undefined) return this.#findConfigured(id) ?? this.#advertised.get(id)
    const index = this.#candidateIndexes.get(id) ?? 0
    if (index === 0) return fromMembership
    const candidates = this.#candidates(id)
    return candidates[index % candidates.length]
  }

  /**
   * Returns the addresses through which failed dials rotate. Fallbacks are needed because the membership
   * comes from the local log. If the leader moved while this node was down, the log has the leader's old
   * address. This node could not respond to the leader, and so would never receive the entry with the
   * new address.
   */
  #candidates(id: NodeId): readonly PeerAddress[] {
    const fromMembership = this.#fromMembership.get(id)
    const sources = needsSource(fromMembership) ? [this.#observed.get(id), this.#reported.get(id)] : []
    const others = [...sources, this.#tryFindConfigured(id), this.#advertised.get(id)]
    const fallbacks = others.filter((other) => !isSame(fromMembership, other))
    return [fromMembership, ...fallbacks].filter((address) => address !== undefined)
  }

  /** Returns whether the membership or the `peers` option has an address for the node. */
  isKnown(id: NodeId): boolean {
    return this.#fromMembership.has(id) || this.#tryFindConfigured(id) !== undefined
  }

  /** Returns whether the node is known and has not been released. */
  isCurrent(id: NodeId): boolean {
    return this.isKnown(id) && !this.#released.has(id)
  }

  release(id: NodeId): void {
    this.#released.add(id)
  }

  nameOf(id: NodeId): string | undefined {
    return this.#names.get(id)
  }

  setName(id: NodeId, name: string): void {
    this.#names.set(id, name)
  }

  #findConfigured(id: NodeId): PeerAddress | undefined {
    const address = this.#configured.get(id) ?? this.#resolve(id)
    if (address !== undefined) checkAddress(`peers(${id})`, address)
    return address
  }

  #tryFindConfigured(id: NodeId): PeerAddress | undefined {
    try {
      return this.#findConfigured(id)
    } catch {
      return undefined
    }
  }

  /** Sets the membership address. Setting the same address again keeps any fallback that is in use. */
  set(id: NodeId, address: PeerAddress): void {
    this.#released.delete(id)
    if (isSame(this.#fromMembership.get(id), address)) return
    this.#fromMembership.set(id, address)
    this.#candidateIndexes.delete(id)
  }

  /** Moves on to the next address. Concurrent failures at the same address count once. */
  reportDialFailure(id: NodeId, address: PeerAddress): void {
    if (!this.#fromMembership.has(id) || !isSame(this.find(id), address)) return
    this.#candidateIndexes.set(id, (this.#candidateIndexes.get(id) ?? 0) + 1)
  }

  /** Makes the membership address the first choice again if it works. */
  reportDialSuccess(id: NodeId, address: PeerAddress): void {
    if (isSame(this.#fromMembership.get(id), address)) this.#candidateIndexes.delete(id)
  }

  /** Returns whether the peer is dialed at another address than its first choice. */
  isOnFallback(id: NodeId): boolean {
    return this.#candidateIndexes.has(id) || !this.isKnown(id)
  }

  /** Makes the next dial try the first choice. */
  forgetFailures(id: NodeId): void {
    this.#candidateIndexes.delete(id)
  }

  /** Records the address in a peer's handshake, if it is valid. */
  setAdvertised(id: NodeId, address: PeerAddress): void {
    if (!isAddress(address, false)) return
    evictOldest(this.#advertised, maxUnknownPeers)
    this.#advertised.set(id, address)
  }

  /** Records the source of an accepted connection. The peer may become a member only later. */
  setObserved(source: Source): void {
    if (!isUsable(source)) return
    const { id } = source
    const isNew = !isSame(this.#observed.get(id), source)
    evictOldest(this.#observed, maxUnknownPeers)
    this.#observed.set(id, source)
    if (isSame(this.#reported.get(id), source)) this.#reported.delete(id)
    if (isNew) this.#prefer(source)
  }

  /**
   * Records a source that another member has observed. For the same process, this node's own observation
   * comes first.
   */
  setReported(source: Source): void {
    const { id } = source
    const observed = this.#observed.get(id)
    if (isSame(observed, source)) return
    const isNew = !isSame(this.#reported.get(id), source)
    evictOldest(this.#reported, maxUnknownPeers)
    this.#reported.set(id, source)
    if (isNew && observed?.instanceId !== source.instanceId) this.#prefer(source)
  }

  /** Returns the sources that this node tells its peers and clients. */
  observedSources(): readonly Source[] {
    return [...this.#observed.values()].filter(
      ({ id }) =>
        !this.#released.has(id) && needsSource(this.#fromMembership.get(id) ?? this.#advertised.get(id)),
    )
  }

  /** Makes the next dial go to the source, if the membership address has failed. */
  #prefer(source: Source): void {
    const index = this.#candidates(source.id).indexOf(source)
    const hasMembershipAddressFailed = this.#candidateIndexes.has(source.id)
    if (index === -1 || !hasMembershipAddressFailed) return

    this.#candidateIndexes.set(source.id, index)
    this.onMoved(source.id)
  }

  remove(id: NodeId): void {
    for (const map of [
      this.#configured,
      this.#fromMembership,
      this.#advertised,
      this.#observed,
      this.#reported,
      this.#names,
      this.#released,
      this.#candidateIndexes,
    ])
      map.delete(id)
  }
}

function isSame(a: PeerAddress | undefined, b: PeerAddress | undefined): boolean {
  return a?.host === b?.host && a?.port === b?.port
}
