/**
 * Everything that a host may do with a node. Besides this file, `host/` imports only `api/`, `util/` and `raft-node.ts`.
 *
 * A host provides each node's storage, transport, configuration and ticker, reads its state, and makes the requests below.
 * It cannot step the core or take a Ready.
 */

import { jobsOf } from './operations/status.ts'
import { taskTimeoutFactor } from './requests/stop-hooks.ts'
import type { Status } from '../core/status.ts'
import type { LogIndex, NodeId } from '../core/types.ts'
import type { EventQueue } from './api/events.ts'
import type { Health } from './api/health.ts'
import type { Member } from './api/members.ts'
import type { Metrics } from './api/metrics.ts'
import type { CallOptions } from './api/options.ts'
import { initialMemberOf } from './cluster/cluster-record.ts'
import { Identity } from './cluster/identity.ts'
import type { Peers } from './cluster/peers.ts'
import type { Reports } from './cluster/reports.ts'
import { replicaProfile } from './driver/profiles.ts'
import type { Admin } from './operations/admin.ts'
import { beginRequest, callOptionNames, requestContext } from './operations/call-options.ts'
import { type ClusterStatus, clusterStatusOf } from './operations/cluster-status.ts'
import { giveUpVote, handOverVote, leaveCluster } from './operations/leave.ts'
import { type Embedding, type StartedNode, startMember, startNode } from './operations/start.ts'
import { RaftNode } from './raft-node.ts'
import type { Reads } from './requests/reads.ts'
import type { AgreedTime, Config, NodeConfig } from './runtime/config.ts'
import type { Lifecycle } from './runtime/lifecycle.ts'
import type { Loop } from './runtime/loop.ts'
import type { Tasks } from './runtime/tasks.ts'
import type { Ticker, TickerParts } from './runtime/ticker.ts'
import type { RequestContext } from './runtime/waiters.ts'
import type { Membership } from './state/membership.ts'

// What a host provides: a configuration with the resources that its nodes share, and a subclass of the ticker.
export { type Config, type NodeConfig, standalone, type WindowShare } from './runtime/config.ts'
export type { Scheduler } from './runtime/scheduler.ts'
export { type PendingWork, type RequestKind, Ticker } from './runtime/ticker.ts'
export { type Embedding, notEmbedded } from './operations/start.ts'

// The log of a replica that is not running.
export { isEmpty, markCorrupt, markDeleted, type Metadata, readMetadata } from './cluster/metadata.ts'
export { restoreBackup, type RestoreOptions } from './operations/restore.ts'

// Limiters, of which a host creates its own instances.
export { Admission } from './requests/admission.ts'
export { Refusals } from './requests/refusals.ts'
export { Window } from './requests/window.ts'
export { createSnapshotSlots, type Slot, Slots } from './runtime/slots.ts'

// Formats and functions without state. The requests between hosts have the same envelope as those between nodes.
export {
  decodeRequest,
  decodeResponse,
  encodeErrorResponse,
  encodeRequest,
  encodeResponse,
  isTimeout,
  type RequestTable,
} from './cluster/request-envelope.ts'
export { nodeRequests, type RpcRequest } from './cluster/rpc.ts'
export { callOptionNames, resolveStopOptions, type StopOptions } from './operations/call-options.ts'
export type { ClusterStatus } from './operations/cluster-status.ts'
export {
  type Cancellation,
  refusalError,
  type RequestContext,
  unknownOutcomeError,
} from './runtime/waiters.ts'
export { emptyMembership, findMember, type Membership, membersOf } from './state/membership.ts'

/** What a host may do with any of its nodes. */
interface EmbeddedNode {
  readonly config: Config<
    'id' | 'name' | 'clock' | 'log' | 'timeoutMs' | 'electionTimeoutMs' | 'heartbeatIntervalMs' | 'autopilot'
  >
  readonly view: NodeView
  readonly reads: Pick<Reads, 'barrier'>
}

type Phase = Pick<Lifecycle, 'isRunning' | 'isServing' | 'shutOut' | 'failure' | 'onShutOut' | 'fail'>

/** The node of the catalog. Its members are the hosts, and it watches them on behalf of all replicas. */
export interface CatalogNode extends EmbeddedNode {
  readonly lifecycle: Phase & Pick<Lifecycle, 'assertServing' | 'onRemoved' | 'departure' | 'announceLeave'>
  readonly tasks: Pick<Tasks, 'context' | 'backgroundContext' | 'until' | 'race' | 'sleep'>
  readonly admin: Pick<Admin, 'changeMembership' | 'revoke' | 'transferAsLeader'>
  readonly reports: Pick<Reports, 'latest' | 'isAlive' | 'silenceMs' | 'hasStopped' | 'refresh'>
  readonly events: Pick<EventQueue, 'listen'>
  readonly agreedTime: AgreedTime
  /**
   * Validates the options of a public method, and returns the context of its request.
   * @throws RefusedError if the signal is aborted or the node does not accept requests
   */
  beginRequest(options: CallOptions, names?: readonly string[], defaultTimeoutMs?: number): RequestContext
  /** Like `beginRequest`, for a request that a removed or shut-out host also accepts. */
  beginLocalRequest(options: CallOptions): RequestContext
  /** Replicates a command, and resolves once this node has applied it. */
  propose(command: unknown, context: RequestContext): Promise<{ readonly result: unknown }>
  activateVersion(context: RequestContext): Promise<number>
  /** Sets the function to call when the version in effect has risen. */
  onVersionActivated(listener: () => void): void
  clusterStatus(): ClusterStatus
  /** Returns whether {@link CatalogNode.recordReady} was called on this storage, in this run or an earlier one. */
  hasBeenReady(): boolean
  recordReady(): void
  /** Returns false if the token is that of a clone or an old copy of the peer, and then exchanges hellos with the peer. */
  checkIncarnation(peer: NodeId, token: unknown): boolean
  /** Durably takes this host out of the cluster, because its storage has been rolled back. */
  shutOut(evidence: string): Promise<void>
  /** Takes this host out of the membership, after which the caller must stop the node. */
  leave(context: RequestContext): Promise<void>
  /** Waits until this host, which has announced that it is leaving, no longer votes in the catalog. */
  giveUpVote(context: RequestContext): Promise<void>
  /** Announces that this host is about to stop, and waits if the quorum of the catalog needs its vote. */
  handOverVote(timeoutMs: number): Promise<void>
  stop(timeoutMs: number, writeTimeoutMs: number): Promise<void>
}

/** The node of one replica. It exchanges no reports; see `driver/profiles.ts`. */
export interface ReplicaNode extends EmbeddedNode {
  readonly lifecycle: Phase & Pick<Lifecycle, 'hasCaughtUp' | 'markRemoved' | 'markShutOut' | 'interruption'>
  readonly tasks: Pick<Tasks, 'context' | 'when' | 'watch'>
  readonly admin: Pick<Admin, 'changeAsLeader' | 'transferAsLeader'>
  /** Returns the application's interface, through which the host also stops the replica. Call it once. */
  createRaftNode(): RaftNode<unknown, unknown, unknown, unknown>
  /** Names peers that the replica's membership may not list yet. */
  introduce(peers: readonly Omit<Member, 'role'>[]): void
  /** Exchanges hellos with a peer. */
  greet(peer: NodeId): void
  /** Records whether a quorum is idle at the same index, so that the replica is ready without a leader. */
  setNeedsNoLeader(needsNoLeader: boolean): void
  /** On the leader, returns one of the candidates that confirms that it can take over, or `null`. */
  findTransferee(candidates: readonly NodeId[]): Promise<NodeId | null>
  /** Resolves once a peer has applied the entry at `index`. */
  awaitApplied(peer: NodeId, index: LogIndex, timeoutMs: number): Promise<unknown>
  /** Returns whether work that a graceful stop waits for is in progress, such as the run of a job. */
  hasTasks(): boolean
  /** Has this replica or a peer do the work that precedes a graceful stop, such as releasing locks. */
  prepareToStop(id: NodeId, timeoutMs: number): Promise<unknown>
}

/** What a host's ticker may use. It decides when the core ticks and campaigns, and which peers count as active. */
export interface HostTickerParts extends TickerParts {
  readonly lifecycle: Pick<
    Lifecycle,
    'isStarted' | 'isActive' | 'isRemoved' | 'shutOut' | 'onActive' | 'onShutOut' | 'onStopped' | 'fail'
  >
  readonly loop: Pick<Loop, 'rate' | 'setRate' | 'startTimer' | 'wake'>
  readonly events: Pick<EventQueue, 'listen'>
  readonly applier: { readonly membership: Membership }
  readonly peers: Pick<
    Peers,
    | 'activeLeader'
    | 'hasNoQuorum'
    | 'needsNoLeader'
    | 'setNeedsNoLeader'
    | 'isActive'
    | 'lastSeen'
    | 'forget'
    | 'isCovered'
    | 'cover'
    | 'uncover'
    | 'uncoverAllExcept'
  >
}

type CreateHostTicker = (config: NodeConfig, parts: HostTickerParts) => Ticker

/** The current state of a node. Reading it does not resume a quiesced replica. */
class NodeView {
  readonly #node: StartedNode

  constructor(node: StartedNode) {
    this.#node = node
  }

  get leader(): NodeId | null {
    return this.#node.core.leader
  }

  /** The leader, unless the node has not heard from it recently. */
  get activeLeader(): NodeId | null {
    return this.#node.peers.activeLeader
  }

  /** See {@link ReplicaNode.setNeedsNoLeader}. */
  get needsNoLeader(): boolean {
    return this.#node.peers.needsNoLeader
  }

  /** The id of the node's cluster, and the token of its incarnation. Each is `undefined` while the node has none. */
  get identity(): { readonly clusterId: number | undefined; readonly token: number | undefined } {
    const { cluster, incarnation } = this.#node.identity
    return { clusterId: cluster?.id, token: incarnation?.token }
  }

  /** The replicated state, as of the last applied entry. */
  get applied(): Readonly<
    Pick<
      StartedNode['applier'],
      'index' | 'membership' | 'version' | 'formatLevel' | 'isInitialized' | 'hasBacklog'
    >
  > {
    return this.#node.applier
  }

  get health(): Health {
    return this.#node.health.value
  }

  /** The age of the oldest storage write in flight in milliseconds, or `null` if there is none. */
  get writeAgeMs(): number | null {
    return this.#node.writes.age
  }

  get isTransferringSnapshot(): boolean {
    return this.#node.snapshots.isTransferring
  }

  get isReceivingSnapshot(): boolean {
    return this.#node.snapshots.isReceiving
  }

  get hasLeaderTasks(): boolean {
    return this.#node.leaderTasks.size > 0
  }

  get counters(): Pick<Metrics, 'stateMismatches' | 'overloadedProposals' | 'snapshotFailures'> {
    const { checksums, proposals, snapshots } = this.#node
    return {
      stateMismatches: checksums.mismatches,
      overloadedProposals: proposals.overloaded,
      snapshotFailures: snapshots.failures,
    }
  }

  get jobs(): Metrics['jobs'] {
    return jobsOf(this.#node.config, this.#node)
  }

  status(): Status {
    return this.#node.core.status()
  }

  /** Returns whether a member has been admitted. Until then, it may be unreachable at its address and never start. */
  hasJoined(id: NodeId): boolean {
    const { identity, applier } = this.#node
    const isInitial = identity.cluster !== null && initialMemberOf(identity.cluster, id) !== undefined
    return isInitial || applier.membership.storageIds.has(id)
  }

  isActive(peer: NodeId): boolean {
    return this.#node.peers.isActive(peer)
  }

  nameOf(id: NodeId): string {
    return this.#node.peers.nameOf(id)
  }
}

/** Starts the node of the catalog, which bootstraps or joins its cluster as a standalone node does. */
export async function startCatalogNode(
  given: NodeConfig,
  options: Parameters<typeof startMember>[1],
  embedding: Embedding,
  createTicker: CreateHostTicker,
): Promise<CatalogNode> {
  const node = await startMember(given, options, embedding, createTicker)
  const { config, lifecycle, tasks, reads, admin, reports, events, agreedTime } = node
  return {
    config,
    view: new NodeView(node),
    lifecycle,
    tasks,
    reads,
    admin,
    reports,
    events,
    agreedTime,
    beginRequest: (...args) => beginRequest(node, ...args),
    beginLocalRequest: (callOptions) => requestContext(tasks, callOptions, callOptionNames, config.timeoutMs),
    propose(value, context) {
      const command = config.codecs.command.encode(value)
      const operation = { type: 'command', requestId: null, idempotencyKey: null, command } as const
      return node.proposals.propose(operation, context)
    },
    activateVersion: (context) => node.versions.activate(context),
    onVersionActivated: (listener) => void (node.versions.onActivated = listener),
    clusterStatus: () => clusterStatusOf(node),
    hasBeenReady: () => node.identity.hasBeenReady,
    recordReady: () => void tasks.spawn(node.identity.markReady()),
    checkIncarnation(peer, token) {
      const isAccepted = node.incarnations.accepts(peer, token)
      if (!isAccepted) node.formation.greet(peer)
      return isAccepted
    },
    shutOut: (evidence) => node.incarnations.shutOut(evidence),
    leave: (context) => leaveCluster(node, context),
    giveUpVote: (context) => giveUpVote(node, context),
    handOverVote(timeoutMs) {
      lifecycle.announceStop()
      return handOverVote(node, timeoutMs)
    },
    stop: (timeoutMs, writeTimeoutMs) => node.shutdown.stop(timeoutMs, writeTimeoutMs),
  }
}

/** Durably records a replica's identity in its empty log. */
export function createReplicaLog(config: Parameters<typeof Identity.open>[0]): Promise<unknown> {
  return Identity.open(config)
}

/** Starts the node of a replica. Unless it is an initial member, the leader of its group must add it. */
export async function startReplicaNode(
  config: NodeConfig,
  createTicker: CreateHostTicker,
): Promise<ReplicaNode> {
  const node = await startNode(config, replicaProfile, createTicker)
  const { lifecycle, tasks, peers, rpc, reads, admin } = node
  confirmCatchUp(node)
  return {
    config,
    view: new NodeView(node),
    lifecycle,
    tasks,
    reads,
    admin,
    createRaftNode: () => RaftNode.from(node),
    introduce: (members) => peers.introduce(members),
    greet: (peer) => node.formation.greet(peer),
    setNeedsNoLeader(needsNoLeader) {
      peers.setNeedsNoLeader(needsNoLeader)
      if (needsNoLeader) lifecycle.markCaughtUp()
      // The timer of a dormant replica is off, so nothing else would report the change of its health.
      node.health.onTimer()
      node.events.flush()
    },
    findTransferee: (candidates) => node.succession.findTransferee(candidates),
    awaitApplied: (peer, index, timeoutMs) => rpc.request(peer, { type: 'applied', index }, timeoutMs),
    hasTasks: () => node.stopHooks.hasTasks,
    prepareToStop: (id, timeoutMs) =>
      id === config.id
        ? node.stopHooks.run(timeoutMs, taskTimeoutFactor * timeoutMs)
        : rpc.request(id, { type: 'prepareToStop', timeoutMs }, (taskTimeoutFactor + 2) * timeoutMs),
  }
}

/**
 * Ends the `starting` health state of a replica. A follower learns the commit index only up to its own last entry, so it needs a
 * read to know that it has caught up. Unlike a standalone node, it first waits for a leader, or a restart would resume every group.
 */
function confirmCatchUp(node: StartedNode): void {
  const { config, lifecycle, tasks, core, applier, peers, reads } = node
  const confirm = async (): Promise<void> => {
    try {
      await reads.barrier('linearizable', tasks.backgroundContext(5 * config.electionTimeoutMs))
      lifecycle.markCaughtUp()
    } catch {
      await tasks.sleep(config.heartbeatIntervalMs)
      confirmCatchUp(node)
      tasks.wake()
    }
  }
  tasks.watch(() => {
    if (lifecycle.hasCaughtUp) return true
    const canRead = lifecycle.isServing && peers.activeLeader !== null && applier.term >= core.leaderTerm
    if (canRead) void confirm()
    return canRead
  })
}
