/// <reference lib="esnext.disposable" preserve="true" />

/** The public API for many Raft groups in one process. */

import { argumentError } from '../core/errors.ts'
import type { NodeId } from '../core/types.ts'
import type { NodeEvent } from '../node/api/events.ts'
import type { Health } from '../node/api/health.ts'
import type { Member } from '../node/api/members.ts'
import type { CallOptions } from '../node/api/options.ts'
import {
  callOptionNames,
  type ClusterStatus,
  type Embedding,
  membersOf,
  notEmbedded,
  resolveStopOptions,
  type StopOptions,
} from '../node/embedding.ts'
import type { RaftNode } from '../node/raft-node.ts'
import {
  type CreateGroupOptions,
  defaultMoveTimeoutMs,
  type GroupInfo,
  type MoveOptions,
} from './group-admin.ts'
import type { DegradedGroup } from './host-health.ts'
import { HostLifecycle } from './host-lifecycle.ts'
import { type HostMetrics, metricsOf } from './host-metrics.ts'
import { evacuate, leaveCluster } from './leave.ts'
import type { AnyHostOptions, RaftHostOptions } from './options.ts'
import { type HostParts, startParts } from './parts.ts'

/** A replica on this host. */
export interface ReplicaInfo<Node> {
  readonly group: string
  /** The replica's node id. No other replica of any group ever has it. */
  readonly id: NodeId
  /** A replica that is `stopped` or `failed` keeps its data, and starts again with `startGroup` or with the host. */
  readonly state: 'starting' | 'running' | 'stopped' | 'failed'
  /** `null` unless the replica is running. */
  readonly node: Node | null
  /** `null` unless the replica has failed. */
  readonly error: Error | null
}

const defaultBalanceTimeoutMs = 60_000

/**
 * Runs the replicas of any number of Raft groups on one storage, one transport and one timer. Each replica is a
 * {@link RaftNode}. In Node.js, `openHost` from `quorate/node` starts a host on disk and TCP.
 *
 * The hosts replicate a catalog of the groups, so a group is created, moved or deleted with one call on any host. Those
 * calls need a quorum of the hosts, and fail like {@link RaftNode.propose}. Requests to a group need only that group's quorum.
 *
 * @example
 * ```ts
 * import { RaftHost, type SharedStorage } from 'quorate/host'
 *
 * declare const storage: SharedStorage
 * declare function createRoom(name: string): typeof stateMachine
 *
 * const host = await RaftHost.start({ name: 'app-0', storage, transport, stateMachine: createRoom })
 * await host.createGroup('lobby', { ifNotExists: true })
 * const lobby = await host.group('lobby')
 * await lobby.propose({ say: 'hello' })
 * await host.stop()
 * ```
 * @experimental
 */
export class RaftHost<Command, Result, Query = void, QueryResult = never> implements AsyncDisposable {
  readonly #parts: HostParts
  readonly #lifecycle: HostLifecycle
  #endEvacuation: (() => void) | null = null

  private constructor(parts: HostParts, lifecycle: HostLifecycle) {
    this.#parts = parts
    this.#lifecycle = lifecycle
  }

  /**
   * Starts a host and its stored replicas. A new host bootstraps or joins its cluster as {@link RaftNode.start} does, and
   * fails in the same ways. A replica that takes longer than an election timeout to load continues in the background. One
   * that cannot start is logged, and listed as `failed`
   * by {@link RaftHost.replicas}.
   */
  static start<Command, Result, Query = void, QueryResult = never>(
    options: RaftHostOptions<Command, Result, Query, QueryResult>,
  ): Promise<RaftHost<Command, Result, Query, QueryResult>> {
    return RaftHost.embed(options, notEmbedded)
  }

  /** @internal */
  static async embed<Command, Result, Query, QueryResult>(
    options: RaftHostOptions<Command, Result, Query, QueryResult>,
    embedding: Embedding,
  ): Promise<RaftHost<Command, Result, Query, QueryResult>> {
    const input = options as AnyHostOptions
    const parts = await startParts(input, embedding)
    const lifecycle = new HostLifecycle(parts, input.onStopped)
    await lifecycle.start()
    return new RaftHost(parts, lifecycle)
  }

  /** The name of this host. */
  get name(): string {
    return this.#parts.config.name as string
  }

  /** Resolves after {@link RaftHost.stop}. Rejects if the storage fails, for example on a full disk, which stops the host. */
  get stopped(): Promise<void> {
    return this.#lifecycle.stopped
  }

  /**
   * Creates a group. Resolves once the catalog has recorded it; requests wait for its first leader.
   * @param name - 1 to 128 letters, digits, `_`, `.` or `-`, not starting with `.` or `-`
   * @throws GroupError (`exists`, `deleted`, `unknown-host`)
   * @throws UsageError if the name is invalid
   * @throws BackupError if `backup` is truncated or corrupt
   * @throws VersionError if `backup` has a later version of the application than the one in effect
   */
  createGroup(name: string, options: CreateGroupOptions = {}): Promise<GroupInfo> {
    return this.#parts.admin.create(name, options)
  }

  /**
   * Deletes a group and its data. Resolves once the catalog has recorded that and this host has stopped its replica. Each
   * other host does the same when it learns of it; until then, a majority of them can still serve requests. Deleting a
   * deleted group succeeds.
   * @throws GroupError (`unknown`)
   */
  deleteGroup(name: string, options: CallOptions = {}): Promise<void> {
    return this.#parts.admin.delete(name, options)
  }

  /** Returns all groups of the cluster in order of creation, from this host's copy of the catalog, which may lag. */
  groups(): readonly GroupInfo[] {
    return Array.from(this.#parts.catalog.groups.values(), (group) => this.#parts.admin.describe(group))
  }

  /**
   * Returns this host's replica of a group. It resolves at once if the replica is running, so call it for each request
   * rather than keeping the node, which stops when the replica moves. On a host that has been removed, replaced or shut
   * out, it returns a node for each stored group that refuses everything except `backup({ consistency: 'local' })`.
   * @throws GroupError (`unknown`, `deleted`, `not-hosted`, `stopped`)
   * @throws RefusedError if the host has stopped, or does not know the group and cannot reach a quorum of the catalog
   */
  group(name: string, options: CallOptions = {}): Promise<RaftNode<Command, Result, Query, QueryResult>> {
    return this.#parts.lookup.find(name, options) as Promise<RaftNode<Command, Result, Query, QueryResult>>
  }

  /** Returns the replicas on this host. */
  replicas(): readonly ReplicaInfo<RaftNode<Command, Result, Query, QueryResult>>[] {
    return Array.from(this.#parts.replicas.all.values(), ({ group, id, state, running, error }) => {
      const node = (running?.node ?? null) as RaftNode<Command, Result, Query, QueryResult> | null
      return { group, id, state, node, error }
    })
  }

  /**
   * Stops this host's replica of a group, like {@link RaftNode.stop}. Its data is kept, and the other replicas continue.
   * @throws GroupError (`unknown`, `deleted`, `not-hosted`)
   */
  async stopGroup(name: string, options: StopOptions = {}): Promise<void> {
    const resolved = resolveStopOptions(options, 1000)
    await this.#parts.lookup.assertHosted(name)
    const stopped = this.#parts.replicas.stop(name, (node) => node.stop(resolved))
    await this.#lifecycle.untilStopped(`stop group ${name}`, stopped)
  }

  /**
   * Starts this host's replica of a group with a new state machine, if it was stopped or has failed.
   * @throws GroupError (`unknown`, `deleted`, `not-hosted`)
   * @throws the error that prevents the replica from starting
   */
  async startGroup(name: string): Promise<void> {
    await this.#parts.lookup.assertHosted(name)
    await this.#lifecycle.untilStopped(`start group ${name}`, this.#parts.replicas.restart(name))
    const error = this.#parts.replicas.all.get(name)?.error ?? null
    if (error !== null) throw error
  }

  /**
   * Moves a replica to another host. The new replica catches up and becomes a voter before the old one is removed and
   * deleted, so the group stays available. Repeating a move that is complete or in progress succeeds. See
   * {@link RaftHost.setReplicas} for timeouts.
   * @throws GroupError (`unknown`, `deleted`, `unknown-host`, `not-hosted`, `host-in-use`, `moving`, `move-failed`)
   */
  moveReplica(name: string, options: MoveOptions): Promise<GroupInfo> {
    return this.#parts.admin.moveReplica(name, options)
  }

  /**
   * Adds and removes replicas until exactly `hosts` have one. It needs a quorum of the group, and replaces the target of a
   * move in progress, so passing the earlier hosts cancels that move. Their number becomes the group's `replicaCount`.
   *
   * With a number instead, the hosts are chosen as for a new group. If there are too few, the call resolves with a smaller
   * group, which grows when more hosts join.
   *
   * The timeout is 10 minutes by default. Once the catalog has recorded the target, the move continues after a timeout, an
   * abort or a crash of any host. It is undone if a new replica fails, or after `stalledMoveTimeoutMs` without progress.
   * @throws GroupError (`unknown`, `deleted`, `unknown-host`, `moving`, `move-failed`)
   * @throws OutcomeUnknownError if the move is not complete in time, or another request has changed the target
   */
  setReplicas(
    name: string,
    hosts: readonly string[] | number,
    options: CallOptions = {},
  ): Promise<GroupInfo> {
    return this.#parts.admin.setReplicas(name, hosts, options)
  }

  /**
   * Transfers leaderships until the reachable hosts lead about equally many groups, as far as their replicas allow. A
   * draining host gets none. The timeout is one minute by default.
   * @returns the number of groups that each reachable host leads
   */
  async balanceLeaders(options: CallOptions = {}): Promise<Readonly<Record<string, number>>> {
    const context = this.#parts.member.beginRequest(options, callOptionNames, defaultBalanceTimeoutMs)
    const reports = await this.#parts.balancer.balance(null, context)
    return Object.fromEntries(reports.map(({ host, groups }) => [host, groups.length]))
  }

  /**
   * Transfers this host's leaderships to the other hosts, and refuses transfers to it until a restart or `undrain`. Its replicas
   * keep serving requests and voting, and may still win an election. {@link RaftHost.stop} calls it. The timeout is one
   * minute by default.
   * @returns the groups that it still leads, because no other replica could take over
   */
  async drain(options: CallOptions = {}): Promise<readonly string[]> {
    const context = this.#parts.member.beginRequest(options, callOptionNames, defaultBalanceTimeoutMs)
    return this.#parts.balancer.drain(context)
  }

  /**
   * Moves this host's replicas and its vote to hosts that stay, like {@link RaftHost.leave}, with the same timeout and errors.
   * The host keeps running, so a supervisor does not restart it, and is given no replicas until a restart or `undrain`. Once the
   * call resolves, the host may be stopped for good. The others then evict it.
   */
  async evacuate(options: CallOptions = {}): Promise<void> {
    const context = this.#parts.member.beginRequest(options, callOptionNames, defaultMoveTimeoutMs)
    const withdraw = await evacuate(this.#parts, context)
    this.#endEvacuation?.()
    this.#endEvacuation = withdraw
  }

  /** Whether {@link RaftHost.evacuate} has resolved, and has not been undone. */
  get isEvacuated(): boolean {
    return this.#endEvacuation !== null
  }

  /**
   * Undoes {@link RaftHost.drain} and a completed {@link RaftHost.evacuate}, unless the host is stopping.
   * {@link RaftHost.balanceLeaders} then gives it leaderships.
   */
  undrain(): void {
    if (this.#lifecycle.isStopping) return
    this.#parts.replicas.isDraining = false
    this.#endEvacuation?.()
    this.#endEvacuation = null
  }

  /**
   * Removes a host from the cluster, like `changeMembership({ remove })` of a node. Move its replicas away first. Of this
   * call and a concurrent one that places a replica on the host, at most one succeeds.
   * @throws GroupError (`unknown-host`) if no host has the name
   * @throws RefusedError (`host-in-use`) if the host has replicas
   */
  removeHost(name: string, options: CallOptions = {}): Promise<void> {
    return this.#parts.admin.removeHost(name, options)
  }

  /**
   * Sets the number of hosts that vote in the catalog, or promotes a host, like {@link RaftNode.changeMembership}. The replicas
   * of the groups are not affected.
   * @throws GroupError (`unknown-host`) if no host has the name
   * @throws RefusedError (`too-many-voters`) if the autopilot is on, and a promotion would exceed `voterCount`
   */
  changeVoters(
    change: { readonly voterCount: number } | { readonly promote: string },
    options: CallOptions = {},
  ): Promise<void> {
    return this.#parts.admin.changeVoters(change, options)
  }

  /**
   * Revokes the name of a host permanently, like {@link RaftNode.revoke}. The host may still have replicas, which the
   * autopilot then replaces at once.
   * @throws RefusedError (`quorum-at-risk`) if the catalog or a group would have no active quorum without that host
   */
  async revoke(name: string, options: CallOptions = {}): Promise<void> {
    await this.#parts.member.admin.revoke(name, this.#parts.member.beginRequest(options))
  }

  /**
   * Activates the latest version of the application for all groups, like {@link RaftNode.activateVersion}. Once it resolves,
   * the groups on this host accept that version's commands.
   */
  async activateVersion(options: CallOptions = {}): Promise<number> {
    return this.#parts.member.activateVersion(this.#parts.member.beginRequest(options))
  }

  /**
   * Announces that this host is leaving, and keeps serving until its replicas have moved to hosts that stay. It then leaves
   * the cluster like {@link RaftNode.leave}, and stops. Any number of hosts may leave at once. Once it resolves, the machine
   * may be switched off.
   *
   * A group for which no other host is available continues with one replica fewer, and grows again when hosts join. If that
   * would end its quorum or lose its last copy, the call waits for a successor until its timeout, which is 10 minutes by
   * default. After a failure, the host keeps running as a member, and the error says what a stop would lose.
   * @throws GroupError (`no-quorum`, `no-spare-host`) if a replica cannot be moved. Others may have moved
   * @throws OutcomeUnknownError if the moves are not complete in time. Those that have started continue
   * @example
   * ```ts
   * declare const host: import('quorate/host').RaftHost<number, number>
   * await host.leave()
   * ```
   */
  async leave(options: CallOptions = {}): Promise<void> {
    const context = this.#parts.member.beginRequest(options, callOptionNames, defaultMoveTimeoutMs)
    await leaveCluster(this.#parts, context)
    await this.stop({ transfer: false })
  }

  /** Returns the hosts of the cluster. Their `role` is that in the catalog's group. */
  hosts(): readonly Member[] {
    return membersOf(this.#parts.member.view.applied.membership)
  }

  /**
   * Returns whether the host can serve requests, and if not, why. It stays `starting` until the host has created the replicas that the
   * catalog assigns to it, and each stored replica has caught up or lacks a quorum. A new host also waits until
   * it has the replicas that are planned for it, and the groups have replaced those that they lost. It waits
   * for replicas for at most 600 election timeouts, apart from copying them. After that, it covers the
   * catalog and the shared disk, and is `apply-stalled` if most replicas are, or if the state machines of several
   * replicas have failed and those are the majority. Other problems of groups do not affect it; see
   * {@link RaftHost.degradedGroups}.
   */
  health(): Health {
    return this.#lifecycle.isStopping ? 'stopped' : this.#parts.member.view.health
  }

  /**
   * Describes all hosts, like {@link RaftNode.clusterStatus}. `failureTolerance` and `voterCount` are those of the catalog.
   * `toleratesZoneLoss` is true only if it holds for the catalog and for every group.
   */
  clusterStatus(): ClusterStatus {
    const { member, health } = this.#parts
    const status = member.clusterStatus()
    return { ...status, toleratesZoneLoss: status.toleratesZoneLoss && health.toleratesZoneLoss() }
  }

  /**
   * Returns the groups of the cluster that are under-replicated, and those whose replica on this host is stale, with the
   * reasons. It does not resume quiesced groups. A replica that has stopped or failed on a live host is known only to that
   * host and to the host of the group's leader.
   */
  degradedGroups(): readonly DegradedGroup[] {
    return this.#parts.health.degradedGroups()
  }

  /** Adds a listener for changes of {@link RaftHost.health}. For the events of a replica, see `onReplicaStarted`. */
  on(
    type: 'healthChanged',
    listener: (event: Extract<NodeEvent, { readonly type: 'healthChanged' }>) => void,
  ): this {
    return this.#listen('on', type, listener)
  }

  /** Removes a listener. */
  off(
    type: 'healthChanged',
    listener: (event: Extract<NodeEvent, { readonly type: 'healthChanged' }>) => void,
  ): this {
    return this.#listen('off', type, listener)
  }

  /** Returns totals over all replicas. It does not resume quiesced groups. */
  metrics(): HostMetrics {
    return metricsOf(this.#parts)
  }

  /**
   * Drains the host unless `transfer` is false, then stops all replicas and the transport. A host from `openHost` also
   * closes its storage; otherwise the caller does.
   * @throws ShutdownTimeoutError if a write exceeds `writeTimeoutMs`. The host is stopped regardless.
   */
  async stop(options: StopOptions = {}): Promise<void> {
    await this.#lifecycle.stop(resolveStopOptions(options, 5000))
  }

  /** Calls {@link RaftHost.stop}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  #listen(
    method: 'on' | 'off',
    type: string,
    listener: (event: Extract<NodeEvent, { readonly type: 'healthChanged' }>) => void,
  ): this {
    if (type !== 'healthChanged')
      throw argumentError(`A host has no event ${JSON.stringify(type)}`, 'Pass "healthChanged"', type)
    this.#parts.member.events.listen(method, type, listener)
    return this
  }
}
