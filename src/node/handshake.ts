/** Exchanges identities with peers. */

import type { NodeId } from '../core/types.ts'
import type { Hello, Identity, Verdict } from './identity.ts'
import type { Membership } from './membership.ts'
import type { ResolvedNodeOptions } from './options.ts'
import type { RpcClient } from './rpc.ts'

/** Sends hello requests, with at most one in flight per peer and a pause between them. */
export class Handshakes {
  readonly #options: ResolvedNodeOptions
  readonly #identity: Identity
  readonly #rpc: RpcClient
  /** The earliest time for the next request to each peer. */
  readonly #nextAt = new Map<NodeId, number>()

  constructor(options: ResolvedNodeOptions, identity: Identity, rpc: RpcClient) {
    this.#options = options
    this.#identity = identity
    this.#rpc = rpc
  }

  isDue(peer: NodeId): boolean {
    const { id, clock, mixedCluster } = this.#options
    return !mixedCluster && peer !== id && clock.now() >= (this.#nextAt.get(peer) ?? -Infinity)
  }

  /** Sends this node's hello, and returns the peer's, or `null` if the request fails. */
  async exchange(peer: NodeId, membership: Membership): Promise<Hello | null> {
    const { clock, electionTimeoutMs, heartbeatIntervalMs } = this.#options
    const request = { type: 'hello', hello: this.#identity.hello(peer, membership) } as const
    this.#nextAt.set(peer, Infinity)
    try {
      return await this.#rpc.request(peer, request, 4 * electionTimeoutMs)
    } catch {
      this.#identity.unreachable(peer)
      return null
    } finally {
      this.#nextAt.set(peer, clock.now() + heartbeatIntervalMs)
    }
  }

  /** Delays the next request to a peer whose identity conflicts with this node's. */
  record(peer: NodeId, { type }: Verdict): void {
    const { clock, electionTimeoutMs } = this.#options
    if (type === 'mismatch') this.#nextAt.set(peer, clock.now() + electionTimeoutMs)
  }
}
