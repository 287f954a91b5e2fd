/**
 * Exchanges hellos with peers, and acts on the verdicts of `handshake.ts`. A hello is the request in which
 * two nodes compare their identities, and to greet a peer is to send it one. A new node greets its peers to
 * find its cluster. A member greets a peer whenever the identity of either is in doubt.
 *
 * A hello also names the sender's incarnation, that is, its process. `peers/health/incarnations.ts` decides
 * whether that process is the member itself, or a copy that runs on cloned or rolled-back data. This node
 * accepts one process of each member, and ignores all others. A stranger is a peer outside this node's
 * membership. An admission is the entry that binds an added member to its storage id, a random number that
 * identifies its storage.
 */

import { RefusedError, wipedError } from '../../common/api/errors.ts'
import { promiseTry } from '../../common/time/async.ts'
import { isMember, memberIds } from '../../core/conf-state.ts'
import type { NodeId } from '../../core/types.ts'
import type { Incarnations } from '../peers/health/incarnations.ts'
import type { Liveness } from '../peers/health/liveness.ts'
import type { Reports } from '../peers/health/reports.ts'
import type { Strangers } from '../peers/health/strangers.ts'
import { isSameCluster } from '../peers/identity/cluster-record.ts'
import type { Hello } from '../peers/identity/hello.ts'
import type { Identity } from '../peers/identity/identity.ts'
import type { Peers } from '../peers/identity/peers.ts'
import type { RpcClient } from '../peers/rpc/rpc-client.ts'
import type { Proposals } from '../requests/proposals.ts'
import type { Config } from '../runtime/config.ts'
import type { CoreHandle } from '../runtime/core-handle.ts'
import type { Lifecycle } from '../runtime/lifecycle.ts'
import type { Tasks } from '../runtime/tasks.ts'
import type { Applier } from '../state/applier.ts'
import type { Handshake } from './handshake.ts'

type Options = Config<'id' | 'name' | 'clock' | 'limits' | 'electionTimeoutMs' | 'heartbeatIntervalMs'>

export interface HelloParts {
  readonly lifecycle: Lifecycle
  readonly tasks: Tasks
  readonly core: Pick<CoreHandle, 'leader' | 'timing' | 'status'>
  readonly applier: Applier
  readonly identity: Identity
  readonly peers: Peers
  readonly liveness: Liveness
  readonly rpc: RpcClient
  readonly strangers: Pick<Strangers, 'accepts'>
  readonly reports: Pick<Reports, 'provide' | 'onReceived'>
  readonly incarnations: Incarnations
  readonly proposals: Pick<Proposals, 'propose'>
}

/** The methods of `Formation` that handle a conflict of identities. */
interface ConflictHandler {
  takeNewId(reason: string): Promise<void>
  reportMismatch(peer: NodeId, message: string): void
}

/** The time for which a node waits for the response to a hello, in election timeouts. */
const helloTimeouts = 4
/** The time for which the leader waits until an admission is applied, in election timeouts. */
const admissionTimeouts = 2
/** The interval at which `onTimer` greets peers, in election timeouts. */
const periodicHelloTimeouts = 2

export class Hellos {
  readonly #options: Options
  readonly #parts: HelloParts
  readonly #handshake: Handshake
  readonly #conflicts: ConflictHandler
  /**
   * The earliest time for the next hello to each peer: `Infinity` while a hello is in flight, and then the
   * end of a pause.
   */
  readonly #nextHelloAt = new Map<NodeId, number>()
  /** The earliest time at which the timer next greets any peers. */
  #nextPeriodicHelloAt = -Infinity

  constructor(options: Options, parts: HelloParts, handshake: Handshake, conflicts: ConflictHandler) {
    this.#options = options
    this.#parts = parts
    this.#handshake = handshake
    this.#conflicts = conflicts
    // A periodic status report from an unknown process may come from a restarted member or from a copy. A
    // hello tells which.
    parts.reports.onReceived((peer, { incarnation }) => {
      if (!parts.incarnations.accepts(peer, incarnation.token)) this.greet(peer)
    })
  }

  /**
   * Greets the members after a restart. The members ignore this process until they have compared it with this
   * node's previous process.
   */
  announce(): void {
    const { applier, identity } = this.#parts
    // The first process on a storage has no predecessor.
    if ((identity.incarnation?.generation ?? 1) === 1) return
    for (const peer of memberIds(applier.membership.confState)) this.greet(peer)
    // The membership comes from the last snapshot, and may therefore lack members.
    for (const [peer] of identity.peerIncarnations) this.greet(peer)
  }

  /** Exchanges hellos with a peer, unless an exchange with that peer is in flight or has just ended. */
  greet(peer: NodeId): void {
    const { id, clock } = this.#options
    const { lifecycle, tasks, applier } = this.#parts
    // Removes the expired pauses, which leaves only the peers that must not be greeted yet.
    for (const [other, time] of this.#nextHelloAt) if (clock.now() >= time) this.#nextHelloAt.delete(other)

    // A stranger can prompt a hello with each id that it claims, so hellos are limited, except to members.
    const hasRoom =
      this.#nextHelloAt.size < this.#options.limits.maxGreetedPeers ||
      isMember(applier.membership.confState, peer)
    const isDue = peer !== id && !this.#nextHelloAt.has(peer) && hasRoom
    if (lifecycle.handlesInput && lifecycle.shutOut === null && isDue)
      void tasks.spawn(this.#exchangeHellos(peer))
  }

  /** Exchanges hellos with a peer, even if an exchange with that peer is in flight or has just ended. */
  greetAgain(peer: NodeId): void {
    this.#nextHelloAt.delete(peer)
    this.greet(peer)
  }

  /** Handles a peer's hello, and returns this node's hello. */
  async respond(peer: NodeId, hello: Hello): Promise<Hello> {
    const { lifecycle, tasks } = this.#parts
    if (!lifecycle.handlesInput) throw new RefusedError('stopped', `Node ${this.#options.id} is not running`)
    await tasks.spawn(this.#receiveHello(peer, hello, 'request'))
    return this.#hello(peer)
  }

  /**
   * Returns whether a member is known to have stored its cluster, after which it may have voted or
   * acknowledged entries. Any of these is proof: this node has accepted a process of the member, the member
   * has been admitted and is a voter, or it has acknowledged an entry to this leader.
   */
  hasRun(member: NodeId): boolean {
    const { core, applier, incarnations } = this.#parts
    const { confState, storageIds } = applier.membership
    // An incarnation is recorded only with the first report, which may come after the first acknowledgment.
    const progress = core.leader === this.#options.id ? core.status().progress : []
    return (
      incarnations.hasAccepted(member) ||
      (storageIds.has(member) && confState.voters.includes(member)) ||
      progress.some(({ id, match }) => id === member && match > 0)
    )
  }

  /**
   * Greets peers periodically, in two cases:
   *
   * - Without a leader, the node greets all members. Otherwise a node that has missed its own removal would
   *   wait forever, and a copy of a cluster's only voter, which elects itself, would never learn of the
   *   original.
   * - If the node and its peers seem to accept different processes of a member, the node greets the leader,
   *   whose choice prevails.
   */
  onTimer(): void {
    const { clock, electionTimeoutMs } = this.#options
    const { lifecycle, applier, incarnations } = this.#parts
    const now = clock.now()
    // Unlike the core's leader, this is `null` on the copy of a sole voter, which no peer has accepted.
    const { leader } = incarnations
    if (lifecycle.isRemoved || now < this.#nextPeriodicHelloAt) return
    const needsHellos = leader === null || incarnations.isInDoubt
    if (!needsHellos) return
    this.#nextPeriodicHelloAt = now + periodicHelloTimeouts * electionTimeoutMs
    for (const peer of leader === null ? memberIds(applier.membership.confState) : [leader]) this.greet(peer)
  }

  #hello(peer: NodeId): Hello {
    const { applier, incarnations } = this.#parts
    return this.#handshake.hello(peer, applier.membership, incarnations.reportFor(peer), this.hasRun(peer))
  }

  async #exchangeHellos(peer: NodeId): Promise<void> {
    const { id, clock, electionTimeoutMs, heartbeatIntervalMs } = this.#options
    const { lifecycle, rpc } = this.#parts
    this.#nextHelloAt.set(peer, Infinity)
    const request = { type: 'hello', hello: this.#hello(peer) } as const
    const hello = await rpc.request(peer, request, helloTimeouts * electionTimeoutMs).catch(() => null)
    this.#nextHelloAt.set(peer, clock.now() + heartbeatIntervalMs)
    // If this node has taken a new id during the request, the response is about the old one.
    if (id !== this.#options.id) return
    if (hello === null) return this.#handshake.unreachable(peer)
    if (!lifecycle.hasStopped()) return this.#receiveHello(peer, hello, 'response')
  }

  /**
   * Compares the sender of a hello with the member's accepted process, and returns whether the hello counts.
   * A stranger or a copy is ignored, since it could otherwise tell this node that it has been removed.
   */
  #screenSender(peer: NodeId, hello: Hello, kind: 'request' | 'response'): boolean {
    const { identity, strangers, incarnations } = this.#parts
    const { cluster } = identity
    // Processes are known only within a cluster. The handshake alone judges any other hello.
    if (cluster === null || hello.cluster === null || !isSameCluster(cluster, hello.cluster)) return true
    if (!strangers.accepts(peer)) return false
    const sender = incarnations.observe(peer, hello.incarnations.lineage, kind === 'response')
    // A challenger claims to succeed the accepted process, and proves it by answering this node's hello. That
    // hello must not wait for the timeout of a hello to the previous process.
    if (sender === 'challenger') this.greetAgain(peer)
    return sender === 'accepted'
  }

  async #receiveHello(peer: NodeId, hello: Hello, kind: 'request' | 'response'): Promise<void> {
    const { id, name } = this.#options
    const { lifecycle, tasks, core, applier, identity, peers, incarnations } = this.#parts
    if (!this.#screenSender(peer, hello, kind)) return

    const verdict = await this.#handshake.receive(peer, hello, applier.membership)
    switch (verdict.type) {
      case 'wiped':
        // The cluster knows this id from a storage that this node lacks, so the node needs a new id. Only a
        // node that is configured with a name chooses its own.
        if (name === null) throw wipedError(id, peer)
        return this.#conflicts.takeNewId(
          `node ${peers.nameOf(peer)} knows id ${id} as a current or former member`,
        )
      case 'compatible':
        // Two members of one cluster also compare which processes they accept.
        if (hello.cluster !== null && identity.cluster !== null && !applier.membership.removed.has(peer))
          await incarnations.merge(peer, hello.incarnations)
        break
      case 'removed':
        lifecycle.markRemoved()
        break
      case 'mismatch':
        this.#conflicts.reportMismatch(peer, verdict.message)
        break
      case 'peer-needs-admission':
        if (core.leader === id) await this.#proposeAdmission(peer, hello.storageId)
    }
    tasks.wake()
  }

  /** On the leader, commits a member's admission. After a failure, that member sends another hello. */
  async #proposeAdmission(node: NodeId, storageId: number): Promise<void> {
    const { tasks, liveness, proposals } = this.#parts
    // The member sends no messages or reports until it is admitted, and the leader would evict it as silent.
    liveness.recordMessage(node)
    const context = tasks.context(admissionTimeouts * this.#options.electionTimeoutMs)
    await promiseTry(() => proposals.propose({ type: 'admit', node, storageId }, context)).catch(() => {})
  }
}
