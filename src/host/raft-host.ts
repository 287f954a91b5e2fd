/// <reference lib="esnext.disposable" preserve="true" />

/** The public API for many Raft groups in one process. */

import { argumentError, OptionsError } from '../core/errors.ts'
import type { NodeId } from '../core/types.ts'
import { OutcomeUnknownError, RefusedError, ShutdownTimeoutError, withoutFix } from '../node/api/errors.ts'
import type { Listener } from '../node/api/events.ts'
import type { Health } from '../node/api/health.ts'
import type { Member } from '../node/api/members.ts'
import type { Latency } from '../node/api/metrics.ts'
import type { CallOptions } from '../node/api/options.ts'
import {
  beginRequest,
  callOptionNames,
  requestContext,
  resolveStopOptions,
  type StopOptions,
} from '../node/operations/call-options.ts'
import { type Embedding, notEmbedded, type StartedNode, startMember } from '../node/operations/start.ts'
import { type ClusterStatus, clusterStatusOf } from '../node/operations/cluster-status.ts'
import type { RaftNode } from '../node/raft-node.ts'
import {
  type Cancellation,
  refusalError,
  type RequestContext,
  unknownOutcomeError,
} from '../node/runtime/waiters.ts'
import { emptyMembership, findMember, membersOf } from '../node/state/membership.ts'
import { detached } from '../node/util/async-context.ts'
import { deferred, promiseTry, settlesWithin } from '../node/util/async.ts'
import type { SharedStorage } from '../storage/storage.ts'
import { Balancer } from './balancer.ts'
import {
  activeHosts,
  Catalog,
  type CatalogCommand,
  type Group,
  type HostRef,
  type Refusal,
  refusalToError,
} from './catalog.ts'
import type { HostConfig } from './config.ts'
import { GroupError } from './errors.ts'
import { type DegradedGroup, HostHealth } from './host-health.ts'
import { HostTicker } from './host-ticker.ts'
import type { HostPeerMetrics } from './link.ts'
import { Mover } from './mover.ts'
import { Multiplexer } from './multiplexer.ts'
import { type AnyHostOptions, checkGroupName, type RaftHostOptions, resolveHostOptions } from './options.ts'
import { Reclaimer } from './reclaimer.ts'
import { findReplica, Replicas } from './replicas.ts'
import { Rereplicator } from './rereplicator.ts'

/** A group, as recorded in the catalog. */
export interface GroupInfo {
  readonly name: string
  /** The hosts whose replicas serve requests, in order of name. */
  readonly hosts: readonly string[]
  /** The hosts that will have the replicas once a move is complete. Equal to `hosts` otherwise. */
  readonly target: readonly string[]
  /** Whether replicas are being added or removed. */
  readonly isMoving: boolean
}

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

/** Options of {@link RaftHost.createGroup}. */
export interface CreateGroupOptions extends CallOptions {
  /**
   * The names of the hosts that get a replica. A majority of them must be running before the group can elect a leader.
   * @defaultValue this host and the two that follow it in order of name, preferring hosts that are not known to be down
   */
  readonly hosts?: readonly string[] | undefined
  /**
   * Whether to succeed, without any change, if the group exists.
   * @defaultValue false
   */
  readonly ifNotExists?: boolean | undefined
  /**
   * Whether to accept the name of a deleted group. The new group is empty, and shares nothing with the old one.
   * @defaultValue false
   */
  readonly reuseName?: boolean | undefined
  /**
   * The output of {@link RaftNode.backup}, as the initial state. This host restores it, so it must be among `hosts`; the
   * others then copy the state, as in a move, until `isMoving` is false. If the restore fails, the group is not created. After a crash or an
   * OutcomeUnknownError, repeat the call on the same host. The timeout does not apply to reading the backup.
   */
  readonly backup?: AsyncIterable<Uint8Array> | Iterable<Uint8Array> | Uint8Array | undefined
}

/** Options of {@link RaftHost.moveReplica}. */
export interface MoveOptions extends CallOptions {
  /** The host that gives up its replica. It may be down. */
  readonly from: string
  /** The host that gets a replica. */
  readonly to: string
}

/** The result of {@link RaftHost.metrics}. Its size does not depend on the number of groups. */
export interface HostMetrics {
  /** The groups in the cluster. */
  readonly groups: number
  /** The groups in the cluster whose replicas are being added or removed. */
  readonly moving: number
  /** The groups in the cluster that have fewer working replicas than they should. See {@link RaftHost.degradedGroups}. */
  readonly underReplicated: number
  /** The replicas on this host that may be out of date. See {@link RaftHost.degradedGroups}. */
  readonly stale: number
  /** The replicas on this host, in any state. */
  readonly replicas: number
  /** The replicas that lead their group. */
  readonly leaders: number
  /** The replicas that have stopped their timers and heartbeats. */
  readonly quiesced: number
  /** The running replicas that are not in contact with a leader. */
  readonly leaderless: number
  /** The replicas that have stopped because of an error. Any value above 0 needs attention. */
  readonly failed: number
  /** The size of the proposals that are not applied yet, which `maxHostPendingBytes` limits. */
  readonly pendingBytes: number
  /** The snapshots in progress, each of which `maxConcurrentSnapshots` limits. */
  readonly snapshots: { readonly taking: number; readonly sending: number; readonly receiving: number }
  /** Counter: the messages that were dropped because their replica is deleted, stopped or not yet created on this host. */
  readonly undeliverableMessages: number
  /** {@link Metrics.fsync} over all replicas. */
  readonly fsync: Latency
  /** {@link Metrics.commit} over all replicas. */
  readonly commit: Latency
  /** {@link Metrics.apply} over all replicas. */
  readonly apply: Latency
  /** The hosts that this one has exchanged messages with, in order of name. */
  readonly peers: readonly HostPeerMetrics[]
}

export const catalogLog = '.catalog'
const defaultReplicas = 3
const recreateAdvice = 'delete the group, and create it from a backup with `reuseName`'
/** A move copies the state of a group, which may be large. */
const defaultMoveTimeoutMs = 600_000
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
 * import { RaftHost, type SharedStorage } from 'quorate'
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
 */
export class RaftHost<Command, Result, Query = void, QueryResult = never> implements AsyncDisposable {
  readonly #options: HostConfig
  readonly #onStopped: AnyHostOptions['onStopped']
  readonly #catalog: Catalog
  /** The catalog's node. */
  readonly #member: StartedNode
  readonly #multiplexer: Multiplexer
  readonly #replicas: Replicas
  readonly #mover: Mover
  readonly #balancer: Balancer
  readonly #reclaimer: Reclaimer
  readonly #rereplicator: Rereplicator
  readonly #health: HostHealth
  readonly #stopped = deferred()
  #stopping: Promise<void> | null = null
  #hasStarted = false
  /** The time from which stored replicas are served even if the catalog has no quorum. */
  #serveStoredAt = Infinity

  private constructor(
    input: AnyHostOptions,
    options: HostConfig,
    catalog: Catalog,
    member: StartedNode,
    multiplexer: Multiplexer,
  ) {
    this.#options = options
    this.#onStopped = input.onStopped
    this.#catalog = catalog
    this.#member = member
    this.#multiplexer = multiplexer
    this.#replicas = new Replicas(input, options, catalog, multiplexer, member)
    const propose = (command: CatalogCommand, context: RequestContext): Promise<void> =>
      this.#propose(command, context)
    this.#mover = new Mover({ member, catalog, propose }, this.#replicas, multiplexer)
    member.versions.onActivated = () => this.#replicas.followVersion()
    this.#balancer = new Balancer(member, this.#replicas, multiplexer)
    this.#reclaimer = new Reclaimer({ member, catalog, propose }, this.#replicas, this.#balancer)
    this.#rereplicator = new Rereplicator({ member, catalog, propose }, this.#replicas, this.#balancer)
    this.#health = new HostHealth(member, catalog, this.#replicas)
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
    const resolved = resolveHostOptions(input)
    const multiplexer = new Multiplexer(resolved.replica)
    const { maxMessageBytes } = multiplexer
    if (resolved.replica.maxCommandBytes + 2048 > maxMessageBytes)
      throw new OptionsError(
        'maxCommandBytes',
        `less than ${maxMessageBytes - 2048}, to fit in a batch`,
        resolved.replica.maxCommandBytes,
      )
    let applier = { membership: emptyMembership }
    let host: RaftHost<Command, Result, Query, QueryResult> | null = null
    const catalog = new Catalog(() => applier.membership)
    const config = {
      ...resolved.catalog,
      maxMessageBytes,
      stateMachine: catalog,
      storage: embedding.rejoin?.storage ?? input.storage.log(catalogLogName(input.storage)),
      transport: multiplexer.catalogTransport(),
      environmentHealth: (): Health => (host === null ? 'starting' : host.#health.value),
      canEvict: ({ name }: Member) => !catalog.load.has(name),
      assertCanRemove(name: string, isRevoked: boolean): void {
        const isUp = ({ id }: HostRef): boolean =>
          host !== null && (id === host.#member.config.id || host.#member.peers.isActive(id))
        if (isRevoked) return catalog.assertQuorumsWithout(name, isUp)
        if (catalog.load.has(name)) throw new RefusedError('invalid-conf-change', `Host ${name} has replicas`)
      },
    }
    const member = await startMember(config, input, embedding, (assigned, parts) => {
      applier = parts.applier
      // The followers act on each entry, so they should learn soon that it is committed.
      parts.events.listen('on', 'applied', () => parts.loop.setRate('every-tick'))
      return new HostTicker(assigned, parts)
    })
    host = new RaftHost<Command, Result, Query, QueryResult>(
      input,
      {
        ...resolved.replica,
        maxMessageBytes,
        agreedVersion: () => member.applier.version,
        agreedTime: member.agreedTime,
      },
      catalog,
      member,
      multiplexer,
    )
    await host.#start()
    return host
  }

  /** The name of this host. */
  get name(): string {
    return this.#options.name as string
  }

  /** Resolves after {@link RaftHost.stop}. Rejects if the storage fails, for example on a full disk, which stops the host. */
  get stopped(): Promise<void> {
    return this.#stopped.promise
  }

  /**
   * Creates a group. Resolves once the catalog has recorded it; requests wait for its first leader.
   * @param name - 1 to 128 letters, digits, `_`, `.` or `-`, not starting with `.` or `-`
   * @throws GroupError (`exists`, `deleted`, `unknown-host`)
   * @throws UsageError if the name is invalid
   * @throws BackupError if `backup` is truncated or corrupt
   * @throws VersionError if `backup` has a later version of the application than the one in effect
   */
  async createGroup(name: string, options: CreateGroupOptions = {}): Promise<GroupInfo> {
    checkGroupName(name)
    const context = beginRequest(this.#member, options, [
      ...callOptionNames,
      'hosts',
      'ifNotExists',
      'reuseName',
      'backup',
    ])
    const { ifNotExists = false, reuseName = false, backup } = options
    // A Node.js stream that fails before it is read would crash the process. Reading it reports the error.
    const stream = backup as { on?: (event: 'error', listener: () => void) => unknown } | undefined
    stream?.on?.('error', () => {})
    for (const [option, value] of Object.entries({ ifNotExists, reuseName }))
      if (typeof value !== 'boolean') throw new OptionsError(option, 'true or false', value)
    if (ifNotExists && backup !== undefined)
      throw new OptionsError('ifNotExists', 'omitted with `backup`', ifNotExists)
    if (options.hosts !== undefined) checkHostNames(options.hosts)
    await this.#member.reads.barrier('linearizable', context)
    this.#markCatalogCurrent()
    const existing = this.#catalog.groups.get(name)
    if (existing !== undefined && ifNotExists) return this.#describe(existing)
    if (existing !== undefined && backup !== undefined && this.#replicas.awaitsRestore(existing))
      return this.#restore(existing, backup)
    const names = options.hosts ?? this.#defaultHosts()
    const isRestored = backup !== undefined
    if (isRestored && !names.includes(this.name))
      throw new OptionsError('hosts', `a list that includes ${this.name}, which restores the backup`, names)
    const hosts = (isRestored ? [...new Set([this.name, ...names])] : names).map((host) =>
      this.#findHost(host),
    )
    try {
      await this.#propose({ type: 'create', group: name, hosts, reuseName, isRestored }, context)
    } catch (error) {
      const reason = error instanceof GroupError ? error.reason : null
      // The caller has not chosen the host that was removed in the meantime.
      if (reason === 'unknown-host' && options.hosts === undefined) return this.createGroup(name, options)
      if (!ifNotExists || reason !== 'exists') throw error
      return this.#describe(this.#findGroup(name))
    }
    const group = this.#findGroup(name)
    return isRestored ? this.#restore(group, backup) : this.#describe(group)
  }

  /**
   * Deletes a group and its data. Resolves once the catalog has recorded that and this host has stopped its replica. Each
   * other host does the same when it learns of it; until then, a majority of them can still serve requests. Deleting a
   * deleted group succeeds.
   * @throws GroupError (`unknown`)
   */
  async deleteGroup(name: string, options: CallOptions = {}): Promise<void> {
    checkGroupName(name)
    const context = beginRequest(this.#member, options)
    await this.#propose({ type: 'delete', group: name }, context).catch((error: unknown) => {
      if (!(error instanceof GroupError && error.reason === 'deleted')) throw error
    })
    await this.#member.tasks.race(this.#replicas.synchronize(name), context, (cancellation) =>
      unknownOutcomeError(`Group ${name} is deleted, and its replica was told to stop`, cancellation),
    )
  }

  /** Returns all groups of the cluster in order of creation, from this host's copy of the catalog, which may lag. */
  groups(): readonly GroupInfo[] {
    return Array.from(this.#catalog.groups.values(), (group) => this.#describe(group))
  }

  /**
   * Returns this host's replica of a group. It resolves at once if the replica is running, so call it for each request
   * rather than keeping the node, which stops when the replica moves. On a host that has been removed, replaced or shut
   * out, it returns a node for each stored group that refuses everything except `backup({ consistency: 'local' })`.
   * @throws GroupError (`unknown`, `deleted`, `not-hosted`, `stopped`)
   * @throws RefusedError if the host has stopped, or does not know the group and cannot reach a quorum of the catalog
   */
  async group(
    name: string,
    options: CallOptions = {},
  ): Promise<RaftNode<Command, Result, Query, QueryResult>> {
    const serving = this.#servingNode(name)
    if (serving !== null && this.#canServe() && !this.#isRetired()) return serving
    checkGroupName(name)
    const { tasks, reads, lifecycle } = this.#member
    if (this.#isRetired()) return this.#retiredNode(name, options)
    const context = beginRequest(this.#member, options)
    const notStarted = (cancellation: Cancellation): Error =>
      refusalError(`The replica of group ${name} has not started`, cancellation)
    const state = this.#replicas.all.get(name)?.state
    const isStored = state !== undefined && !this.#replicas.isCatalogCurrent
    // The group may have been created or moved here just now, through another host.
    const isExpected = this.#catalog.groups.get(name)?.target.includes(this.name) ?? true
    if ((isStored || isExpected) && state !== 'stopped' && state !== 'failed') {
      if (isStored) await tasks.until(() => this.#canServe() || this.#isRetired(), context, notStarted)
      else await reads.barrier('linearizable', context).then(() => this.#markCatalogCurrent())
      await tasks.race(this.#replicas.synchronize(name), context, notStarted)
    }
    if (this.#isRetired()) return this.#retiredNode(name, options)
    const node = this.#servingNode(name)
    if (node !== null) return node
    lifecycle.assertServing()
    throw this.#unavailable(name)
  }

  /** Returns the replicas on this host. */
  replicas(): readonly ReplicaInfo<RaftNode<Command, Result, Query, QueryResult>>[] {
    return Array.from(this.#replicas.all.values(), ({ group, id, state, running, error }) => {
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
    await this.#findLocalReplica(name)
    await this.#replicas.stop(name, (node) => node.stop(resolved))
  }

  /**
   * Starts this host's replica of a group with a new state machine, if it was stopped or has failed.
   * @throws GroupError (`unknown`, `deleted`, `not-hosted`)
   * @throws the error that prevents the replica from starting
   */
  async startGroup(name: string): Promise<void> {
    await this.#findLocalReplica(name)
    await this.#replicas.restart(name)
    const error = this.#replicas.all.get(name)?.error ?? null
    if (error !== null) throw error
  }

  /**
   * Moves a replica to another host. The new replica catches up and becomes a voter before the old one is removed and
   * deleted, so the group stays available. Repeating a move that is complete or in progress succeeds. See
   * {@link RaftHost.setReplicas} for timeouts.
   * @throws GroupError (`unknown`, `deleted`, `unknown-host`, `not-hosted`, `host-in-use`, `moving`)
   */
  async moveReplica(name: string, options: MoveOptions): Promise<GroupInfo> {
    checkGroupName(name)
    const context = beginRequest(
      this.#member,
      options,
      [...callOptionNames, 'from', 'to'],
      defaultMoveTimeoutMs,
    )
    const { from, to } = options
    if (typeof from !== 'string') throw new OptionsError('from', 'the name of a host', from)
    if (typeof to !== 'string' || to === from)
      throw new OptionsError('to', 'the name of a host other than `from`', to)
    await this.#readCatalog(options)
    // Otherwise a misspelled `from` could pass for a move that is complete.
    if (!this.#findGroup(name).target.includes(from)) this.#findHost(from)
    return this.#move({ type: 'move', group: name, from, to: this.#findHost(to) }, context)
  }

  /**
   * Adds and removes replicas until exactly `hosts` have one. It needs a quorum of the group, and replaces the target of a
   * move in progress, so passing the earlier hosts cancels that move.
   *
   * The timeout is 10 minutes by default. Once the catalog has recorded the target, the move continues after a timeout, an
   * abort or a crash of any host.
   * @throws GroupError (`unknown`, `deleted`, `unknown-host`, `moving`)
   * @throws OutcomeUnknownError if the move is not complete in time, or another request has changed the target
   */
  async setReplicas(name: string, hosts: readonly string[], options: CallOptions = {}): Promise<GroupInfo> {
    checkGroupName(name)
    checkHostNames(hosts)
    const context = beginRequest(this.#member, options, callOptionNames, defaultMoveTimeoutMs)
    await this.#readCatalog(options)
    return this.#move(
      { type: 'place', group: name, hosts: hosts.map((host) => this.#findHost(host)) },
      context,
    )
  }

  /**
   * Transfers leaderships until the reachable hosts lead about equally many groups, as far as their replicas allow. A
   * draining host gets none. The timeout is one minute by default.
   * @returns the number of groups that each reachable host leads
   */
  async balanceLeaders(options: CallOptions = {}): Promise<Readonly<Record<string, number>>> {
    const context = beginRequest(this.#member, options, callOptionNames, defaultBalanceTimeoutMs)
    const reports = await this.#balancer.balance(null, context)
    return Object.fromEntries(reports.map(({ host, groups }) => [host, groups.length]))
  }

  /**
   * Transfers this host's leaderships to the other hosts, and refuses transfers to it until it is restarted. Its replicas
   * keep serving requests and voting, and may still win an election. {@link RaftHost.stop} calls it. The timeout is one
   * minute by default.
   * @returns the groups that it still leads, because no other replica could take over
   */
  async drain(options: CallOptions = {}): Promise<readonly string[]> {
    const context = beginRequest(this.#member, options, callOptionNames, defaultBalanceTimeoutMs)
    this.#replicas.drain()
    const reports = await this.#balancer.balance(this.name, context)
    return reports.find(({ host }) => host === this.name)?.groups.map(([group]) => group) ?? []
  }

  /**
   * Removes a host from the cluster, like `changeMembership({ remove })` of a node. Move its replicas away first. Of this
   * call and a concurrent one that places a replica on the host, at most one succeeds.
   * @throws GroupError (`unknown-host`, `host-in-use`)
   */
  async removeHost(name: string, options: CallOptions = {}): Promise<void> {
    const context = beginRequest(this.#member, options)
    await this.#member.reads.barrier('linearizable', context)
    const { id } = this.#findHost(name)
    this.#assertUnused(name)
    try {
      await this.#member.admin.changeMembership({ remove: id }, null, context)
    } catch (error) {
      if (!(error instanceof RefusedError && error.reason === 'invalid-conf-change')) throw error
      // A replica may have been placed on the host in the meantime.
      await this.#member.reads.barrier('linearizable', context)
      this.#assertUnused(name)
      throw error
    }
  }

  /**
   * Revokes the name of a host permanently, like {@link RaftNode.revoke}. The host may still have replicas, which the
   * autopilot then replaces at once.
   * @throws RefusedError (`quorum-at-risk`) if the catalog or a group would have no active quorum without that host
   */
  async revoke(name: string, options: CallOptions = {}): Promise<void> {
    await this.#member.admin.revoke(name, beginRequest(this.#member, options))
  }

  /**
   * Activates the latest version of the application for all groups, like {@link RaftNode.activateVersion}. Once it resolves,
   * the groups on this host accept that version's commands.
   */
  async activateVersion(options: CallOptions = {}): Promise<number> {
    return this.#member.versions.activate(beginRequest(this.#member, options))
  }

  /**
   * Moves this host's replicas to the other hosts, leaves the cluster like {@link RaftNode.leave}, and stops. Each group
   * keeps its number of replicas. Once it resolves, the machine may be switched off. After a failure the host keeps running.
   * The timeout is 10 minutes by default.
   * @throws GroupError (`host-in-use`) if a group has no quorum or no other host to move to. Nothing has moved then
   * @throws OutcomeUnknownError if the moves are not complete in time. They continue
   * @example
   * ```ts
   * declare const host: import('quorate').RaftHost<number, number>
   * await host.leave()
   * ```
   */
  async leave(options: CallOptions = {}): Promise<void> {
    const context = beginRequest(this.#member, options, callOptionNames, defaultMoveTimeoutMs)
    await this.#readCatalog(options)
    this.#markCatalogCurrent()
    await this.#rereplicator.leave(context)
    await this.stop({ transfer: false })
  }

  /** Returns the hosts of the cluster. Their `role` is that in the catalog's group. */
  hosts(): readonly Member[] {
    return membersOf(this.#member.applier.membership)
  }

  /**
   * Returns whether the host can serve requests, and if not, why. It stays `starting` until the host has created the replicas that the
   * catalog assigns to it, and each stored replica has found its leader or lacks a quorum. A new host also waits until
   * the groups have replaced the replicas that they lost, for at most 600 election timeouts. After that, it covers the
   * catalog and the shared disk, and is `apply-stalled` if most replicas are. Other problems of groups do not affect it; see
   * {@link RaftHost.degradedGroups}.
   */
  health(): Health {
    return this.#stopping === null ? this.#member.health.value : 'stopped'
  }

  /** Describes all hosts, like {@link RaftNode.clusterStatus}. `failureTolerance` is that of the catalog. */
  clusterStatus(): ClusterStatus {
    return clusterStatusOf(this.#member)
  }

  /**
   * Returns the groups of the cluster that are under-replicated, and those whose replica on this host is stale, with the
   * reasons. It does not resume quiesced groups. A replica that has stopped or failed on a live host is known only to that
   * host and to the host of the group's leader.
   */
  degradedGroups(): readonly DegradedGroup[] {
    return this.#health.degradedGroups()
  }

  /** Adds a listener for changes of {@link RaftHost.health}. For the events of a replica, see `onReplicaStarted`. */
  on(type: 'healthChanged', listener: Listener<'healthChanged'>): this {
    return this.#listen('on', type, listener)
  }

  /** Removes a listener. */
  off(type: 'healthChanged', listener: Listener<'healthChanged'>): this {
    return this.#listen('off', type, listener)
  }

  /** Returns totals over all replicas. It does not resume quiesced groups. */
  metrics(): HostMetrics {
    const counts = { leaders: 0, quiesced: 0, leaderless: 0, failed: 0 }
    for (const { id, state, running } of this.#replicas.all.values()) {
      if (state === 'failed') counts.failed++
      if (running === null) continue
      const { activeLeader } = running.peers
      if (activeLeader === id) counts.leaders++
      if (activeLeader === null) counts.leaderless++
      if (running.ticker.isQuiesced) counts.quiesced++
    }
    const { snapshotSlots, pendingBytes, latencies } = this.#options
    const { taking, sending, receiving } = snapshotSlots
    const degraded = this.degradedGroups()
    return {
      groups: this.#catalog.groups.size,
      moving: this.#catalog.moving.size,
      underReplicated: degraded.filter(({ underReplicated }) => underReplicated !== null).length,
      stale: degraded.filter(({ stale }) => stale !== null).length,
      replicas: this.#replicas.all.size,
      ...counts,
      pendingBytes: pendingBytes.total,
      snapshots: { taking: taking.used, sending: sending.used, receiving: receiving.used },
      undeliverableMessages: this.#multiplexer.undeliverable,
      fsync: latencies.fsync.summary(),
      commit: latencies.commit.summary(),
      apply: latencies.apply.summary(),
      peers: this.#multiplexer.metrics(),
    }
  }

  /**
   * Drains the host unless `transfer` is false, then stops all replicas and the transport. A host from `openHost` also
   * closes its storage; otherwise the caller does.
   * @throws ShutdownTimeoutError if a write exceeds `writeTimeoutMs`. The host is stopped regardless.
   */
  async stop(options: StopOptions = {}): Promise<void> {
    const resolved = resolveStopOptions(options, 5000)
    await (this.#stopping ??= this.#stop(resolved))
  }

  /** Calls {@link RaftHost.stop}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  async #start(): Promise<void> {
    const { events, lifecycle } = this.#member
    const stopAfterFailure = (): void => void this.stop({ transfer: false, timeoutMs: 0 }).catch(() => {})
    events.listen('on', 'fatal', stopAfterFailure)
    // A removed host receives no further changes, and would keep serving groups that have been deleted or restored since.
    lifecycle.onRemoved(() => this.#replicas.retire())
    lifecycle.onShutOut(() => this.#replicas.retire())
    if (this.#isRetired()) this.#replicas.retire()
    if (lifecycle.failure === null) {
      lifecycle.onShutOut(() => this.#multiplexer.stop())
      if (lifecycle.shutOut === null)
        this.#multiplexer.start(this.#member, (request) => this.#balancer.serve(request))
      await this.#replicas.open()
    }
    if (lifecycle.failure !== null) {
      stopAfterFailure()
      return this.stopped
    }
    this.#hasStarted = true
    this.#serveStoredAt = this.#options.clock.now() + 4 * this.#options.electionTimeoutMs
    const { scheduler } = this.#options
    scheduler.add(this.#tick)
    events.listen('on', 'applied', () => {
      if (this.#stopping === null) scheduler.add(this.#tick)
    })
    void this.#catchUp()
  }

  async #stop({ transfer, timeoutMs, writeTimeoutMs }: ReturnType<typeof resolveStopOptions>): Promise<void> {
    const { lifecycle, tasks, core, config, admin, shutdown } = this.#member
    const errors: unknown[] = []
    const attempt = (operation: () => unknown): Promise<unknown> =>
      promiseTry(operation).catch((error: unknown) => errors.push(error))
    if (transfer && timeoutMs > 0 && lifecycle.isServing) {
      const context = tasks.context(timeoutMs)
      // If no other host can take over, the remaining ones hold ordinary elections.
      await this.drain({ timeoutMs }).catch(() => {})
      if (core.leader === config.id) await admin.transferAsLeader(null, context).catch(() => {})
    }
    this.#options.scheduler.remove(this.#tick)
    await attempt(async () => {
      const closed = this.#replicas.close((node) => node.stop({ transfer: false, timeoutMs, writeTimeoutMs }))
      // A replica that is starting or being deleted has no timeout of its own.
      if (await settlesWithin(config.clock, 2 * timeoutMs + writeTimeoutMs, closed)) return closed
      throw new ShutdownTimeoutError(this.name, writeTimeoutMs)
    })
    this.#multiplexer.stop()
    await attempt(() => shutdown.stop(timeoutMs, writeTimeoutMs))
    if (this.#hasStarted) await attempt(() => detached(() => this.#onStopped?.()))
    if (lifecycle.failure === null) this.#stopped.resolve()
    else this.#stopped.reject(lifecycle.failure)
    if (errors.length > 0) throw errors[0]
  }

  /** Waits until the catalog has everything that was committed before this host started. */
  async #catchUp(): Promise<void> {
    const { lifecycle, reads, tasks } = this.#member
    const { electionTimeoutMs } = this.#options
    while (lifecycle.isServing && !this.#replicas.isCatalogCurrent)
      await reads.barrier('linearizable', tasks.backgroundContext(5 * electionTimeoutMs)).then(
        () => this.#markCatalogCurrent(),
        () => {},
      )
  }

  #markCatalogCurrent(): void {
    this.#replicas.setCatalogCurrent(this.#member.config.id)
  }

  readonly #tick = (): void => {
    const replicas = this.#replicas
    const canAct = replicas.isCatalogCurrent && this.#member.lifecycle.isServing
    this.#options.scheduler.add(
      this.#tick,
      canAct && (replicas.hasChanges() || this.#catalog.moving.size > 0),
    )
    if (!canAct) return
    replicas.reconcile()
    this.#reclaimer.tick()
    this.#mover.tick()
    this.#rereplicator.tick()
  }

  /** Waits until the catalog is current. The long default timeout of a move does not apply to this. */
  #readCatalog({ timeoutMs = this.#options.timeoutMs, signal }: CallOptions): Promise<unknown> {
    return this.#member.reads.barrier('linearizable', this.#member.tasks.context(timeoutMs, signal))
  }

  async #propose(command: CatalogCommand, context: RequestContext): Promise<void> {
    const { config, proposals } = this.#member
    const bytes = config.codecs.command.encode(command)
    const operation = { type: 'command', requestId: null, idempotencyKey: null, command: bytes } as const
    const refusal = (await proposals.propose(operation, context)).result as Refusal | null
    if (refusal !== null) throw refusalToError(refusal)
  }

  async #restore({ name, id }: Group, backup: NonNullable<CreateGroupOptions['backup']>): Promise<GroupInfo> {
    try {
      await this.#replicas.restore(name, id, backup)
      return this.#describe(this.#findGroup(name))
    } catch (error) {
      const context = this.#member.tasks.context(this.#options.timeoutMs)
      await this.#propose({ type: 'abandon', group: name, id }, context).catch((err: unknown) =>
        this.#options.log('error', `cannot undo the failed restore; delete the group: ${withoutFix(err)}`, {
          group: name,
          err,
        }),
      )
      throw error
    }
  }

  /** Records a new target, and waits until the replicas match it. */
  async #move(
    command: Extract<CatalogCommand, { type: 'place' | 'move' }>,
    context: RequestContext,
  ): Promise<GroupInfo> {
    const { group: name } = command
    await this.#propose(command, context)
    await this.#member.tasks.until(
      () => !this.#catalog.moving.has(name),
      context,
      ({ message, cause }) =>
        new OutcomeUnknownError(
          `The move of group ${name} is not complete: ${message}`,
          cause,
          null,
          'It continues in the background; repeat the call to wait for it',
        ),
    )
    const info = this.#describe(this.#findGroup(name))
    const { hosts } = info
    const isReached =
      command.type === 'move'
        ? hosts.includes(command.to.name) && !hosts.includes(command.from)
        : hosts.length === command.hosts.length && command.hosts.every((host) => hosts.includes(host.name))
    if (isReached) return info
    throw new OutcomeUnknownError(
      `Another request has moved group ${name} to hosts ${hosts.join(', ')}`,
      undefined,
      null,
      'Check `groups()`',
    )
  }

  /** Returns whether the host is running, but has been removed or shut out. */
  #isRetired(): boolean {
    const { lifecycle } = this.#member
    return lifecycle.isRunning && !lifecycle.isServing
  }

  async #retiredNode(
    name: string,
    options: CallOptions,
  ): Promise<RaftNode<Command, Result, Query, QueryResult>> {
    const { config, lifecycle, tasks } = this.#member
    const context = requestContext(tasks, options, callOptionNames, config.timeoutMs)
    const node = await tasks.race(this.#replicas.startForBackup(name), context, (cancellation) =>
      refusalError(`The replica of group ${name} has not started`, cancellation),
    )
    if (node === null) lifecycle.assertServing()
    return node as RaftNode<Command, Result, Query, QueryResult>
  }

  /** A stored group may have been deleted while this host was down, so a restarted host first tries to reach the catalog. */
  #canServe(): boolean {
    return this.#replicas.isCatalogCurrent || this.#options.clock.now() >= this.#serveStoredAt
  }

  /** Returns the node of a running replica, unless the catalog says that it is still joining or already leaving. */
  #servingNode(name: string): RaftNode<Command, Result, Query, QueryResult> | null {
    const replica = this.#replicas.all.get(name)
    if (replica?.running?.lifecycle.isServing !== true) return null
    const isActive = findReplica(this.#catalog.groups.get(name), replica.id)?.state === 'active'
    // After a restart, the catalog may have yet to replay the creation or the move.
    const isServing = isActive || !this.#catalog.hasAssigned(replica.id) || !this.#replicas.isCatalogCurrent
    return isServing ? (replica.running.node as RaftNode<Command, Result, Query, QueryResult>) : null
  }

  /** Returns the error for a group that this host cannot serve. */
  #unavailable(name: string): GroupError {
    const group = this.#catalog.groups.get(name)
    const replica = this.#replicas.all.get(name)
    const hosts = group === undefined ? [] : activeHosts(group).filter((host) => host !== this.name)
    const fix = hosts.length > 0 ? `Send the request to ${hosts.join(' or ')}` : 'No other host has a replica'
    const isListed =
      replica !== undefined &&
      (findReplica(group, replica.id)?.state === 'active' || !this.#catalog.hasAssigned(replica.id))
    if (isListed) {
      const cause = replica.error ?? replica.running?.lifecycle.failure ?? undefined
      const state = cause === undefined ? 'is stopped' : `has failed: ${withoutFix(cause)}`
      return new GroupError(
        'stopped',
        `The replica of group ${name} on host ${this.name} ${state}`,
        `${fix}; \`startGroup\` starts this one`,
        { hosts, cause },
      )
    }
    if (group === undefined) return refusalToError(this.#catalog.missing(name))
    const advice = hosts.length > 0 ? fix : `No host has its data; ${recreateAdvice}`
    return new GroupError('not-hosted', `Host ${this.name} does not serve group ${name}`, advice, { hosts })
  }

  /** @throws GroupError unless this host has a replica of the group, in any state */
  async #findLocalReplica(name: string): Promise<void> {
    checkGroupName(name)
    this.#member.lifecycle.assertServing()
    if (!this.#replicas.all.has(name))
      await this.group(name).catch((error: unknown) => {
        if (!this.#replicas.all.has(name)) throw error
      })
  }

  #listen(method: 'on' | 'off', type: string, listener: Listener<'healthChanged'>): this {
    if (type !== 'healthChanged')
      throw argumentError(`A host has no event ${JSON.stringify(type)}`, 'Pass "healthChanged"', type)
    this.#member.events.listen(method, type, listener)
    return this
  }

  #assertUnused(name: string): void {
    for (const group of this.#catalog.load.has(name) ? this.#catalog.groups.values() : [])
      if (group.replicas.some(({ host }) => host.name === name))
        throw new GroupError(
          'host-in-use',
          `Cannot remove host ${name}, which has a replica of group ${group.name} (${this.#catalog.load.get(name)} in total)`,
          'Call `leave` on that host, or move its replicas with `moveReplica` first',
        )
  }

  #findGroup(name: string): Group {
    const group = this.#catalog.groups.get(name)
    if (group === undefined) throw refusalToError(this.#catalog.missing(name))
    return group
  }

  #findHost(name: string): HostRef {
    const member = findMember(this.#member.applier.membership, name)
    if (member !== undefined) return { name, id: member.id }
    const names = this.hosts().map((host) => host.name)
    throw new GroupError(
      'unknown-host',
      `No host is named ${JSON.stringify(name)}`,
      `Pass one of ${names.join(', ')}`,
    )
  }

  #defaultHosts(): readonly string[] {
    const names = this.hosts()
      .map(({ name }) => name)
      .sort()
    const index = names.indexOf(this.name)
    const isDown = (host: string): number => Number(!this.#multiplexer.isReachable(host))
    return [...names.slice(index), ...names.slice(0, index)]
      .sort((a, b) => isDown(a) - isDown(b))
      .slice(0, defaultReplicas)
  }

  #describe(group: Group): GroupInfo {
    const { name, target } = group
    return {
      name,
      hosts: activeHosts(group),
      target: target.toSorted(),
      isMoving: this.#catalog.moving.has(name),
    }
  }
}

/**
 * Returns the name of the catalog's log, or of the one that is `ahead` repairs later. A repair of the catalog keeps the
 * corrupt log, and the logs of the replicas with it.
 */
export function catalogLogName(storage: SharedStorage, ahead = 0): string {
  const repairs = storage.logs().filter((name) => name.startsWith(`${catalogLog}.`)).length + ahead
  return repairs === 0 ? catalogLog : `${catalogLog}.${repairs}`
}

function checkHostNames(hosts: readonly string[]): void {
  const names: unknown = hosts
  const isValid = Array.isArray(names) && names.length > 0 && names.every((name) => typeof name === 'string')
  if (!isValid || new Set(hosts).size < hosts.length)
    throw argumentError(
      `Expected one or more distinct host names, got ${JSON.stringify(hosts)}`,
      'See `hosts()`',
      hosts,
    )
}
