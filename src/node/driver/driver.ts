/**
 * Drives a RawNode with timers, storage, a transport and a state machine (thesis §10.2.1).
 *
 * Input is recorded as it arrives, and `#process` then handles everything from one turn of the event loop together. The
 * driver calls its parts, and they return values; none of them refers to the driver.
 */

import { isJoint, isMember, memberIds } from '../../core/conf-state.ts'
import { describeCause, isRaftError, MessageError } from '../../core/errors.ts'
import type { MsgHeartbeat, MsgSnap, MsgStorageAppend, PeerMessage } from '../../core/messages.ts'
import { RawNode } from '../../core/raw-node.ts'
import type { Status } from '../../core/status.ts'
import type { EntryId, LogIndex, NodeId, Snapshot, Term } from '../../core/types.ts'
import { type Applied, type AppliedBatch, Applier } from '../state/applier.ts'
import { deferred, promiseTry, settlesWithin } from '../util/async.ts'
import { Checksums } from '../requests/checksums.ts'
import { randomId, timeSliceMs } from '../api/clock.ts'
import { Conditions } from '../runtime/conditions.ts'
import { type ChecksumReport, isValidEnvelope, type Operation, setTimestamp } from '../state/envelope.ts'
import {
  isRetryable,
  RefusedError,
  ShutdownTimeoutError,
  StateMismatchError,
  WipedNodeError,
  withoutFix,
} from '../api/errors.ts'
import { EventQueue } from '../api/events.ts'
import { type Cluster, formatClusterId, type Hello, Identity } from '../cluster/identity.ts'
import { type LeaderTask, LeaderTasks } from '../requests/leader-tasks.ts'
import type { Log } from '../api/logger.ts'
import { initialMembership, type Membership } from '../state/membership.ts'
import type { Metrics } from '../api/metrics.ts'
import { type Health, Monitor } from '../cluster/monitor.ts'
import type { ResolvedNodeOptions } from '../api/options.ts'
import { Outbox } from './outbox.ts'
import { Peers } from '../cluster/peers.ts'
import { Proposals, type Submission } from '../requests/proposals.ts'
import { Quiescence, type ReplicaHandler, type ReplicaMessage } from './quiescence.ts'
import { Reads, type ReadTarget } from '../requests/reads.ts'
import { RpcClient, type SnapshotRequest } from '../cluster/rpc.ts'
import { type SendResult, SnapshotReceiver, SnapshotSender } from '../snapshots/snapshot-transfer.ts'
import { isMarker, type SnapshotResult, Snapshotter } from '../snapshots/snapshotter.ts'
import { TieBreaker } from './tie-breaker.ts'
import {
  abortCancellation,
  type Cancellation,
  refusalError,
  type RequestContext,
  unknownOutcomeError,
  Waiters,
} from '../runtime/waiters.ts'
import { WriteQueue } from '../runtime/write-queue.ts'

/** The result of {@link RaftNode.status}. */
export interface NodeStatus extends Status {
  /**
   * - `starting`: the storage is new, and the node is waiting to found or join a cluster.
   * - `running`: the node takes part in its cluster.
   * - `removed`: the node was removed, and refuses requests.
   * - `stopped`: the node was stopped or has failed. It reports itself as a follower without a leader.
   */
  readonly state: 'starting' | 'running' | 'removed' | 'stopped'
  /** The unique id of the cluster. It is final once an entry has been committed. `null` while starting and in a mixed cluster. */
  readonly clusterId: string | null
  /** Whether the node has stopped its timers and heartbeats until it has work. Only the replicas of a host do that. */
  readonly isQuiesced: boolean
}

const maxSnapshotSlotMs = 60_000
const maxBatchBytes = 4 * 1024 * 1024
export const defaultWriteTimeoutMs = 10_000

export class Driver {
  readonly options: ResolvedNodeOptions
  readonly events: EventQueue
  readonly rpc: RpcClient
  readonly log: Log
  readonly peers: Peers
  readonly #identity: Identity
  readonly #conditions: Conditions
  readonly #writes: WriteQueue
  readonly #waiters = new Waiters()
  readonly #proposals: Proposals
  readonly #reads: Reads
  readonly #applier: Applier
  readonly #snapshotter: Snapshotter
  readonly #snapshotSender: SnapshotSender
  readonly #snapshotReceiver: SnapshotReceiver
  readonly #outbox = new Outbox()
  readonly #checksums: Checksums
  readonly #leaderTasks: LeaderTasks
  readonly #monitor: Monitor
  readonly #quiescence: Quiescence
  /** `null` unless the node is a replica on a host. */
  readonly #tieBreaker: TieBreaker | null
  /** Replaced once, when the state has been loaded. */
  #raw: RawNode

  // Lifecycle.
  #lifecycle: 'opening' | 'running' | 'draining' | 'stopped' = 'opening'
  #participation: 'waiting' | 'joining' | 'active' = 'waiting'
  #failure: Error | null = null
  #isRemoved = false
  #hasCaughtUp = false
  /** Aborts the node's own requests when it starts to drain. */
  readonly #draining = new AbortController()
  #released: Promise<void> | null = null
  /** Reported while the core cannot be asked. */
  #lastStatus: Status
  readonly #stopped = deferred()
  #disconnected: Promise<void> = Promise.resolve()
  /** Background work that uses the storage or the state machine. */
  readonly #tasks = new Set<Promise<unknown>>()
  #lastWrite: Promise<void> = Promise.resolve()

  // Scheduling.
  #ticking: 'off' | 'every-heartbeat' | 'every-tick' = 'off'
  /** The conditions that do not need every tick. */
  #longSleeps = 0
  #lastTickAt = 0
  #isScheduled = false
  /** Whether a mass timeout continues in the next turn of the event loop. */
  #isExpiring = false

  #commitIndex: LogIndex = 0

  // Leadership.
  #leader: NodeId | null = null
  /** Without a leader, the time at which the node next contacts its peers. */
  #pollPeersAt = -Infinity
  /** The time at which the first founder of a new group next campaigns. */
  #campaignAt = Infinity
  #isYieldingLeadership = false
  /** The latest identity conflict, which explains timeouts until a leader is known. */
  #conflict: string | null = null
  /** Delays the next submission after a refusal. */
  #submitAt = -Infinity

  // Snapshots.
  #isTakingSnapshot = false
  readonly #outgoingSnapshots = new Map<NodeId, MsgSnap>()

  private constructor(options: ResolvedNodeOptions, identity: Identity) {
    const { id, clock, random, transport, group, resources } = options
    const incarnation = randomId(random)
    this.options = options
    this.#identity = identity
    this.log =
      group === null
        ? resources.log
        : (level, message, fields) => resources.log(level, message, { group, ...fields })
    this.events = new EventQueue(id, clock, (error) => {
      this.log('error', `a listener threw: ${describeCause(error)}`, { err: error })
    })
    const nameOf = (node: NodeId): string => this.peers.nameOf(node)
    this.rpc = new RpcClient(transport, clock, identity, nameOf)
    this.peers = new Peers(options, this.rpc, this.log)
    this.#conditions = new Conditions(clock)
    this.#writes = new WriteQueue(options)
    this.#proposals = new Proposals(options, incarnation, this.#waiters, nameOf)
    this.#reads = new Reads(this.#waiters, clock, random)
    this.#applier = new Applier(options, incarnation, identity.stateId)
    this.#snapshotter = new Snapshotter(options, this.#applier, this.log, nameOf)
    this.#snapshotSender = new SnapshotSender(options, this.#snapshotter.store, this.rpc)
    this.#snapshotReceiver = new SnapshotReceiver(options, this.#snapshotter.store)
    this.#checksums = new Checksums(options)
    this.#leaderTasks = new LeaderTasks(options, this.log, () => this.wake())
    this.#monitor = new Monitor(options, this.peers, this.log)
    this.#tieBreaker = group === null ? null : new TieBreaker(options)
    this.#quiescence = new Quiescence(options, this.peers)
    this.#raw = this.#createRawNode(undefined)
    this.#lastStatus = this.#raw.status()
  }

  /** Loads a node from its storage. A sole founder founds its cluster here, since it has no peers to wait for. */
  static async open(options: ResolvedNodeOptions): Promise<Driver> {
    const identity = await Identity.open(options)
    const driver = new Driver(options, identity)
    const isNew = identity.cluster === null && !options.mixedCluster
    const applier = driver.#applier
    const stored = identity.isRestoring ? null : await applier.database?.load(options.storage)
    if (stored !== null && stored !== undefined) applier.resume(stored)
    // A named node that joins is not a founder, and has no use for its initial state.
    const mayFound = options.founders === null ? options.name === null : options.founders.length > 1
    if (isNew && mayFound) identity.initialState = await applier.checksum()
    const cluster = isNew ? identity.decide(options.clock.now()) : null
    if (!isNew || cluster !== null) await driver.#activate(cluster)
    else driver.peers.update(initialMembership(options.founders ?? []))
    return driver
  }

  /** Starts the transport and the timer. */
  async start(requests: Pick<ReplicaHandler, 'handleRequest' | 'describe'>): Promise<void> {
    const { id, clock, transport, quiesceAfterMs, resources } = this.options
    const handler: ReplicaHandler = {
      receive: (message) => this.#handle(() => this.#receive(message)),
      unreachable: (peer) => this.#handle(() => this.#raw.reportUnreachable(peer)),
      snapshotSent: (peer, outcome) => this.#handle(() => this.#raw.reportSnapshot(peer, outcome)),
      peerInterrupted: (peer) => this.#peerInterrupted(peer),
      ...requests,
    }
    await transport.start(id, handler)
    this.#lifecycle = 'running'
    this.#lastTickAt = clock.now()
    // A host restarts thousands of replicas at once.
    if (quiesceAfterMs !== Infinity && this.#participation === 'active') {
      this.#quiescence.quiesce()
      resources.scheduler.pace(this.#resume)
    }
    this.wake()
  }

  /** Ends the `starting` health state. */
  markCaughtUp(): void {
    this.#hasCaughtUp = true
  }

  // Requests.

  /** The core, for membership changes and leadership transfers. Call {@link Driver.wake} after changing its state. */
  get raw(): RawNode {
    return this.#raw
  }

  get leader(): NodeId | null {
    return this.#leader
  }

  /** The leader, unless this node has not heard from it recently. A learner never times out its leader. */
  get activeLeader(): NodeId | null {
    const leader = this.#leader
    return leader === null || leader === this.options.id || this.peers.isActive(leader) ? leader : null
  }

  get cluster(): Cluster | null {
    return this.#identity.cluster
  }

  get membership(): Membership {
    return this.#applier.membership
  }

  /** The last applied entry. */
  get applied(): EntryId {
    return { index: this.#applier.index, term: this.#applier.term }
  }

  get stopped(): Promise<void> {
    return this.#stopped.promise
  }

  /** The error that has stopped the node, if any. */
  get failure(): Error | null {
    return this.#failure
  }

  get isQuiesced(): boolean {
    return this.#quiescence.isQuiesced && !this.#isStopped()
  }

  /** Whether the node accepts new requests. */
  get isServing(): boolean {
    return this.#lifecycle === 'running' && !this.#isRemoved
  }

  status(): NodeStatus {
    const isActive = this.#participation === 'active'
    const { cluster } = this.#identity
    let state: NodeStatus['state'] = isActive ? 'running' : 'starting'
    if (this.#isRemoved) state = 'removed'
    if (this.#isStopped()) state = 'stopped'
    return {
      state,
      isQuiesced: this.isQuiesced,
      clusterId: cluster === null ? null : formatClusterId(cluster),
      ...(isActive && !this.#isStopped() ? this.#raw.status() : this.#lastStatus),
      confIndex: this.membership.confIndex,
    }
  }

  health(): Health {
    if (this.#lifecycle !== 'running') return 'stopped'
    if (this.#isRemoved) return 'removed'
    if (this.activeLeader === null && this.#monitor.hasNoQuorum) return 'no-quorum'
    if (!this.#hasCaughtUp || this.#writes.snapshots.length > 0) return 'starting'
    return this.activeLeader === null ? 'electing' : 'ready'
  }

  metrics(): Metrics {
    const { id: self, role, term, commit, lastIndex, progress } = this.status()
    const { leaderChanges, snapshotsInstalled } = this.#monitor
    const { latencies } = this.options
    return {
      isLeader: role === 'leader',
      hasLeader: this.activeLeader !== null,
      term,
      commitIndex: commit,
      appliedIndex: this.#applier.index,
      leaderChanges,
      snapshotsInstalled,
      stateMismatches: this.#checksums.mismatches,
      fsync: latencies.fsync.summary(),
      commit: latencies.commit.summary(),
      apply: latencies.apply.summary(),
      pendingProposals: this.#proposals.size,
      pendingReads: this.#reads.size,
      pendingWrites: this.#writes.inFlight,
      applyBacklog: Math.max(0, commit - this.#applier.index),
      followers: progress
        .filter(({ id }) => id !== self)
        .map(({ id, match }) => ({
          id,
          name: this.peers.nameOf(id),
          lagEntries: lastIndex - match,
          isActive: this.peers.isActive(id),
        })),
    }
  }

  /** @throws RefusedError unless the node accepts new requests */
  assertServing(): void {
    if (this.isServing) return
    const name = this.options.name ?? this.options.id
    if (this.#lifecycle !== 'running') throw new RefusedError('stopped', `Node ${name} has stopped`)
    throw new RefusedError('removed', `Node ${name} has been removed from the cluster`)
  }

  context(timeoutMs: number, signal: AbortSignal | null = null): RequestContext {
    return { deadline: this.options.clock.now() + timeoutMs, timeoutMs, signal }
  }

  /** Returns the context for a request of the node itself, which must not delay a shutdown. */
  backgroundContext(timeoutMs: number): RequestContext {
    return this.context(timeoutMs, this.#draining.signal)
  }

  /** Resolves after `ms` milliseconds, or when the node stops. */
  sleep(ms: number): Promise<void> {
    const isLong = ms >= this.options.electionTimeoutMs
    if (isLong) this.#startTicking()
    else this.#setTicking('every-tick')
    const slept = this.#conditions.sleep(ms)
    if (!isLong) return slept
    this.#longSleeps++
    return slept.finally(() => this.#longSleeps--)
  }

  #when(condition: () => boolean): Promise<void> {
    this.#setTicking('every-tick')
    return this.#conditions.when(condition)
  }

  /** Registers a task, and returns a function that cancels it. */
  whileLeader(task: LeaderTask): () => void {
    this.wake()
    return this.#leaderTasks.add(task)
  }

  /** Aborts the leader tasks for good, and waits up to `timeoutMs` for them to end. */
  async stopLeaderTasks(timeoutMs: number): Promise<void> {
    const { clock } = this.options
    const deadline = clock.now() + timeoutMs
    this.#leaderTasks.close()
    await this.#when(() => this.#leaderTasks.isIdle || clock.now() >= deadline)
  }

  /** Replicates an operation, and resolves when this node has applied it. */
  propose(operation: Operation, context: RequestContext): Promise<Applied<unknown>> {
    this.assertServing()
    this.#recordActivity()
    this.wake()
    return this.#proposals.add(operation, context)
  }

  /** Resolves with the index that `target` stands for, once this node has applied it. */
  barrier(target: ReadTarget, context: RequestContext): Promise<LogIndex> {
    return this.#read(target, context, (index) => index)
  }

  /** Runs a query on the state machine, once this node has applied `target`. */
  query(target: ReadTarget, context: RequestContext, query: unknown): Promise<unknown> {
    return this.#read(target, context, () => {
      const result = this.#applier.query(query)
      if (!(result instanceof Promise)) return result
      void this.#spawn(Promise.allSettled([result]).then(() => this.wake()))
      return this.race(result, context, (cancellation) =>
        refusalError('The query has not completed', cancellation),
      )
    })
  }

  /** Settles like `promise`, or rejects with `toError(cancellation)` if the request is cancelled first. */
  race<T>(
    promise: Promise<T>,
    context: RequestContext,
    toError: (cancellation: Cancellation) => Error,
  ): Promise<T> {
    this.#startTicking()
    return this.#waiters.race(context, promise, toError)
  }

  /** Like {@link Driver.race}, for a condition that is evaluated after each pass. Rejects if it throws. */
  until(
    condition: () => boolean,
    context: RequestContext,
    toError: (cancellation: Cancellation) => Error,
  ): Promise<void> {
    let isSettled = false
    const met = this.#when(() => isSettled || condition())
    return this.#waiters.race(context, met, toError).finally(() => (isSettled = true))
  }

  /** Resolves with a snapshot that includes everything applied before the call, or `null` if nothing is applied. */
  async snapshot(context: RequestContext): Promise<Snapshot | null> {
    const { index } = this.#applier
    while (index > (this.#snapshotter.latest?.index ?? 0)) {
      await this.until(
        () => this.#canTakeSnapshot(),
        context,
        (cancellation) => refusalError('Another snapshot is in progress', cancellation),
      )
      if (!this.#canTakeSnapshot() || index <= (this.#snapshotter.latest?.index ?? 0)) continue
      const result = await this.race(this.#takeSnapshot(), context, (cancellation) =>
        unknownOutcomeError('A snapshot was started', cancellation),
      )
      if ('error' in result) throw result.error
    }
    return this.#snapshotter.latest
  }

  /** Yields `encode(snapshot, data)` for a snapshot of the current state. A slow reader does not delay the node. */
  async *exportSnapshot(
    context: RequestContext,
    encode: (snapshot: Snapshot, data: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>,
  ): AsyncGenerator<Uint8Array> {
    const refusal = (cancellation: Cancellation): Error =>
      refusalError('The snapshot is not complete', cancellation)
    const isPossible = (): boolean => this.#canTakeSnapshot() && this.#applier.index > 0
    while (!isPossible()) await this.until(isPossible, context, refusal)
    const copy = this.#exclusively(() => this.#snapshotter.takeCopy())
    try {
      const snapshot = await this.race(copy, context, refusal)
      for await (const chunk of encode(snapshot, this.#snapshotter.store.read(snapshot.data))) {
        if (context.signal?.aborted === true) throw refusal(abortCancellation(context.signal))
        yield chunk
      }
    } finally {
      void this.#spawn(
        copy.then(
          ({ data }) => this.#snapshotter.discard(data),
          () => {},
        ),
      )
    }
  }

  /**
   * Returns the first voter that confirms that it has applied as much as this leader and could take over, or `null`. A
   * matching log is not enough: the voter may be restoring a snapshot or shutting down (thesis §3.10).
   */
  async findTransferee(targets: readonly NodeId[] | null): Promise<NodeId | null> {
    const { id: self, electionTimeoutMs, mixedCluster } = this.options
    this.#recordActivity()
    const { confState, progress } = this.#raw.status()
    const candidates = progress
      .filter(({ id }) => id !== self && (targets?.includes(id) ?? true) && confState.voters.includes(id))
      .toSorted((a, b) => b.match - a.match)
    // Other implementations do not support the request.
    if (mixedCluster) return candidates.find(({ id }) => this.peers.isActive(id))?.id ?? null
    const request = { type: 'readyToLead', index: this.#applier.index } as const
    const responses = candidates.map(({ id }) =>
      this.rpc.request(id, request, 2 * electionTimeoutMs).then(() => id),
    )
    return Promise.any(responses).catch(() => null)
  }

  /** Makes the node refuse requests. It still votes, because a member that does not know of the removal may need it to. */
  markRemoved(): void {
    if (this.#isRemoved || this.#isStopped()) return
    this.#isRemoved = true
    if (this.options.group !== null) this.log('info', 'this replica has been removed from its group')
    else this.log('warn', 'this node has been removed from the cluster and refuses all requests')
    this.events.enqueue('removed', { term: this.status().term })
    this.#reads.cancelAll(removal)
    this.wake()
  }

  /** Schedules a pass after the other input of this turn of the event loop, so that it is all handled together. */
  wake(): void {
    if (this.#isScheduled || !this.#isStarted()) return
    this.#isScheduled = true
    this.#startTicking()
    this.options.resources.scheduler.defer(this.#runPass)
  }

  readonly #runPass = (): void => {
    this.#isScheduled = false
    this.#process()
  }

  /**
   * Refuses new requests, waits up to `drainMs` for pending ones, stops the transport, and waits for the storage.
   * @throws ShutdownTimeoutError if the storage or the state machine is still in use after `writeTimeoutMs`
   */
  async stop(drainMs: number, writeTimeoutMs: number): Promise<void> {
    const { clock } = this.options
    const deadline = clock.now() + drainMs
    if (this.#lifecycle === 'running') this.#lifecycle = 'draining'
    this.#draining.abort()
    await this.#when(() => this.#waiters.size === 0 || clock.now() >= deadline)
    if (!this.#isStopped()) this.#handle(() => this.#transmit(this.#outbox.takeDelayed()))
    this.#shutDown({ reason: 'stopped', message: 'the node stopped' })
    // After a failure, `stopped` has been rejected by then.
    await this.#release(writeTimeoutMs).finally(this.#stopped.resolve)
  }

  // Requests from peers.

  /** @throws RefusedError unless the peer is part of this node's cluster */
  authorize(peer: NodeId, fingerprint: unknown): void {
    this.#recordActivity()
    if (this.#isStarted() && this.#isSameCluster(peer, fingerprint)) return
    this.greet(peer)
    if (this.membership.removed.has(peer))
      throw new RefusedError('removed', `Node ${this.peers.nameOf(peer)} has been removed from the cluster`)
    throw new RefusedError(
      'no-leader',
      `Node ${this.peers.nameOf(peer)} is not known to be in the same cluster`,
    )
  }

  async handleHello(peer: NodeId, hello: Hello): Promise<Hello> {
    if (!this.#isStarted() || this.options.mixedCluster)
      throw new RefusedError('stopped', `Node ${this.options.id} does not accept identity checks`)
    // A peer that has just founded or joined the group needs a quiesced leader to resume its heartbeats.
    this.#recordActivity()
    this.#quiescence.recordContact()
    await this.#spawn(this.#receiveHello(peer, hello))
    return this.#identity.hello(peer, this.membership)
  }

  /**
   * Appends a follower's proposals, and returns the index of the first.
   * @throws RefusedError if nothing was appended
   */
  handleProposals(peer: NodeId, term: Term, entries: readonly Uint8Array[]): LogIndex {
    const { codecs } = this.options
    if (entries.length === 0 || !entries.every((data) => isValidEnvelope(data, codecs.command)))
      throw new RangeError('malformed propose request')
    const index = this.#append(entries, term)
    this.#outbox.expedite(peer, index + entries.length - 1)
    this.wake()
    return index
  }

  async handleReadyToLead(index: LogIndex): Promise<void> {
    const { id, electionTimeoutMs, resources } = this.options
    await this.barrier(index, this.context(2 * electionTimeoutMs))
    if (resources.isDraining)
      throw new RefusedError('invalid-transferee', `The host of node ${this.peers.nameOf(id)} is draining`)
    this.assertServing()
    if (this.#writes.snapshots.length > 0 || (this.#writes.age ?? 0) >= electionTimeoutMs)
      throw new RefusedError('invalid-transferee', `Node ${this.peers.nameOf(id)} is waiting for its storage`)
  }

  /** Stores a part of the leader's snapshot, and passes the snapshot to the core after the last part. */
  async handleSnapshot(
    peer: NodeId,
    request: SnapshotRequest,
    payloads: readonly Uint8Array[],
  ): Promise<void> {
    const { id } = this.options
    const { term, offset, last } = request
    if (term < this.#raw.status().term) throw new RefusedError('leadership-lost', `Term ${term} has ended`)
    // This bounds the number of snapshots on disk.
    if (offset === 0 && this.#writes.snapshots.length > 0)
      throw new RefusedError('overloaded', `Node ${this.peers.nameOf(id)} is restoring an earlier snapshot`)
    const data = await this.#snapshotReceiver.receive(peer, request, payloads).catch((error: unknown) => {
      if (!(error instanceof RefusedError))
        this.log(
          'warn',
          `could not store a snapshot from node ${this.peers.nameOf(peer)}: ${describeCause(error)}`,
          {
            err: error,
          },
        )
      throw error
    })
    if (data === null || last === null) return
    const snapshot = { index: last.index, term: last.term, confState: last.confState, data }
    this.#handle(() =>
      this.#step({ type: 'MsgSnap', from: peer, to: id, term, session: last.session, snapshot }),
    )
    this.#process()
    const isAccepted = this.#writes.snapshots.some((accepted) => accepted.data === data)
    if (!isAccepted && !this.#isStopped()) await this.#spawn(this.#snapshotter.discard(data))
  }

  // The Ready loop.

  /** Does all the work that is possible now. */
  #process(): void {
    if (!this.#isStarted()) return
    try {
      this.#runOverdueTicks()
      if (this.#participation === 'active') {
        this.#acknowledgeWrites()
        this.#submitProposals()
        this.#submitReads()
        this.#handleReadys()
        if (this.membership.removed.has(this.options.id)) this.markRemoved()
      } else this.#tryToJoin()
      this.#runTimeSlice()
      // A replica of a host does not confirm this with a read, which would resume every group at startup.
      if (!this.#hasCaughtUp && this.options.group !== null && this.#leader !== null)
        this.#hasCaughtUp = this.#applier.term >= this.#lastStatus.term && !this.#applier.hasBacklog
      if (!this.#leaderTasks.isEmpty) this.#leaderTasks.update(this.#establishedTerm())
      if (this.#canTakeSnapshot() && this.#snapshotter.isDue) void this.#takeSnapshot()
      this.#conditions.evaluate()
      this.events.flush()
    } catch (error) {
      this.fail(error)
    }
  }

  #handleReadys(): void {
    while (this.#raw.hasReady()) {
      const { softState, storageAppend, messages, storageApply, readStates } = this.#raw.ready()
      if (softState !== null) this.#setLeader(softState.leader)
      // The write starts first, so that it overlaps with the time spent sending.
      if (storageAppend !== null) this.#lastWrite = this.#write(storageAppend)
      this.#send(messages)
      if (storageApply !== null) this.#applier.enqueue(storageApply.entries)
      for (const { context, index } of readStates) this.#reads.confirm(context, index)
    }
  }

  #setLeader(leader: NodeId | null): void {
    this.#lastStatus = this.#raw.status()
    if (leader === this.options.id) this.#recordActivity()
    this.#monitor.setLeader(this.#leader, leader, this.#lastStatus.term)
    if (leader === this.#leader) return
    this.#leader = leader
    this.#submitAt = -Infinity
    this.#reads.requeue()
    if (leader === null) return
    this.#conflict = null
    this.#tieBreaker?.recordLeader()
    this.#proposals.leaderElected(this.#lastStatus.term)
    // A quiesced peer that the new leader cannot reach would otherwise never learn of this term.
    if (this.options.quiesceAfterMs !== Infinity && leader !== this.options.id) this.#resumePeers()
    this.wake()
  }

  /** Returns the term if this node leads it, has applied all entries of earlier terms (§8), and is not giving it up. */
  #establishedTerm(): Term | null {
    if (this.#leader !== this.options.id || !this.isServing) return null
    const { role, term, transferee } = this.#raw.status()
    return role === 'leader' && this.#applier.term === term && transferee === null ? term : null
  }

  async #write(write: MsgStorageAppend): Promise<void> {
    try {
      const responses = await this.#writes.write(write)
      if (this.#isStopped()) return
      // This comes first, because the core verifies that the storage has the write.
      this.#acknowledgeWrites()
      this.#send(responses)
    } catch (error) {
      this.fail(error)
    }
    // Commits wait for this pass, so it is not deferred.
    this.#process()
  }

  /** Acknowledges durable writes to the core, and starts to restore a snapshot once all earlier entries are applied. */
  #acknowledgeWrites(): void {
    for (let responses; (responses = this.#writes.takeResponses()) !== null;)
      for (const response of responses) this.#raw.step(response)
    const snapshot = this.#writes.snapshotToRestore
    if (snapshot === null || snapshot.index <= this.#applier.index) return
    // A view of a database may read the very files that a restore replaces.
    const hasOpenView = this.#isTakingSnapshot && this.#applier.database !== null
    if (this.#applier.isWritable && !this.#applier.hasBacklog && !hasOpenView)
      void this.#spawn(this.#install(snapshot))
  }

  /** Applies entries and runs queries for a limited time, so that a backlog starves neither heartbeats nor the host. */
  #runTimeSlice(): void {
    const { clock, resources } = this.options
    const applier = this.#applier
    if (!applier.hasBacklog && this.#waiters.size === 0) return
    if (resources.scheduler.budgetMs <= 0) return this.wake()
    const start = clock.now()
    const batch = applier.applyBatch()
    if (batch instanceof Promise) void this.#spawn(batch.then(() => this.#process()))
    else if (batch !== null) this.#applied(batch)
    const isWriterWaiting = applier.hasBacklog || this.#writes.snapshotToRestore !== null
    // A stream of overlapping queries must not keep entries from being applied.
    const canRead = applier.isReadable && !(applier.hasRunningQueries && isWriterWaiting)
    const hasServedReads = !canRead || this.#reads.execute(applier.index, clock.now() + timeSliceMs)
    resources.scheduler.budgetMs -= clock.now() - start
    const isUnblocked = batch !== null && (this.#proposals.queued > 0 || isWriterWaiting)
    if ((applier.isWritable && (applier.hasBacklog || isUnblocked)) || !hasServedReads) this.wake()
  }

  #applied(batch: AppliedBatch): void {
    const { id, clock } = this.options
    const { entries, bytes, completions, confChange } = batch
    const { index, term, membership } = this.#applier
    if (confChange?.isSkipped === true) this.#raw.skipConfChange(confChange.entry)
    else if (confChange !== null) {
      this.#raw.applyConfChange(confChange.entry)
      this.#setMembership(index)
      this.events.enqueue('membershipChanged', { confState: membership.confState, index })
      if (membership.removed.has(id)) this.markRemoved()
    }
    this.#raw.step({ type: 'MsgStorageApplyResp', from: 'ApplyThread', to: id, entries })
    this.#proposals.applied(completions, term)
    this.#snapshotter.recordApplied(entries.length, bytes)
    this.options.latencies.apply.record(clock.now() - batch.startedAt)
    for (const report of batch.checksumReports) this.#compareChecksum(report)
    if (batch.needsChecksum && this.#checksums.requested(index)) void this.#spawn(this.#reportChecksum(index))
    this.events.enqueue('applied', { index })
    // The followers of a catalog act on each entry, so they should learn soon that it is committed.
    if (this.options.group === null) this.#setTicking('every-tick')
    this.#handleReadys()
  }

  #setMembership(changeIndex: LogIndex | null): void {
    this.peers.update(this.membership)
    this.#monitor.setMembership(this.membership, changeIndex)
  }

  // Checksums.

  async #reportChecksum(index: LogIndex): Promise<void> {
    try {
      this.#proposeInBackground(this.#checksums.computed(index, await this.#applier.checksum()))
    } catch (error) {
      this.log('warn', `could not compute the checksum: ${withoutFix(error)}`, { err: error })
    }
    this.wake()
  }

  #compareChecksum(report: ChecksumReport): void {
    const checksum = this.#checksums.compare(report)
    if (checksum === null) return
    const { node: peer, index, checksum: peerChecksum } = report
    const name = this.peers.nameOf(peer)
    this.log(
      'error',
      `the state at index ${index} (checksum ${checksum}) differs from that of node ${name} (${peerChecksum}); ` +
        'find the cause, then delete the data of the node that differs from the majority and let it rejoin',
      { peer: name, index, checksum, peerChecksum },
    )
    this.events.enqueue('stateMismatch', { peer, index, checksum, peerChecksum })
  }

  // Proposals and reads.

  /** Proposes an operation that is repeated later anyway, so that a failure needs no handling. */
  #proposeInBackground(operation: Operation): void {
    promiseTry(() => this.propose(operation, this.backgroundContext(this.options.timeoutMs))).catch(() => {})
  }

  #submitProposals(): void {
    const { id, clock, tickMs, forward, transport, maxPendingEntries, maxMessageBytes } = this.options
    if (this.#proposals.queued === 0 || this.#isRemoved || clock.now() < this.#submitAt) return
    const { leader, term } = this.#raw.status()
    if (leader === null) return
    if (leader === id) {
      // Proposals that arrive during a write form the next batch. The time limit lets followers commit if the disk stalls.
      const isWriting = (this.#writes.age ?? Infinity) < tickMs
      if (isWriting || this.#applier.term < term) return
    } else if (!forward || transport.request === undefined)
      return this.#proposals.refuseQueued(
        new RefusedError('not-leader', `Node ${this.peers.nameOf(id)} is not the leader`, leader),
      )
    const maxBytes = Math.min(maxBatchBytes, maxMessageBytes / 4)
    const submission = this.#proposals.submit(leader, term, maxPendingEntries, maxBytes)
    const entries = submission.proposals.map(({ data }) => data)
    if (leader !== id) void this.#forward(submission, entries)
    else {
      try {
        this.#proposals.appended(submission, this.#append(entries, term))
      } catch (error) {
        if (!(error instanceof RefusedError)) throw error
        this.#submissionFailed(submission, error)
      }
    }
    if (this.#proposals.queued > 0) this.wake()
  }

  async #forward(submission: Submission, entries: readonly Uint8Array[]): Promise<void> {
    const { leader, term } = submission
    const timeoutMs = 4 * this.options.electionTimeoutMs
    try {
      this.#proposals.appended(
        submission,
        await this.rpc.request(leader, { type: 'propose', term }, timeoutMs, entries),
      )
    } catch (error) {
      this.#submissionFailed(submission, error)
    }
  }

  #submissionFailed(submission: Submission, error: unknown): void {
    if (error instanceof RefusedError && !isRetryable(error)) return this.#proposals.refuse(submission, error)
    if (error instanceof RefusedError) this.#proposals.retry(submission)
    else this.#proposals.unanswered(submission)
    if (submission.leader === this.#leader) this.#submitAt = this.options.clock.now() + this.options.tickMs
  }

  /** Appends entries as the leader of `term`, and returns the index of the first. Throws RefusedError if it does not. */
  #append(entries: readonly Uint8Array[], term: Term): LogIndex {
    const { id, clock, maxPendingEntries } = this.options
    const { role, leader, lastIndex, applied, term: currentTerm } = this.#raw.status()
    // Until it has applied an entry of its own term, a leader may not know that the proposer was removed.
    if (role !== 'leader' || currentTerm !== term || this.#applier.term < term)
      throw new RefusedError(
        'not-leader',
        `Node ${this.peers.nameOf(id)} is not the established leader of term ${term}`,
        leader,
      )
    const timestamp = clock.wallTime()
    for (const data of entries) setTimestamp(data, timestamp)
    const pending = lastIndex - applied
    const isFull = pending > 0 && pending + entries.length > maxPendingEntries
    const { index, dropped } = isFull
      ? { index: undefined, dropped: 'overloaded' }
      : this.#raw.proposeBatch(entries)
    if (index !== undefined) {
      this.#monitor.commitLatency.appended(index + entries.length - 1)
      return index
    }
    if (dropped === 'overloaded' || dropped === 'index-overflow')
      throw new RefusedError('overloaded', `The leader has ${pending} entries that are not applied yet`, id)
    throw new RefusedError('transferring', `Node ${this.peers.nameOf(id)} is giving up leadership`, id)
  }

  #read<T>(target: ReadTarget, context: RequestContext, query: (index: LogIndex) => T): Promise<T> {
    this.assertServing()
    if (typeof target !== 'number') this.#recordActivity()
    this.wake()
    return this.#reads.add(target, context, query)
  }

  #submitReads(): void {
    if (this.#leader === null || !this.#reads.needsLeader) return
    for (const { context, requireQuorum } of this.#reads.takeRequests(this.options.electionTimeoutMs))
      this.#raw.readIndex(context, requireQuorum)
  }

  // Messages.

  #receive(message: ReplicaMessage): void {
    const { type, from, fingerprint } = message
    // In these types `from` is the originator, which the transport has not authenticated.
    const isRelayed = type === 'MsgProp' || type === 'MsgReadIndex' || type === 'MsgTransferLeader'
    if (!this.#isSameCluster(from, fingerprint)) return isRelayed ? undefined : this.greet(from)
    if (isRelayed && !isMember(this.membership.confState, from)) return
    if (!this.#isAcceptable(message)) return
    const { quiesce = false } = message
    if (!quiesce && (type !== 'MsgHeartbeatResp' || this.isQuiesced)) this.#recordActivity()
    this.peers.recordMessage(from)
    if (type === 'MsgPreVote' && this.#tieBreaker?.contests(message, this.#raw.status()) === true)
      return void this.#raw.campaign()
    if (type === 'MsgPreVoteResp' && !message.reject && this.#tieBreaker?.isYielding === true) return
    this.#step(message)
    if (type === 'MsgHeartbeatResp') this.#quiescence.recordResponse(message)
    else if (quiesce && type === 'MsgHeartbeat') this.#quiesceAsFollower(message)
  }

  #isSameCluster(peer: NodeId, fingerprint: unknown): boolean {
    if (this.#participation !== 'active' || this.membership.removed.has(peer)) return false
    return this.options.mixedCluster || fingerprint === this.#identity.fingerprint
  }

  #isAcceptable(message: PeerMessage): boolean {
    const { mixedCluster, codecs, maxPendingEntries, maxPendingBytes } = this.options
    if (message.type === 'MsgApp') {
      // Backpressure: the leader resends the entries after a later heartbeat.
      const { entries, bytes } = this.#writes.backlog
      const unapplied = this.#applier.hasBacklog ? this.#commitIndex - this.#applier.index : 0
      return unapplied + entries < maxPendingEntries && bytes < maxPendingBytes
    }
    // RaftNode uses requests instead of the following messages, so only another implementation sends them.
    if (message.type === 'MsgSnap' || message.type === 'MsgTransferLeader') return mixedCluster
    if (message.type !== 'MsgProp') return true
    return (
      mixedCluster &&
      message.entries.every(
        (entry) =>
          entry.type !== 'EntryNormal' || entry.data === null || isValidEnvelope(entry.data, codecs.command),
      )
    )
  }

  #step(message: PeerMessage): void {
    this.#runOverdueTicks()
    this.events.enqueue('messageReceived', { message })
    try {
      this.#raw.step(message)
    } catch (error) {
      if (!(error instanceof MessageError)) throw error
      if (error.code !== 'ERR_UNKNOWN_PEER') this.log('warn', error.message, { err: error })
    }
  }

  #send(messages: readonly PeerMessage[]): void {
    if (messages.length > 0) this.#transmit(this.#outbox.filter(messages))
  }

  #transmit(messages: readonly PeerMessage[]): void {
    const { id, transport, mixedCluster, diskStallTimeoutMs } = this.options
    const fingerprint = mixedCluster ? null : this.#identity.fingerprint
    // If a leader with a stalled disk could not transfer leadership, its silence lets the followers elect another.
    const isSilent = this.#leader === id && (this.#writes.age ?? 0) >= 2 * diskStallTimeoutMs
    const outgoing: ReplicaMessage[] = []
    for (const message of messages) {
      // The core waits for the outcome of each MsgSnap, so those are never dropped.
      if (isSilent && message.type !== 'MsgSnap') continue
      this.events.enqueue('messageSent', { message })
      if (message.type !== 'MsgHeartbeat' && message.type !== 'MsgHeartbeatResp') this.#recordActivity()
      if (fingerprint === null) outgoing.push(message)
      else if (message.type === 'MsgSnap') void this.#spawn(this.#sendSnapshot(message))
      else if (this.#quiescence.isFlagged(message)) outgoing.push({ fingerprint, quiesce: true, ...message })
      // Adding a property after a spread gives each object its own hidden class in V8, which is eight times slower.
      else outgoing.push({ fingerprint, ...message })
    }
    if (outgoing.length > 0) transport.send(outgoing)
  }

  // Identity.

  /** Exchanges identities with a peer, unless that was done just now. */
  greet(peer: NodeId): void {
    if (!this.#isStarted() || !this.peers.isHelloDue(peer)) return
    const exchange = async (): Promise<void> => {
      const hello = await this.peers.exchangeHellos(peer, this.#identity.hello(peer, this.membership))
      if (hello === null) this.#identity.unreachable(peer)
      else if (!this.#isStopped()) await this.#receiveHello(peer, hello)
    }
    void this.#spawn(exchange())
  }

  async #receiveHello(peer: NodeId, hello: Hello): Promise<void> {
    const { id, name, electionTimeoutMs } = this.options
    const verdict = await this.#identity.receive(peer, hello, this.membership)
    if (verdict.type === 'wiped') throw new WipedNodeError(id, peer, name)
    if (verdict.type === 'removed') this.markRemoved()
    else if (verdict.type === 'mismatch') this.reportMismatch(peer, verdict.message)
    else if (verdict.type === 'peer-needs-admission' && this.#leader === id) {
      const admission = { type: 'admit', node: peer, storageId: hello.storageId } as const
      // After a failure the peer sends another hello.
      await promiseTry(() => this.propose(admission, this.context(2 * electionTimeoutMs))).catch(() => {})
    }
    this.wake()
  }

  /** Reports that a peer belongs to another cluster. */
  reportMismatch(peer: NodeId, message: string): void {
    if (this.#leader === null) this.#conflict = message
    if (this.log('error', message, { peer })) this.events.enqueue('clusterMismatch', { peer, message })
  }

  #tryToJoin(): void {
    if (this.#participation !== 'waiting' || this.#isRemoved) return
    const cluster = this.#identity.decide(this.options.clock.now())
    if (cluster !== null) void this.#spawn(this.#activate(cluster))
    else for (const peer of this.#identity.contacts()) this.greet(peer)
  }

  /** Joins `cluster` unless it is `null`, then loads the state. A crash between any two steps is resumed at the next start. */
  async #activate(cluster: Cluster | null): Promise<void> {
    this.#participation = 'joining'
    if (cluster !== null) await this.#identity.join(cluster)
    const { id, storage } = this.options
    const voters = this.#identity.initialVoters
    if (voters !== null) {
      await this.#verifyInitialState()
      this.log('info', `creating a new ${this.options.group === null ? 'cluster' : 'group'}`, {
        clusterId: this.status().clusterId,
      })
      await this.#applier.initialize(initialMembership(voters))
      const initial = await this.#retry('store the initial snapshot', () => this.#snapshotter.saveInitial())
      await storage.write({
        hardState: { term: 1, vote: null, commit: 1 },
        entries: [],
        snapshot: initial,
        mustSync: true,
      })
    }
    const snapshot = this.#snapshotter.latest
    if (snapshot !== null) {
      // An in-memory founder restores its own snapshot, so that a faulty `restore` is noticed at once.
      if (this.#applier.database !== null && this.#applier.index > 0) this.#snapshotter.adopt(snapshot)
      else await this.#restore(snapshot)
    }
    await this.#snapshotter.prune()
    if (this.#isStopped()) return
    this.#setMembership(null)
    this.#raw = this.#createRawNode(this.#applier.index)
    const { confState } = this.membership
    // A sole voter has no other candidate to wait for.
    if (!isJoint(confState) && confState.voters.every((voter) => voter === id) && confState.voters.length > 0)
      this.#raw.campaign()
    else if (this.options.group !== null && voters?.[0]?.id === id) this.#campaignAt = -Infinity
    this.#participation = 'active'
    this.#recordActivity()
    this.#conflict = null
    this.wake()
  }

  /** The founders have compared their states, but this one may have been restarted with another since. */
  async #verifyInitialState(): Promise<void> {
    const expected = this.#identity.cluster?.initialState ?? null
    if (expected === null || this.#applier.database?.isInitialized === true) return
    const actual = this.#identity.initialState ?? (await this.#applier.checksum())
    if (actual !== expected)
      throw new StateMismatchError(
        `The initial state of this node (checksum ${actual}) differs from the one that the founders agreed on (${expected})`,
        'Start the node with its earlier state, or delete its data and let it rejoin',
      )
  }

  #createRawNode(applied: LogIndex | undefined): RawNode {
    const { id, raft, storage } = this.options
    return new RawNode({
      ...raft,
      id,
      storage,
      applied,
      trace: (event) => {
        if (event.type === 'committed') {
          this.#commitIndex = event.to
          this.#monitor.commitLatency.committed(event.to)
        } else if (event.type === 'snapshotWithheld') this.#snapshotter.request()
        else if (event.type === 'electionStarted' && !event.preVote) this.#monitor.electionStarted(event.term)
        else if (event.type === 'voteGranted' && event.preVote) this.#tieBreaker?.recordGrant()
        this.events.enqueueTrace(event)
        raft.trace?.(event)
      },
    })
  }

  // Snapshots.

  #canTakeSnapshot(): boolean {
    const isBusy = this.#isTakingSnapshot || this.#applier.isBusy || this.#writes.snapshots.length > 0
    const hasSlot = this.options.resources.snapshots.taking.isAvailable
    return !isBusy && hasSlot && this.#participation === 'active' && !this.#isStopped()
  }

  /** Runs an operation that captures the state, which only one may do at a time. Call it only if a snapshot can be taken. */
  #exclusively<T>(operation: () => Promise<T>): Promise<T> {
    this.#isTakingSnapshot = true
    this.wake()
    const result = operation().finally(() => {
      this.#isTakingSnapshot = false
      this.wake()
    })
    // A state machine that hangs must not keep the other groups of a host from compacting their logs.
    const holdSlot = (): Promise<T> =>
      this.race(result, this.backgroundContext(maxSnapshotSlotMs), (cancellation) =>
        refusalError('The snapshot is not complete', cancellation),
      )
    this.options.resources.snapshots.taking.run(holdSlot).catch(() => {})
    void this.#spawn(Promise.allSettled([result]))
    return result
  }

  #takeSnapshot(): Promise<SnapshotResult> {
    const startedAt = this.options.clock.now()
    const taken = this.#exclusively(async () => {
      const result = await this.#snapshotter.take()
      if (!('snapshot' in result) || result.snapshot === null || this.#isStopped()) return result
      const { index, term } = result.snapshot
      const followers = this.#raw
        .status()
        .progress.filter(({ id }) => this.peers.isActive(id) || this.#outgoingSnapshots.has(id))
      this.#snapshotter.compact(index, followers)
      const action = isMarker(result.snapshot) ? 'synced the state machine' : 'took a snapshot'
      this.log('info', `${action} at index ${index}`, { index, term, durationMs: this.#since(startedAt) })
      this.events.enqueue('snapshotTaken', { index, term })
      await this.#snapshotter.deleteObsolete()
      return result
    })
    void this.#spawn(taken.then(() => this.#process()))
    return taken
  }

  async #install(snapshot: Snapshot): Promise<void> {
    const { index, term } = snapshot
    const startedAt = this.options.clock.now()
    await this.#restore(snapshot)
    if (this.#isStopped()) return
    this.#setMembership(null)
    this.#writes.restored()
    this.#proposals.restored(snapshot)
    this.#monitor.snapshotsInstalled++
    this.log('info', `restored the leader's snapshot at index ${index}`, {
      index,
      term,
      durationMs: this.#since(startedAt),
    })
    this.events.enqueue('snapshotInstalled', { index, term })
    this.#process()
    await this.#snapshotter.deleteObsolete()
  }

  async #restore(snapshot: Snapshot): Promise<void> {
    const { index } = snapshot
    if (isMarker(snapshot))
      throw new StateMismatchError(
        `The log was compacted after an on-disk state machine had applied index ${index}, but the state machine is empty or behind`,
        'Start the node with its current database. If that is lost, delete the log and the database to rejoin the cluster, or restore a backup',
      )
    // After a crash during a restore, the database's own records cannot be trusted.
    const setRestoring = async (isRestoring: boolean): Promise<void> => {
      if (this.#applier.database !== null) await this.#identity.setRestoring(isRestoring)
    }
    await this.#retry(`read the snapshot at index ${index}`, () =>
      this.#snapshotter.restore(snapshot, () => setRestoring(true)),
    )
    await setRestoring(false)
  }

  async #sendSnapshot(message: MsgSnap): Promise<void> {
    const { to, term } = message
    const { clock, electionTimeoutMs, resources } = this.options
    const slots = resources.snapshots.sending
    const isNeeded = (): boolean => {
      if (this.#isStopped() || this.#outgoingSnapshots.get(to) !== message) return false
      const { term: currentTerm, progress } = this.#raw.status()
      return currentTerm === term && progress.some(({ id, state }) => id === to && state === 'StateSnapshot')
    }
    this.#outgoingSnapshots.set(to, message)
    const startedAt = clock.now()
    const peer = this.peers.nameOf(to)
    let snapshot = message.snapshot
    let result: SendResult = { type: 'cancelled' }
    try {
      const readable = await this.#readableSnapshot(snapshot, isNeeded)
      while (!slots.isAvailable && isNeeded()) await this.#when(() => slots.isAvailable || !isNeeded())
      if (readable !== null) {
        snapshot = readable
        const pause = (ms: number): Promise<boolean> => this.sleep(ms).then(isNeeded)
        result = await slots.run(() => this.#snapshotSender.send({ ...message, snapshot }, pause))
      }
    } catch (error) {
      result = { type: 'failed', error }
    }
    const { index } = snapshot
    if (result.type === 'sent')
      this.log('info', `sent the snapshot at index ${index} to node ${peer}`, {
        peer,
        index,
        durationMs: this.#since(startedAt),
      })
    else if ('error' in result && isNeeded()) {
      const { type, error } = result
      const problem = `could not send the snapshot at index ${index} to node ${peer}: ${withoutFix(error)}`
      // A snapshot may have become unreadable only because a newer one has replaced it.
      if (type === 'unreadable' && index >= (this.#snapshotter.latest?.index ?? 0)) {
        this.log('warn', `${problem}; replacing it with a new snapshot`, { peer, index, err: error })
        // The snapshot in the log can only be replaced at a later index.
        if (this.#raw.status().lastIndex === index) this.#raw.propose(new Uint8Array())
        await this.#snapshotter.markUnreadable(snapshot)
      } else this.log(error instanceof RefusedError ? 'info' : 'warn', problem, { peer, index, err: error })
      // The core retries after the next heartbeat, but the cause is likely to last longer.
      await this.sleep(electionTimeoutMs)
    }
    if (isNeeded()) this.#raw.reportSnapshot(to, result.type === 'sent' ? 'finish' : 'failure')
    if (this.#outgoingSnapshots.get(to) === message) this.#outgoingSnapshots.delete(to)
    // After a failure, the copy is kept for the next attempt.
    if (this.#outgoingSnapshots.size === 0 && !('error' in result)) await this.#snapshotter.setCopy(null)
  }

  /** Returns a snapshot with data at or after the index of `snapshot`, or `null` if it is no longer needed. */
  async #readableSnapshot(snapshot: Snapshot, isNeeded: () => boolean): Promise<Snapshot | null> {
    const snapshotter = this.#snapshotter
    const canCopy = (): boolean => this.#canTakeSnapshot() && this.#applier.index >= snapshot.index
    for (;;) {
      const readable = snapshotter.readable(snapshot)
      if (readable !== null) return readable
      if (canCopy()) await this.#exclusively(async () => snapshotter.setCopy(await snapshotter.takeCopy()))
      else await this.#when(() => canCopy() || !isNeeded())
      if (!isNeeded()) return null
    }
  }

  /** Repeats an operation on the snapshot store after transient errors, such as a full disk or a lack of descriptors. */
  async #retry<T>(description: string, operation: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await operation()
      } catch (error) {
        const isPermanent =
          isRaftError(error) && error.code !== 'ERR_WAL_FULL' && error.code !== 'ERR_WAL_FAILED'
        if (isPermanent || !this.#isStarted()) throw error
        this.log('warn', `could not ${description}; retrying: ${describeCause(error)}`, { err: error })
        await this.sleep(this.options.electionTimeoutMs)
        if (this.#isStopped()) throw error
      }
    }
  }

  // Time.

  #since(start: number): number {
    return Math.round(this.options.clock.now() - start)
  }

  #setTicking(ticking: 'off' | 'every-heartbeat' | 'every-tick'): void {
    if (ticking === this.#ticking || !this.#isStarted()) return
    const { scheduler } = this.options.resources
    this.#ticking = ticking
    if (ticking === 'off') scheduler.remove(this.#tick)
    else scheduler.add(this.#tick, ticking === 'every-tick')
  }

  #startTicking(): void {
    if (this.#ticking === 'off') this.#setTicking(this.options.isHosted ? 'every-heartbeat' : 'every-tick')
  }

  readonly #tick = (): void => {
    try {
      this.#runPeriodicWork()
      this.#process()
      // This follows the pass, whose heartbeats make most of these messages redundant.
      if (this.#isStarted()) this.#transmit(this.#outbox.takeDelayed())
    } catch (error) {
      this.fail(error)
    }
    if (this.isQuiesced && !this.#hasDeadlines()) this.#setTicking('off')
    else this.#setTicking(this.#needsEveryTick() ? 'every-tick' : 'every-heartbeat')
  }

  /** Ticks would dominate a host with many active groups, and their precision matters only for elections and retries. */
  #needsEveryTick(): boolean {
    const { id, isHosted, clock, electionTimeoutMs } = this.options
    if (!isHosted || this.#conditions.size > this.#longSleeps || this.#proposals.queued > 0) return true
    const leader = this.#leader
    if (leader === id || this.isQuiesced) return false
    return leader === null || clock.now() - this.peers.lastSeen(leader) > electionTimeoutMs / 2
  }

  /** Returns whether anything besides the core is waiting for time to pass. */
  #hasDeadlines(): boolean {
    return (
      this.#isScheduled ||
      this.#waiters.size + this.#conditions.size + this.rpc.size > 0 ||
      this.#snapshotReceiver.isActive ||
      this.#snapshotter.isDue ||
      this.#leaderTasks.isRestartPending
    )
  }

  /** Ticks for the time that has passed. It precedes all input, so that a paused leader knows that its lease has expired. */
  #runOverdueTicks(): void {
    if (this.isQuiesced) return
    const { clock, tickMs } = this.options
    const overdue = Math.floor((clock.now() - this.#lastTickAt) / tickMs)
    if (overdue <= 0) return
    this.#lastTickAt += overdue * tickMs
    if (this.#participation !== 'active') return
    const limit = this.#maxOverdueTicks()
    for (let count = Math.min(overdue, limit); count > 0; count--) this.#raw.tick()
    // A lease depends on every tick (thesis §6.4.1).
    if (overdue > limit) this.#raw.releaseLease()
  }

  #maxOverdueTicks(): number {
    const { id, isHosted, raft } = this.options
    // On an overloaded host, timeouts stretch with the turns of the event loop. An election takes about ten of them, and
    // thousands of elections that time out and start again would never end the overload.
    if (isHosted) return this.#leader === null && this.#ticking === 'every-tick' ? 2 : raft.heartbeatTick + 2
    // A follower first reads the heartbeats that arrived meanwhile.
    return this.#leader === id ? 2 * raft.electionTick : Math.ceil(raft.electionTick / 2)
  }

  #runPeriodicWork(): void {
    const { id, clock, electionTimeoutMs, diskStallTimeoutMs } = this.options
    const now = clock.now()
    if (!this.#isExpiring) this.#expireRequests()
    this.rpc.expire(now)
    this.#snapshotReceiver.expire(now)
    if (this.options.quiesceAfterMs !== Infinity && !this.isQuiesced) this.#tryToQuiesce()
    if (this.isQuiesced) return
    if (now >= this.#campaignAt) this.#campaignFirst()
    if (this.#participation === 'active' && !this.#isRemoved) this.#monitor.check(this.activeLeader)
    if (this.#leader === id) {
      if (this.#checksums.takeDue()) this.#proposeInBackground({ type: 'requestChecksums' })
      if ((this.#writes.age ?? 0) >= diskStallTimeoutMs && !this.#isYieldingLeadership)
        void this.#spawn(this.#yieldLeadership())
    } else if (this.#isRemoved) {
      // No further entries will arrive.
      if (!this.#applier.hasBacklog) this.#proposals.cancelAll(removal)
    } else if (now >= this.#pollPeersAt && (this.#leader === null || !this.peers.isActive(this.#leader))) {
      this.#pollPeersAt = now + 2 * electionTimeoutMs
      // A replica's leader may be silent because it has quiesced. It learns of a removal from the catalog.
      if (this.options.group !== null) return this.#resumePeers()
      // The leader may be silent because this node was removed, which only a peer can reveal.
      for (const peer of memberIds(this.membership.confState)) this.greet(peer)
    }
  }

  /** Saves a new group an election timeout. The other founders may not have started yet, so the pre-vote is repeated. */
  #campaignFirst(): void {
    const { clock, heartbeatIntervalMs } = this.options
    const isFirstTerm = this.#raw.status().term === 1
    this.#campaignAt = isFirstTerm ? clock.now() + heartbeatIntervalMs : Infinity
    if (isFirstTerm) this.#raw.campaign()
  }

  #expireRequests(): void {
    const { clock } = this.options
    this.#isExpiring = !this.#waiters.expire(clock.now(), this.#conflict ?? this.#explainDelay())
    if (this.#isExpiring) clock.defer(() => this.#expireRequests())
  }

  #explainDelay(): string | null {
    const { group, isHosted } = this.options
    const isNew = this.#participation === 'waiting'
    if (group !== null) return isNew ? `group ${group} is waiting for a majority of its hosts` : null
    if (isNew) return 'this node has not founded or joined a cluster'
    return isHosted && this.activeLeader === null
      ? 'the catalog has no leader; it needs a majority of the voting hosts'
      : null
  }

  /** Transfers leadership, because heartbeats would otherwise keep a leader with a stalled disk in office. */
  async #yieldLeadership(): Promise<void> {
    const { id, diskStallTimeoutMs, electionTimeoutMs } = this.options
    this.#isYieldingLeadership = true
    const target = await this.findTransferee(null)
    if (target !== null && this.#leader === id) {
      this.log(
        'warn',
        `a write has stalled for ${diskStallTimeoutMs} ms; transferring leadership to node ${this.peers.nameOf(target)}`,
      )
      this.#raw.transferLeadership(target)
      this.wake()
    }
    await this.sleep(electionTimeoutMs)
    this.#isYieldingLeadership = false
  }

  // Quiescence.

  #needsLeader(): boolean {
    return this.#proposals.size > 0 || this.#reads.needsLeader
  }

  #tryToQuiesce(): void {
    const quiescence = this.#quiescence
    const isIdle = quiescence.checkIdle()
    if (this.#needsLeader() || this.#writes.inFlight > 0) return
    if (this.#leader === this.options.id) {
      // A membership change or a transfer may be waiting for an inactive follower.
      const isBusy = this.#conditions.size + this.#outgoingSnapshots.size > 0
      if (isIdle && !isBusy && quiescence.updateLeader(this.#raw.status())) quiescence.quiesce()
    } else if (this.#participation === 'waiting') {
      // A new replica waits for the leader to add it.
      if (isIdle && this.#identity.contacts().length === 0) quiescence.quiesce()
    } else if (this.#monitor.hasNoQuorum && quiescence.isIsolated(this.membership.confState)) {
      // No election can succeed until a peer returns, which resumes this replica.
      quiescence.quiesce()
    }
  }

  #quiesceAsFollower({ from, term, commit }: MsgHeartbeat): void {
    // The response may extend the leader's lease, so earlier time must not count toward an election.
    this.#lastTickAt = this.options.clock.now()
    const status = this.#raw.status()
    const isCurrent = status.leader === from && status.term === term && status.lastIndex === commit
    if (isCurrent && !this.#needsLeader()) this.#quiescence.quiesce()
    else this.#recordActivity()
  }

  #peerInterrupted(peer: NodeId): void {
    this.peers.forget(peer)
    this.#quiescence.recordContact()
    if (!this.isQuiesced) return
    const isUnaffected =
      this.#leader === this.options.id
        ? this.#quiescence.hasActiveQuorum(this.membership.confState)
        : this.activeLeader !== null
    if (!isUnaffected) this.options.resources.scheduler.pace(this.#resume)
  }

  readonly #resume = (): void => this.#handle(() => this.#recordActivity())

  /** Postpones quiescence, or ends it. */
  #recordActivity(): void {
    const { isQuiesced } = this
    this.#quiescence.recordActivity()
    if (!isQuiesced) return
    const { clock, tickMs, raft, resources } = this.options
    resources.scheduler.remove(this.#resume)
    this.#startTicking()
    this.#raw.releaseLease()
    const missedTicks = Math.floor((clock.now() - this.#lastTickAt) / tickMs)
    this.#lastTickAt = clock.now()
    if (this.activeLeader !== null || this.#participation !== 'active') return
    // The leader's silence counts toward the election timeout, except for the time that it needs to resume if it is alive.
    const limit = raft.electionTick - 2 * raft.heartbeatTick
    for (let count = Math.min(missedTicks, limit); count > 0; count--) this.#raw.tick()
    this.#pollPeersAt = -Infinity
  }

  /** Resumes the peers other than an active leader. An unsolicited heartbeat response tells them nothing but the term. */
  #resumePeers(): void {
    if (this.#participation !== 'active') return
    const { id, term } = this.#raw.status()
    if (term === 0) return
    const peers = memberIds(this.membership.confState).filter(
      (peer) => peer !== id && peer !== this.activeLeader,
    )
    this.#transmit(peers.map((to) => ({ type: 'MsgHeartbeatResp', from: id, to, term, context: null })))
  }

  // Failure and shutdown.

  #isStarted(): boolean {
    return this.#lifecycle === 'running' || this.#lifecycle === 'draining'
  }

  #isStopped(): boolean {
    return this.#lifecycle === 'stopped'
  }

  /** Handles input, and schedules a pass. An exception is fatal. */
  #handle(action: () => void): void {
    if (!this.#isStarted()) return
    try {
      action()
    } catch (error) {
      this.fail(error)
    }
    this.wake()
  }

  /** Tracks background work, which `stop` waits for. A rejection is fatal. */
  #spawn(work: Promise<unknown>): Promise<unknown> {
    const task = work.catch((error: unknown) => this.fail(error)).finally(() => this.#tasks.delete(task))
    this.#tasks.add(task)
    return task
  }

  /** Stops the node because of an error. */
  fail(thrown: unknown): void {
    if (this.#isStopped()) return
    const error = isRaftError(thrown) ? thrown : new Error(describeCause(thrown), { cause: thrown })
    this.#failure = error
    const subject =
      this.options.group === null
        ? 'the node has stopped'
        : 'the replica has stopped, until `startGroup` is called'
    this.log('error', `${subject}: ${error.message}`, { err: error })
    this.#shutDown({ reason: 'stopped', message: `the node stopped: ${withoutFix(error)}`, cause: error })
    this.events.enqueue('fatal', { error })
    this.events.flush()
    const reject = (): void => this.#stopped.reject(error)
    this.#release(defaultWriteTimeoutMs).then(reject, reject)
  }

  /** Waits for background work and the transport, then calls `onStopped`. That still happens after a timeout. */
  async #release(timeoutMs: number): Promise<void> {
    const { id, clock, onStopped } = this.options
    const idle = Promise.allSettled([this.#lastWrite, ...this.#tasks])
    this.#released ??= idle.then(() => this.#disconnected.catch(() => {})).then(() => onStopped())
    this.#released.catch(() => {})
    const isIdle = await settlesWithin(clock, timeoutMs, idle)
    await this.#disconnected
    if (!isIdle) throw new ShutdownTimeoutError(this.peers.nameOf(id), timeoutMs)
    await this.#released
  }

  #shutDown(cancellation: Cancellation): void {
    if (this.#isStopped()) return
    const { clock, transport, resources } = this.options
    let last = this.#lastStatus
    try {
      if (this.#participation === 'active') last = this.#raw.status()
    } catch {
      // The core has no status after a storage failure.
    }
    this.#lastStatus = { ...last, role: 'follower', leader: null, votes: [], progress: [], transferee: null }
    this.#lifecycle = 'stopped'
    this.#leader = null
    resources.scheduler.remove(this.#tick)
    resources.scheduler.remove(this.#resume)
    this.#leaderTasks.close()
    this.#snapshotter.stop()
    this.#waiters.close(cancellation)
    this.rpc.close(cancellation)
    this.#conditions.close()
    void this.#spawn(this.#snapshotReceiver.stop())
    // The delay lets the responses to the cancelled requests of peers reach the transport.
    this.#disconnected = new Promise<void>((resolve) => clock.defer(resolve)).then(() => transport.stop())
    this.#disconnected.catch(() => {})
    if (last.role !== 'follower')
      this.events.enqueue('roleChanged', { from: last.role, to: 'follower', term: last.term })
    this.events.flush()
  }
}

const removal: Cancellation = { reason: 'removed', message: 'the node has been removed from the cluster' }
