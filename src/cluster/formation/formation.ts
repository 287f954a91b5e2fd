/**
 * Takes a node from `opening` to `catching-up`. `runtime/states.ts` describes the protocol.
 *
 * Nodes compare their identities by exchanging hellos. The class has three sections:
 *
 * 1. The start: finds the cluster, in the storage or through hellos, and then loads the state. `bootstrap.ts`
 *    writes the first snapshot of a new cluster.
 * 2. Hellos: sends them and acts on the result, also after the start whenever a peer's identity is in doubt.
 *    The rules are in `handshake.ts`.
 * 3. Diagnostics: tells the user why the node has not found its cluster.
 *
 * An admission is the log entry that binds an added member to its storage id. Whether this node accepts a
 * particular process of a member is a separate question, which `peers/health/incarnations.ts` decides.
 */

import { promiseTry } from '../../common/async.ts'
import { RefusedError, wipedError } from '../../common/errors.ts'
import { isMember, isSoleVoter, memberIds } from '../../core/conf-state.ts'
import type { NodeId } from '../../core/types.ts'
import { assertSupported } from '../api/cluster-version.ts'
import type { EventQueue } from '../api/events.ts'
import type { InitialMember } from '../api/members.ts'
import { adoptMembership } from '../peers/configuration.ts'
import type { Incarnations } from '../peers/health/incarnations.ts'
import type { Liveness } from '../peers/health/liveness.ts'
import type { Monitor } from '../peers/health/monitor.ts'
import type { Reports } from '../peers/health/reports.ts'
import type { Strangers } from '../peers/health/strangers.ts'
import { type Cluster, isSameCluster } from '../peers/identity/cluster-record.ts'
import type { Hello } from '../peers/identity/hello.ts'
import type { Identity } from '../peers/identity/identity.ts'
import type { Peers } from '../peers/identity/peers.ts'
import type { RpcClient } from '../peers/rpc/rpc-client.ts'
import type { Proposals } from '../requests/proposals.ts'
import type { Config } from '../runtime/config.ts'
import type { CoreHandle } from '../runtime/core-handle.ts'
import type { Lifecycle } from '../runtime/lifecycle.ts'
import type { Tasks } from '../runtime/tasks.ts'
import type { Snapshots } from '../snapshots/snapshots.ts'
import type { Applier } from '../state/applier.ts'
import { emptyMembership, initialMembership } from '../state/membership.ts'
import { assertCanCreate, bootstrap, describeInitialState } from './bootstrap.ts'
import { completeRecovery } from './complete-recovery.ts'
import { Handshake } from './handshake.ts'
import { randomNodeId } from './node-id.ts'

type Options = Config<
  | 'id'
  | 'name'
  | 'clock'
  | 'random'
  | 'log'
  | 'storage'
  | 'limits'
  | 'voterCount'
  | 'version'
  | 'electionTimeoutMs'
  | 'heartbeatIntervalMs'
>

interface Parts {
  // The node's runtime and state.
  readonly lifecycle: Lifecycle
  readonly tasks: Tasks
  readonly core: Pick<CoreHandle, 'leader' | 'timing' | 'status'>
  readonly applier: Applier
  readonly identity: Identity
  readonly peers: Peers

  // Loading the state, and adopting its membership.
  readonly snapshots: Pick<Snapshots, 'saveInitial' | 'load' | 'skipTo'>
  readonly liveness: Liveness
  readonly monitor: Monitor

  // Exchanging hellos, and checking their senders.
  readonly rpc: RpcClient
  readonly strangers: Pick<Strangers, 'accepts'>
  readonly reports: Pick<Reports, 'provide' | 'onReceived'>
  readonly incarnations: Incarnations

  // Proposing an admission.
  readonly proposals: Pick<Proposals, 'propose'>

  // Reporting a mismatch.
  readonly events: EventQueue
}

/** The time for which a node waits for the response to a hello, in election timeouts. */
const helloTimeouts = 4
/** The time for which the leader waits until an admission is applied, in election timeouts. */
const admissionTimeouts = 2
/** The interval at which `onTimer` greets peers, in election timeouts. */
const pollIntervalTimeouts = 2

export class Formation {
  /** Makes the transport use the node's new id. */
  onNewId: () => Promise<void> = () => Promise.resolve()
  readonly #options: Options
  readonly #parts: Parts
  readonly #handshake: Handshake
  /**
   * The earliest time for the next hello to each peer. At most one hello is in flight per peer, and a pause
   * follows each exchange.
   */
  readonly #nextHelloAt = new Map<NodeId, number>()
  /** The earliest time at which the timer next greets any peers. */
  #pollPeersAt = -Infinity
  /** The latest identity conflict, which explains timeouts until a leader is known. */
  #conflict: string | null = null
  #inviter: string | null = null

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
    this.#handshake = new Handshake(options, parts.identity)
    const { tasks, identity, reports } = parts

    // The members converge on the earliest time that any of them has recorded for the cluster's creation.
    reports.provide('createdAt', () => identity.createdAt ?? 0)
    reports.onReceived((_, { createdAt }) => {
      if (createdAt < (identity.createdAt ?? 0)) void tasks.spawn(identity.adoptCreatedAt(createdAt))
    })
    // The process at the member's address may be a restart, or may not know that it is a copy.
    parts.reports.onReceived((peer, { incarnation }) => {
      if (!parts.incarnations.accepts(peer, incarnation.token)) this.greet(peer)
    })
  }

  // 1. The start.

  /** Whether the node has yet to find its cluster, so that its id may still change. */
  get #isSeekingCluster(): boolean {
    const { state } = this.#parts.lifecycle
    return state === 'bootstrapping' || state === 'joining'
  }

  /**
   * Leaves `opening`. A node that has a cluster, or can bootstrap one alone, is `catching-up` when this
   * resolves.
   */
  async open(): Promise<void> {
    const { name, clock, storage, version } = this.#options
    const { lifecycle, applier, identity, peers } = this.#parts
    assertSupported(identity, version)

    // After an interrupted restore, the database's contents are invalid.
    const stored = identity.isRestoring ? null : await applier.database?.load(storage)
    if (stored !== null && stored !== undefined) applier.resume(stored)
    if (identity.cluster !== null) return this.#load(null)

    const { initialMembers } = identity
    lifecycle.enter(initialMembers === null ? 'joining' : 'bootstrapping')
    // A named node that joins gets its state from the leader, so its initial state does not matter.
    const mayBootstrapWithPeers = initialMembers === null ? name === null : initialMembers.length > 1
    if (mayBootstrapWithPeers) this.#handshake.setInitialState(await describeInitialState(applier))
    const cluster = this.#handshake.decide(clock.now())
    if (cluster !== null) return this.#load(cluster)
    peers.update(initialMembership(initialMembers ?? []))
  }

  /**
   * Goes on to `loading` if the hellos so far allow it, and otherwise sends more hellos. Part of each pass
   * until the node has a core.
   */
  advance(): void {
    const { lifecycle, tasks, incarnations } = this.#parts
    if (!this.#isSeekingCluster || lifecycle.isRemoved) return

    // The hello that confirms this node's admission also tells which processes its sender accepts. Without
    // that report, a new member would accept a copy of its leader whose hello arrives first, and shut out the
    // original.
    const confirmation = this.#handshake.confirmationOfAdmission()
    if (confirmation !== null) incarnations.recordReport(confirmation.peer, confirmation.hello.incarnations)

    const cluster = this.#handshake.decide(this.#options.clock.now())
    if (cluster !== null) void tasks.spawn(this.#load(cluster))
    else for (const peer of this.#handshake.contacts()) this.greet(peer)
  }

  /**
   * Gives up an id that a cluster knows with another storage, or does not expect, and enters `joining`. From
   * `loading` on, it is too late: the node keeps its id, and the peers report a mismatch or its removal.
   */
  async takeNewId(reason: string): Promise<void> {
    const { log, random } = this.#options
    const { lifecycle, identity, peers } = this.#parts
    if (!this.#isSeekingCluster || !lifecycle.isRunning) return
    const id = randomNodeId(random)
    log('warn', `joining the cluster under a new id: ${reason}`, { id })
    lifecycle.enter('joining')
    const stored = identity.changeId(id)
    this.#handshake.reset()
    this.#conflict = 'this node is joining a running cluster'
    peers.update(emptyMembership)
    await Promise.all([this.onNewId(), stored])
  }

  /**
   * The address of the recovered or restored node that has last invited this one. See `operations/invite.ts`.
   */
  get inviter(): string | null {
    return this.#inviter
  }

  /** Makes a named node that has no cluster join instead of bootstrapping one, also after a restart. */
  acceptInvitation(inviter: string): void {
    const { lifecycle, tasks } = this.#parts
    if (this.#options.name === null || !this.#isSeekingCluster || !lifecycle.handlesInput) return
    this.#inviter = inviter
    if (lifecycle.state === 'bootstrapping') {
      void tasks.spawn(
        this.takeNewId(`the recovered or restored cluster at ${inviter} has invited this node`),
      )
    }
  }

  /** Carries out `loading`. `cluster` is `null` if the storage has already recorded the cluster. */
  async #load(cluster: Cluster | null): Promise<void> {
    const { lifecycle, tasks, core, applier, identity, snapshots } = this.#parts
    lifecycle.enter('loading')
    if (cluster !== null) {
      applier.versions.checkRelease(cluster)
      assertCanCreate(this.#parts, cluster)
    }
    const peersWithCluster = this.#handshake.peersWithCluster()
    if (cluster !== null) await this.#handshake.join(cluster)
    const voters = identity.membersToBootstrap
    if (voters !== null) await bootstrap(this.#options, this.#parts, this.#handshake, voters)
    await snapshots.load()
    await completeRecovery(this.#options, applier, snapshots)
    if (lifecycle.hasStopped()) return

    // The version of a restored backup is known only from its snapshot.
    applier.versions.checkRelease(identity)
    adoptMembership(this.#options, this.#parts)
    this.#conflict = null
    lifecycle.enter('catching-up')

    // Only hellos within one cluster record the peers' processes. Until the first report, this node would
    // otherwise follow any process with the id of its leader, and then report a copy to the original as the
    // original's successor.
    for (const peer of peersWithCluster) this.#greetAgain(peer)

    const { confState } = applier.membership
    // A sole voter has no other candidate to wait for.
    if (isSoleVoter(confState, this.#options.id) && identity.shutOutFor === null) core.timing.campaign()
    tasks.wake()
  }

  // 2. Hellos.

  /**
   * Greets the members after a restart. The members ignore this process until they have compared it with this
   * node's previous process.
   */
  announce(): void {
    const { applier, identity } = this.#parts
    // The first process on a storage has no predecessor.
    if ((identity.incarnation?.generation ?? 1) === 1) return
    // The membership comes from the last snapshot, and may therefore lack members.
    for (const peer of memberIds(applier.membership.confState)) this.greet(peer)
    for (const [peer] of identity.peerIncarnations) this.greet(peer)
  }

  /** Exchanges hellos with a peer, unless an exchange with that peer is in flight or has just ended. */
  greet(peer: NodeId): void {
    const { id, clock } = this.#options
    const { lifecycle, tasks, applier } = this.#parts
    for (const [other, time] of this.#nextHelloAt) if (clock.now() >= time) this.#nextHelloAt.delete(other)

    // A stranger can prompt a hello with each id that it claims, so hellos are limited, except to members.
    const hasRoom =
      this.#nextHelloAt.size < this.#options.limits.maxGreetedPeers ||
      isMember(applier.membership.confState, peer)
    const isDue = peer !== id && !this.#nextHelloAt.has(peer) && hasRoom
    if (lifecycle.handlesInput && lifecycle.shutOut === null && isDue)
      void tasks.spawn(this.#exchangeHellos(peer))
  }

  /** Handles a peer's hello, and returns this node's hello. */
  async handleHello(peer: NodeId, hello: Hello): Promise<Hello> {
    const { lifecycle, tasks } = this.#parts
    if (!lifecycle.handlesInput) throw new RefusedError('stopped', `Node ${this.#options.id} is not running`)
    await tasks.spawn(this.#receiveHello(peer, hello, false))
    return this.#hello(peer)
  }

  /**
   * Returns whether a member is known to have stored its cluster, after which it may have voted or
   * acknowledged entries.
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
   * Greets all members while the leader is silent. Once the leader has applied a node's removal, the leader
   * stops sending to that node, which may not have learned of the removal yet. The removed node would wait
   * for a leader forever, unless a peer tells it of the removal. The copy of a sole voter also greets all
   * members, because the copy would otherwise keep leading and never learn of the original.
   *
   * Otherwise, asks the leader which process of a member the leader accepts, if this node seems to have
   * accepted a different process.
   */
  onTimer(): void {
    const { clock, electionTimeoutMs } = this.#options
    const { lifecycle, applier, incarnations } = this.#parts
    // `leader` is `null` on the copy of a sole voter too, because no peer has accepted the copy.
    const [now, leader] = [clock.now(), incarnations.leader]
    if (lifecycle.isRemoved || now < this.#pollPeersAt || (leader !== null && !incarnations.isInDoubt)) return
    this.#pollPeersAt = now + pollIntervalTimeouts * electionTimeoutMs
    for (const peer of leader === null ? memberIds(applier.membership.confState) : [leader]) this.greet(peer)
  }

  /** Exchanges hellos with a peer, even if an exchange with that peer is in flight or has just ended. */
  #greetAgain(peer: NodeId): void {
    this.#nextHelloAt.delete(peer)
    this.greet(peer)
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
    // The response is about an id that this node has given up since.
    if (id !== this.#options.id) return
    if (hello !== null) return lifecycle.hasStopped() ? undefined : this.#receiveHello(peer, hello, true)
    this.#handshake.unreachable(peer)
  }

  async #receiveHello(peer: NodeId, hello: Hello, isResponse: boolean): Promise<void> {
    const { id, name } = this.#options
    const { lifecycle, tasks, core, applier, identity, peers, strangers, incarnations } = this.#parts
    // A stranger or a copy could otherwise tell this node that it has been removed.
    if (
      identity.cluster !== null &&
      hello.cluster !== null &&
      isSameCluster(identity.cluster, hello.cluster)
    ) {
      if (!strangers.accepts(peer)) return
      const senderStatus = incarnations.observe(peer, hello.incarnations.lineage, isResponse)
      // A hello to the previous process may be waiting for its timeout.
      if (senderStatus === 'challenger') this.#greetAgain(peer)
      if (senderStatus !== 'accepted') return
    }

    const verdict = await this.#handshake.receive(peer, hello, applier.membership)
    switch (verdict.type) {
      case 'wiped':
        if (name === null) throw wipedError(id, peer)
        return this.takeNewId(`node ${peers.nameOf(peer)} knows id ${id} as a current or former member`)
      case 'compatible':
        if (hello.cluster !== null && identity.cluster !== null && !applier.membership.removed.has(peer))
          await incarnations.merge(peer, hello.incarnations)
        break
      case 'removed':
        lifecycle.markRemoved()
        break
      case 'mismatch':
        this.reportMismatch(peer, verdict.message)
        break
      case 'peer-needs-admission':
        if (core.leader === id) await this.#proposeAdmission(peer, hello.storageId)
    }
    tasks.wake()
  }

  /**
   * On the leader, commits the storage id of a member that is `joining`. After a failure, that member sends
   * another hello.
   */
  async #proposeAdmission(node: NodeId, storageId: number): Promise<void> {
    const { tasks, liveness, proposals } = this.#parts
    // The member sends no messages or reports until it is admitted, and the autopilot would evict it as
    // silent.
    liveness.recordMessage(node)
    const context = tasks.context(admissionTimeouts * this.#options.electionTimeoutMs)
    await promiseTry(() => proposals.propose({ type: 'admit', node, storageId }, context)).catch(() => {})
  }

  // 3. Diagnostics.

  /** Reports a mismatch between an initial member's `members` option and this node's `members` option. */
  compareMembers(peer: NodeId, theirs: readonly InitialMember[]): void {
    const mismatch = this.#handshake.compareMembers(peer, theirs)
    if (mismatch !== null) this.reportMismatch(peer, mismatch)
  }

  /** Reports that a peer belongs to another cluster. */
  reportMismatch(peer: NodeId, message: string): void {
    const { events, core } = this.#parts
    if (core.leader === null) this.#conflict = message
    const name = this.#parts.peers.nameOf(peer)
    const isLogged = this.#options.log('error', message, { peer: name })
    if (isLogged) events.enqueue('clusterMismatch', { peer: name, message })
  }

  /** Returns the names of the initial members for which this node waits. */
  awaitedMembers(): string[] {
    return this.#handshake.awaited().map((id) => this.#parts.peers.nameOf(id))
  }

  leaderElected(): void {
    this.#conflict = null
  }

  /** Returns the likely cause of a timeout, if one is known. */
  readonly explainDelay = (): string | null => {
    if (this.#conflict !== null) return this.#conflict
    if (this.#isSeekingCluster) return 'this node has not bootstrapped or joined a cluster'
    return null
  }
}
