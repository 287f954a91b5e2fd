/** Serves the requests of peers. */

import { RefusedError } from '../../common/errors.ts'
import { isMember } from '../../core/conf-state.ts'
import type { NodeId, Term } from '../../core/types.ts'
import type { Driver } from '../driver/driver.ts'
import type { Parts as AllParts } from '../driver/parts.ts'
import {
  decodeRequest,
  encodeErrorResponse,
  encodeResponse,
  type RequestEnvelope,
} from '../peers/request-envelope.ts'
import { ResponseCache } from '../peers/response-cache.ts'
import { isUrgent, leaderTermOf, type RpcRequest, type RpcResponses } from '../peers/rpc.ts'
import type { Config } from '../runtime/config.ts'
import type { Autopilot } from './autopilot.ts'
import type { LeaderAdmin } from './leader-admin.ts'

type Options = Config<'id' | 'clock' | 'electionTimeoutMs' | 'limits'>
type Parts = Pick<
  AllParts,
  | 'revocations'
  | 'strangers'
  | 'lifecycle'
  | 'tasks'
  | 'core'
  | 'applier'
  | 'identity'
  | 'peers'
  | 'formation'
  | 'filter'
  | 'snapshots'
  | 'succession'
  | 'reports'
>

export class RpcServer {
  readonly #options: Options
  readonly #parts: Parts
  readonly #driver: Driver
  readonly #leaderAdmin: LeaderAdmin
  readonly #autopilot: Autopilot
  readonly #cache: ResponseCache

  constructor(
    options: Options,
    parts: Parts,
    driver: Driver,
    leaderAdmin: LeaderAdmin,
    autopilot: Autopilot,
  ) {
    this.#options = options
    this.#parts = parts
    this.#driver = driver
    this.#leaderAdmin = leaderAdmin
    this.#autopilot = autopilot
    this.#cache = new ResponseCache(options)
  }

  /** Returns the response to a request. Never rejects. */
  async serve(peer: NodeId, bytes: Uint8Array, peerName?: string): Promise<Uint8Array> {
    try {
      const { request, ...envelope } = decodeRequest(bytes)
      // `term` is undefined if the request, or the request that a poll asks about, is idempotent.
      const term = leaderTermOf(request)
      const termIfLeader = term !== undefined && this.#leads(peer, term) ? term : null
      // A poll needs no authorization, since it concerns only the sender's own request, which may have
      // removed the sender.
      if (request.type === 'poll')
        return encodeResponse(this.#cache.poll(peer, request.id, termIfLeader, term === undefined))
      const execute = (): Promise<Uint8Array> =>
        this.#dispatch(peer, { request, ...envelope }, peerName)
          .then(encodeResponse)
          .catch(encodeErrorResponse)
      // An urgent request is cheap to repeat, and its response may be large.
      if (request.id === undefined || isUrgent(request)) return await execute()
      return await this.#cache.serve(peer, request.id, termIfLeader, execute)
    } catch (error) {
      return encodeErrorResponse(error)
    }
  }

  /** Returns whether this node is the leader of `term`, and `peer` is a member. */
  #leads(peer: NodeId, term: Term): boolean {
    const { core, applier } = this.#parts
    const status = core.status()
    return status.role === 'leader' && status.term === term && isMember(applier.membership.confState, peer)
  }

  async #dispatch(
    peer: NodeId,
    { request, fingerprint, incarnation, payloads }: RequestEnvelope<Exclude<RpcRequest, { type: 'poll' }>>,
    peerName: string | undefined,
  ): Promise<RpcResponses[RpcRequest['type']]> {
    const { lifecycle, tasks, applier, peers, formation, filter, snapshots, succession, reports } =
      this.#parts
    if (this.#parts.revocations.has(peerName))
      throw new RefusedError('removed', `The name ${peerName} has been revoked`)

    // These requests come from nodes that are not part of the cluster yet.
    if (request.type === 'hello') return formation.handleHello(peer, request.hello)
    if (request.type === 'join') {
      const { cluster, name, address, timeoutMs } = request
      // Otherwise, any node with a certificate could take the place of another.
      if (name !== (peerName ?? name))
        throw new RefusedError('join-rejected', `The credentials of node ${name} are for ${peerName}`)
      // After the sender's discovery, this node may have been recovered into a new cluster under the same id.
      // If the new cluster admitted a sender with corrupt data, the sender would set that data aside while
      // still a member of the old cluster.
      if (cluster !== this.#parts.identity.fingerprint) {
        throw new RefusedError(
          'not-leader',
          `Node ${peers.nameOf(this.#options.id)} is not in the cluster that node ${name} has asked to join`,
        )
      }
      // The sender's timeout derives from its own election timeout, which may be much shorter. This leader
      // needs two of its election timeouts to replace a member, and starts anew at each request.
      const context = tasks.context(Math.max(timeoutMs, 10 * this.#options.electionTimeoutMs))
      return this.#leaderAdmin.join(peer, name, address, context).then(() => null)
    }

    filter.authorize(peer, fingerprint, incarnation)
    // A leader that has just left asks whether its successors have applied its removal. The
    // request changes nothing.
    if (request.type !== 'applied' && !this.#parts.strangers.accepts(peer))
      throw new RefusedError('unknown-sender', `Node ${peers.nameOf(peer)} is not known as a member`)

    // These requests come from a leader, which a lagging node may not know as a member yet.
    if (request.type === 'snapshot') {
      const message = await snapshots.receive(peer, request, payloads)
      if (message === null) return null
      // This node may have been shut out while it stored the data.
      if (filter.isSameCluster(peer, fingerprint)) this.#driver.receiveSnapshot(message)
      return snapshots.discardIfRejected(message.snapshot).then(() => null)
    }
    if (request.type === 'applied') {
      await succession.confirmApplied(request.index)
      // The leader may have told this node already that the node can leave, and the node would then stop
      // as a voter.
      if (request.isPromotion === true && lifecycle.departure === 'leaving') {
        throw new RefusedError(
          'invalid-conf-change',
          `Node ${peers.nameOf(this.#options.id)} is leaving, and cannot become a voter`,
        )
      }
      return null
    }

    if (request.type === 'report') return reports.respond(peer, request.report)
    if (request.type === 'readyToLead') return succession.confirmReady(request).then(() => null)
    // An evicted member asks again if the response was lost.
    if (request.type === 'clearance') return this.#autopilot.clear(peer, request.clearance)

    if (!lifecycle.isServing || !isMember(applier.membership.confState, peer)) {
      throw new RefusedError(
        'not-leader',
        `Node ${peers.nameOf(this.#options.id)} is not the leader of node ${peers.nameOf(peer)}`,
      )
    }
    if (request.type === 'propose') return this.#driver.receiveProposals(peer, request, payloads)

    // Only the leader of the request's term may execute the request. That leader may have cancelled a delayed
    // request, which the sender has then repeated. Any other leader would not know, and execute it again.
    if (!this.#leads(peer, request.term)) {
      throw new RefusedError(
        'not-leader',
        `Node ${peers.nameOf(this.#options.id)} is not the leader of term ${request.term}`,
      )
    }
    const context = tasks.context(request.timeoutMs)
    return request.type === 'transferLeadership'
      ? this.#leaderAdmin.transfer(request.target, context)
      : this.#leaderAdmin.change(request.change, request.expectedConfIndex, context, peer)
  }
}
