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

/** What this node knows about one peer. */
interface Peer {
  /** From the `peers` map. */
  configured?: PeerAddress
  fromMembership?: PeerAddress
  /** From the peer's handshake. */
  advertised?: PeerAddress
  /** The peer's source: the IP address from which it last connected to this node, with its listening port. */
  observed?: Source
  /**
   * The source that another member has observed. This node never passes it on, because an outdated source
   * could then circulate forever.
   */
  reported?: Source | undefined
  name?: string
  /** Whether the peer has left the cluster. Its addresses and its name still apply. */
  isReleased?: boolean
  /**
   * The position in `#candidates` of the address to dial next, or `undefined` until a dial of the membership
   * address fails. Each failure adds 1. Candidates come and go between dials, so only `find` wraps it around.
   */
  rotation?: number | undefined
}

/**
 * Chooses a peer's address from the following, in order: the cluster's membership (`setPeer`), the peer's
 * source addresses (the IP addresses from which it has connected, in case its host name resolves to a former
 * address), the `peers` option, and the peer's own handshake. The address book also holds the names that
 * `setPeer` has bound to ids.
 */
export class AddressBook {
  /** Called when a new source has become the address to dial next. */
  onMoved: (id: NodeId) => void = () => {}
  readonly #resolve: (id: NodeId) => PeerAddress | undefined
  /** The peers that the `peers` map or the membership has named. */
  readonly #listed = new Map<NodeId, Peer>()
  /** The peers that only remote input has named. Their number is bounded. */
  readonly #unlisted = new Map<NodeId, Peer>()

  constructor(peers: Peers) {
    this.#resolve = typeof peers === 'function' ? peers : () => undefined
    if (typeof peers !== 'function')
      for (const [id, configured] of peers) this.#listed.set(id, { configured })
  }

  /** Returns the ids in the `peers` map and in the membership. */
  ids(): readonly NodeId[] {
    return [...this.#listed]
      .filter(([, peer]) => (peer.configured ?? peer.fromMembership) !== undefined)
      .map(([id]) => id)
  }

  /**
   * Returns the address to dial next.
   * @throws if the peer has no membership address and the `peers` function throws or returns an invalid
   * address
   */
  find(id: NodeId): PeerAddress | Source | undefined {
    const { fromMembership, advertised, rotation = 0 } = this.#get(id)
    if (fromMembership === undefined) return this.#findConfigured(id) ?? advertised
    if (rotation === 0) return fromMembership
    const candidates = this.#candidates(id)
    return candidates[rotation % candidates.length]
  }

  /**
   * Returns the addresses through which failed dials rotate. Fallbacks are needed because the membership
   * comes from the local log. If the leader moved while this node was down, the log has the leader's old
   * address. This node could not respond to the leader, and so would never receive the entry with the
   * new address.
   */
  #candidates(id: NodeId): readonly PeerAddress[] {
    const { fromMembership, observed, reported, advertised } = this.#get(id)
    const sources = needsSource(fromMembership) ? [observed, reported] : []
    const others = [...sources, this.#tryFindConfigured(id), advertised]
    const fallbacks = others.filter((other) => !isSame(fromMembership, other))
    return [fromMembership, ...fallbacks].filter((address) => address !== undefined)
  }

  /** Returns whether the membership or the `peers` option has an address for the node. */
  isKnown(id: NodeId): boolean {
    return (this.#get(id).fromMembership ?? this.#tryFindConfigured(id)) !== undefined
  }

  /** Returns whether the node is known and has not left the cluster. */
  isCurrent(id: NodeId): boolean {
    return this.isKnown(id) && this.#get(id).isReleased !== true
  }

  release(id: NodeId): void {
    this.#getOrList(id).isReleased = true
  }

  nameOf(id: NodeId): string | undefined {
    return this.#get(id).name
  }

  setName(id: NodeId, name: string): void {
    this.#getOrList(id).name = name
  }

  #findConfigured(id: NodeId): PeerAddress | undefined {
    const address = this.#get(id).configured ?? this.#resolve(id)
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
    const peer = this.#getOrList(id)
    peer.isReleased = false
    if (isSame(peer.fromMembership, address)) return
    peer.fromMembership = address
    peer.rotation = undefined
  }

  /** Moves on to the next address. Concurrent failures at the same address count once. */
  reportDialFailure(id: NodeId, address: PeerAddress): void {
    const peer = this.#get(id)
    if (peer.fromMembership !== undefined && isSame(this.find(id), address))
      peer.rotation = (peer.rotation ?? 0) + 1
  }

  /** Makes the membership address the first choice again if it works. */
  reportDialSuccess(id: NodeId, address: PeerAddress): void {
    if (isSame(this.#get(id).fromMembership, address)) this.forgetFailures(id)
  }

  /** Returns whether the peer is dialed at another address than its first choice. */
  isOnFallback(id: NodeId): boolean {
    return this.#get(id).rotation !== undefined || !this.isKnown(id)
  }

  /** Makes the next dial try the first choice. */
  forgetFailures(id: NodeId): void {
    this.#get(id).rotation = undefined
  }

  /** Records the address in a peer's handshake, if it is valid. */
  setAdvertised(id: NodeId, address: PeerAddress): void {
    if (isAddress(address, false)) this.#getOrAdd(id).advertised = address
  }

  /** Records the source of an accepted connection. The peer may become a member only later. */
  setObserved(source: Source): void {
    if (!isUsable(source)) return
    const peer = this.#getOrAdd(source.id)
    const isNew = !isSame(peer.observed, source)
    peer.observed = source
    if (isSame(peer.reported, source)) peer.reported = undefined
    if (isNew) this.#prefer(peer, source)
  }

  /**
   * Records a source that another member has observed. The next dial does not switch to it if this node has
   * itself observed a source of the same peer process (`instanceId`), because the report then does not show
   * that the peer has restarted elsewhere.
   */
  setReported(source: Source): void {
    const peer = this.#getOrAdd(source.id)
    if (isSame(peer.observed, source)) return
    const isNew = !isSame(peer.reported, source)
    peer.reported = source
    if (isNew && peer.observed?.instanceId !== source.instanceId) this.#prefer(peer, source)
  }

  /** Returns the sources that this node tells its peers and clients. */
  observedSources(): readonly Source[] {
    return [...this.#listed.values(), ...this.#unlisted.values()]
      .filter((peer) => peer.isReleased !== true && needsSource(peer.fromMembership ?? peer.advertised))
      .flatMap(({ observed }) => observed ?? [])
  }

  /** Makes the next dial go to the source, if the membership address has failed. */
  #prefer(peer: Peer, source: Source): void {
    const index = this.#candidates(source.id).indexOf(source)
    if (index === -1 || peer.rotation === undefined) return
    peer.rotation = index
    this.onMoved(source.id)
  }

  remove(id: NodeId): void {
    this.#listed.delete(id)
    this.#unlisted.delete(id)
  }

  /** Returns the peer's record, or an empty record that is not stored. */
  #get(id: NodeId): Peer {
    return this.#listed.get(id) ?? this.#unlisted.get(id) ?? {}
  }

  /** Returns the peer's record, and keeps it until `remove`. */
  #getOrList(id: NodeId): Peer {
    const peer = this.#get(id)
    this.#unlisted.delete(id)
    this.#listed.set(id, peer)
    return peer
  }

  /** Returns the peer's record, and stores it if it is new. An unlisted record may be evicted later. */
  #getOrAdd(id: NodeId): Peer {
    const peer = this.#get(id)
    if (this.#listed.has(id) || this.#unlisted.has(id)) return peer
    evictOldest(this.#unlisted, maxUnknownPeers)
    this.#unlisted.set(id, peer)
    return peer
  }
}

function isSame(a: PeerAddress | undefined, b: PeerAddress | undefined): boolean {
  return a?.host === b?.host && a?.port === b?.port
}
