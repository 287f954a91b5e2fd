/** The replicas on this host. Starts, stops and deletes them, to match the catalog and the operator's requests. */

import { isMember } from '../core/conf-state.ts'
import { describeCause, isRaftError, OptionsError, RaftError } from '../core/errors.ts'
import type { NodeId } from '../core/types.ts'
import { exceeds } from '../node/api/cluster-version.ts'
import { isCorruption, RefusedError, VersionError } from '../node/api/errors.ts'
import { assertStateMachine } from '../node/api/options.ts'
import type { AnyStateMachine } from '../node/api/state-machine.ts'
import {
  type CatalogNode,
  createReplicaLog,
  isEmpty,
  markCorrupt,
  markDeleted,
  type Metadata,
  readMetadata,
  refusalError,
  type ReplicaNode,
  type RequestContext,
  restoreBackup,
  type RestoreOptions,
  Slots,
  startReplicaNode,
} from '../node/embedding.ts'
import type { RaftNode } from '../node/raft-node.ts'
import { detached } from '../node/util/async-context.ts'
import { promiseTry } from '../node/util/async.ts'
import type { Catalog, Group, Replica } from './catalog.ts'
import { groupConfig, type HostConfig } from './config.ts'
import { Dormancy } from './dormancy.ts'
import { GroupError } from './errors.ts'
import type { Multiplexer } from './multiplexer.ts'
import type { AnyHostOptions } from './options.ts'
import { ReplicaTicker } from './replica-ticker.ts'

export type AnyNode = RaftNode<unknown, unknown, unknown, unknown>

export interface RunningReplica extends ReplicaNode {
  readonly node: AnyNode
  readonly ticker: ReplicaTicker
}

export interface LocalReplica {
  readonly group: string
  readonly id: NodeId
  /** A replica is `starting` until its state is loaded, or until the catalog provides the initial members of a new group. */
  state: 'starting' | 'running' | 'stopped' | 'failed'
  running: RunningReplica | null
  error: Error | null
}

/** A replica that the catalog lists under this host's name, and that is corrupt or belongs to an earlier id of the host. */
export interface UnusableReplica {
  readonly group: Group
  readonly replica: Replica
  /** Whether the host still has its data, as after a repair of the catalog alone. */
  readonly isIntact: boolean
}

export class Replicas {
  /** Whether the replicas refuse leadership transfers. */
  isDraining = false
  readonly dormancy: Dormancy
  readonly #callbacks: AnyHostOptions
  readonly #options: HostConfig
  readonly #catalog: Catalog
  readonly #multiplexer: Multiplexer
  readonly #member: CatalogNode
  readonly #replicas = new Map<string, LocalReplica>()
  /** The last queued operation on each group. */
  readonly #operations = new Map<string, Promise<void>>()
  /** This host's id, or `null` until the catalog has caught up. No replica is created before then. */
  #hostId: NodeId | null = null
  /** The groups whose replica on this host may differ from the catalog. */
  readonly #changed = new Set<string>()
  readonly #restoring = new Set<string>()
  /** The groups that may have an {@link UnusableReplica}. */
  readonly #unusable = new Set<string>()
  #waitsForUnusable = true
  /** The ids of the corrupt replicas that have been replaced, by group. Their data is kept until the group is deleted. */
  readonly #setAside = new Map<string, readonly NodeId[]>()
  #isClosed = false
  /** The calls of `finishTasks` in progress. */
  #taskWaiters = 0
  /** Whether the host has been removed or shut out. It then creates and deletes nothing, and starts replicas only for backups. */
  #isRetired = false

  constructor(
    callbacks: AnyHostOptions,
    options: HostConfig,
    catalog: Catalog,
    multiplexer: Multiplexer,
    member: CatalogNode,
  ) {
    this.#callbacks = callbacks
    this.#options = options
    this.#catalog = catalog
    this.#multiplexer = multiplexer
    this.#member = member
    this.dormancy = new Dormancy(options, catalog, multiplexer)
  }

  get limits(): HostConfig['limits'] {
    return this.#options.limits
  }

  get all(): ReadonlyMap<string, Readonly<LocalReplica>> {
    return this.#replicas
  }

  /** Whether the catalog has everything that was committed before this host started. */
  get isCatalogCurrent(): boolean {
    return this.#hostId !== null
  }

  /** Starts no new task, such as the run of a job, and waits for those in progress for up to half of the remaining time. */
  async finishTasks(context: RequestContext): Promise<void> {
    const { clock } = this.#options
    const endsAt = (clock.now() + context.deadline) / 2
    const busy = [...this.#replicas.values()].flatMap(({ running }) => (running?.hasTasks() ? running : []))
    this.#taskWaiters++
    try {
      await this.#member.tasks.until(
        () => clock.now() >= endsAt || !busy.some((node) => node.hasTasks()),
        context,
        (cancellation) => refusalError('Cannot wait for the running jobs', cancellation),
      )
    } finally {
      this.#taskWaiters--
    }
  }

  /** Has the groups that this host leads, and the dormant ones, activate the catalog's version, although they may be quiesced. */
  followVersion(): void {
    const { pacer, agreedVersion } = this.#options
    for (const { id, running } of this.#replicas.values())
      if (running?.view.leader === id && exceeds(agreedVersion(), running.view.applied))
        pacer.add(() => running.ticker.recordActivity())
      else this.dormancy.check(id)
  }

  /** Starts the stored replicas. It needs no quorum of the catalog. */
  async open(): Promise<void> {
    const stored = this.#callbacks.storage.logs().flatMap((log) => {
      const [group, id] = log.split('@') as [string, string?]
      return id === undefined ? [] : [{ group, id: Number(id) }]
    })
    for (const { group, id } of stored.sort((a, b) => a.id - b.id)) {
      const earlier = this.#replicas.get(group)
      if (earlier !== undefined) this.#putAside(earlier)
      this.#add(group, id)
    }
    // All hosts resume their replicas in this order, so that the members of a group are awake at the same time.
    const replicas = [...this.#replicas.values()].sort((a, b) => a.id - b.id)
    const { clock, electionTimeoutMs } = this.#options
    const slots = new Slots({ clock, limit: this.limits.maxConcurrentStarts, stallMs: electionTimeoutMs })
    const start = ({ group }: LocalReplica): Promise<void> => {
      const { granted, vacated, release } = slots.request()
      void granted.then(() => this.synchronize(group)).finally(() => clock.defer(release))
      // A replica that takes long to load does not delay the host.
      return vacated
    }
    await Promise.all(replicas.map(start))
  }

  /**
   * Allows new replicas to be created. While the catalog replays its log, it lists replicas that this host has since
   * deleted. One that was created again would have forgotten its votes and its entries, and could help a second leader to
   * win the same term (thesis §3.8).
   */
  markCatalogCurrent(): void {
    if (this.isCatalogCurrent) return
    this.#hostId = this.#member.config.id
    for (const name of [
      ...this.#catalog.takeChanges(),
      ...this.#catalog.groups.keys(),
      ...this.#replicas.keys(),
      ...this.#setAside.keys(),
    ])
      this.#changed.add(name)
  }

  /** Returns whether the catalog has changes that {@link Replicas.reconcile} has yet to act on. */
  hasChanges(): boolean {
    for (const name of this.#catalog.takeChanges()) this.#changed.add(name)
    return this.#changed.size > 0
  }

  /** Starts to synchronize as many of the changed groups as the pacer allows. */
  reconcile(): void {
    if (this.#hostId === null || !this.hasChanges()) return
    let count = this.#options.pacer.allowance
    for (const name of this.#changed) {
      if (count === 0) break
      if (this.#findUnusable(name) === null) this.#unusable.delete(name)
      else this.#unusable.add(name)
      this.#changed.delete(name)
      const replica = this.#replicas.get(name)
      if (replica !== undefined && this.#catalog.moving.has(name)) this.dormancy.check(replica.id)
      if (
        replica?.id !== this.#assigned(name)?.id ||
        replica?.state === 'starting' ||
        this.#setAside.has(name)
      )
        void this.synchronize(name)
      // A replica that has found none of its peers has quiesced.
      else if (this.#unknownPeers(replica).length > 0) replica?.running?.ticker.recordActivity()
      else continue
      count--
    }
  }

  get isReceivingSnapshot(): boolean {
    return [...this.#replicas.values()].some(({ running }) => running?.view.isReceivingSnapshot === true)
  }

  get hasUnusable(): boolean {
    return this.#unusable.size > 0
  }

  unusable(): readonly UnusableReplica[] {
    for (const name of this.#unusable) if (this.#findUnusable(name) === null) this.#unusable.delete(name)
    return Array.from(this.#unusable, (name) => this.#findUnusable(name) as UnusableReplica)
  }

  /** Lets {@link Replicas.haveSettled} ignore the unusable replicas, whose groups have no quorum to replace them. */
  settleWithoutUnusable(): void {
    this.#waitsForUnusable = false
  }

  /** Returns whether no replica is starting, catching up, or looking for the leader of a group that may still have a quorum. */
  haveSettled(): boolean {
    if (!this.isCatalogCurrent || this.hasChanges() || this.#operations.size > 0) return false
    if (this.hasUnusable && this.#waitsForUnusable) return false
    for (const replica of this.#replicas.values()) {
      const { running } = replica
      if (running === null || running.view.identity.clusterId === undefined) continue
      const health = running.view.health
      if (running.view.activeLeader === null && (health === 'starting' || health === 'electing')) return false
      // If a rolling restart stopped the next host now, the group could not commit until this voter had caught up.
      if (health !== 'no-quorum' && this.#isBehind(replica)) return false
    }
    return true
  }

  /** Whether a voter on this host has yet to confirm that it has caught up since its start. */
  get isAnyBehind(): boolean {
    return [...this.#replicas.values()].some((replica) => this.#isBehind(replica))
  }

  #isBehind({ group, id, running }: LocalReplica): boolean {
    return (
      running?.lifecycle.hasCaughtUp === false &&
      findReplica(this.#catalog.groups.get(group), id)?.state === 'active'
    )
  }

  /** Creates, starts or deletes the replica of a group, as the catalog requires. */
  synchronize(name: string): Promise<void> {
    return this.#enqueue(name, () => this.#synchronize(name))
  }

  /** Starts a replica that was stopped or has failed. */
  restart(name: string): Promise<void> {
    return this.#enqueue(name, async () => {
      const replica = this.#replicas.get(name)
      // A replica that is stopping must first release its storage.
      if (replica?.running?.lifecycle.isRunning === false) await replica.running.node.stopped.catch(() => {})
      if (replica?.running === null) Object.assign(replica, { state: 'starting', error: null })
      await this.#synchronize(name)
    })
  }

  /** Returns whether the first replica of a group without initial members is on this host and empty, as after an interrupted restore. */
  awaitsRestore({ name, id, initialMembers, replicas }: Group): boolean {
    const isHere =
      initialMembers.length === 0 &&
      replicas.some((replica) => replica.id === id && replica.host.id === this.#hostId)
    return (
      isHere &&
      !this.#restoring.has(name) &&
      this.#marks({ group: name, id }).wasCorrupt !== true &&
      this.#callbacks.storage.log(logName({ group: name, id })).lastIndex() === 0
    )
  }

  /** Fills the first replica of a group that has no initial members, and starts it. */
  restore(name: string, id: NodeId, backup: RestoreOptions['backup']): Promise<void> {
    this.#restoring.add(name)
    return this.#enqueue(name, async () => {
      const { name: host, clock, random, agreedVersion } = this.#options
      await this.#synchronize(name)
      const replica = this.#replicas.get(name)
      if (replica?.id !== id || !this.#isInService)
        throw new RefusedError(
          'stopped',
          `Cannot restore group ${name}: it was deleted, or the host has stopped`,
        )
      // The replica has been waiting for a leader to add it, and has no log.
      await replica.running?.node.stop({ timeoutMs: 0 })
      const storage = this.#callbacks.storage.log(logName(replica))
      const { version, formatLevel } = await restoreBackup(storage, {
        backup,
        id,
        name: host as string,
        clock,
        random,
      })
      // The group's other replicas may be on hosts that do not support it.
      const agreed = agreedVersion()
      if (formatLevel > agreed.formatLevel)
        throw new RaftError(
          'ERR_UNSUPPORTED_FORMAT',
          `Cannot restore group ${name}: the backup has format level ${formatLevel}, but level ${agreed.formatLevel} is in effect`,
          'Upgrade quorate on all hosts and activate that level first',
        )
      if (version > agreed.version)
        throw new VersionError(
          version,
          `Cannot restore group ${name}: the backup has version ${version} of the application, but version ${agreed.version} is in effect`,
          `Upgrade all hosts and activate version ${version} first`,
        )
      Object.assign(replica, { state: 'starting', error: null })
      await this.#synchronize(name)
      if (replica.error !== null) throw replica.error
    }).finally(() => this.#restoring.delete(name))
  }

  /** Stops a replica, and keeps it stopped until `restart`. */
  stop(name: string, stopNode: (node: AnyNode) => Promise<void>): Promise<void> {
    return this.#enqueue(name, async () => {
      const replica = this.#replicas.get(name)
      if (replica?.state === 'starting') replica.state = 'stopped'
      if (replica !== undefined && replica.running !== null) await stopNode(replica.running.node)
    })
  }

  /** Stops the replicas of a host that has been removed, or shuts them out with it. Their data is kept. */
  retire(): void {
    if (this.#isRetired) return
    this.#isRetired = true
    const { shutOut } = this.#member.lifecycle
    if (shutOut !== null)
      return this.#replicas.forEach(({ running }) => running?.lifecycle.markShutOut(shutOut))
    this.#interruptAll(
      new RefusedError('removed', `Host ${this.#options.name} has been removed from the cluster`),
    )
    for (const name of new Set([...this.#replicas.keys(), ...this.#operations.keys()]))
      this.stop(name, (node) => node.stop({ transfer: false, timeoutMs: 0 })).catch(() => {})
  }

  /** On a retired host, starts a stored replica as a removed node, which refuses everything but local backups. */
  async startForBackup(name: string): Promise<AnyNode | null> {
    this.retire()
    await this.#enqueue(name, async () => {
      const replica = this.#replicas.get(name)
      if (replica?.running === null && !this.#isClosed && this.#marks(replica).isDeleted !== true)
        await this.#start(replica, undefined)
    })
    const running = this.#replicas.get(name)?.running ?? null
    if (running === null) return null
    const { lifecycle, tasks, view, node } = running
    // The commit index is stored lazily, so a crash may have lost that of the last acknowledged writes. The only voter
    // commits its whole log again once it has elected itself.
    const { voters, votersOutgoing } = view.status().confState
    if (lifecycle.shutOut === null && [...voters, ...votersOutgoing].every((id) => id === node.id))
      await tasks.when(
        () => view.applied.index >= view.status().lastIndex || view.status().confState.voters.length !== 1,
      )
    return node
  }

  /** Stops all replicas, and starts no more. Rejects with the first error. */
  async close(stopNode: (node: AnyNode) => Promise<void>): Promise<void> {
    this.#isClosed = true
    const { failure } = this.#member.lifecycle
    if (failure !== null)
      this.#interruptAll(new RefusedError('stopped', `Host ${this.#options.name} has failed`, null, failure))
    const names = new Set([...this.#replicas.keys(), ...this.#operations.keys()])
    const results = await Promise.allSettled(Array.from(names, (name) => this.stop(name, stopNode)))
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }

  #interruptAll(error: RefusedError): void {
    for (const { running } of this.#replicas.values())
      if (running !== null) running.lifecycle.interruption = error
  }

  /** Runs the operations on one group in order. Those on different groups do not wait for each other. */
  #enqueue(name: string, operation: () => Promise<void>): Promise<void> {
    const result = (this.#operations.get(name) ?? Promise.resolve()).then(() => detached(operation))
    const settled = (): void => {
      if (this.#operations.get(name) === last) this.#operations.delete(name)
    }
    const last = result.then(settled, settled)
    this.#operations.set(name, last)
    return result
  }

  async #synchronize(name: string): Promise<void> {
    let replica = this.#replicas.get(name)
    try {
      if (replica !== undefined && this.#isInService && this.#isObsolete(replica)) {
        await this.#discard(replica)
        replica = undefined
      }
      if (this.#isInService && this.#setAside.has(name)) await this.#deleteSetAside(name)
      if (!this.#isInService) return
      const group = this.#catalog.groups.get(name)
      const assigned = this.#assigned(name)
      if (replica === undefined && assigned !== undefined) replica = this.#add(name, assigned.id)
      if (replica?.state === 'starting') await this.#start(replica, group)
    } catch (error) {
      if (replica === undefined) throw error
      const failure = isRaftError(error) ? error : new Error(describeCause(error), { cause: error })
      this.#options.log('error', failure.message, { group: name, err: failure })
      this.#failed(replica, failure)
    }
  }

  get #isInService(): boolean {
    return !this.#isClosed && !this.#isRetired
  }

  #findUnusable(name: string): UnusableReplica | null {
    const group = this.#catalog.groups.get(name)
    const replica = group?.replicas.find(
      ({ host, state }) => host.name === this.#options.name && state !== 'leaving',
    )
    if (group === undefined || replica === undefined) return null
    const local = this.#replicas.get(name)
    const isStored = local?.id === replica.id
    if (isStored && isCorruption(local.error)) return { group, replica, isIntact: false }
    return replica.host.id === this.#hostId ? null : { group, replica, isIntact: isStored }
  }

  /** Returns the replica that the catalog has assigned to this host, unless it is leaving. */
  #assigned(name: string): Replica | undefined {
    return this.#catalog.groups
      .get(name)
      ?.replicas.find(({ host, state }) => host.id === this.#hostId && state !== 'leaving')
  }

  #add(group: string, id: NodeId): LocalReplica {
    const replica: LocalReplica = { group, id, state: 'starting', running: null, error: null }
    this.#replicas.set(group, replica)
    return replica
  }

  /** A damaged log can be neither read nor marked, and counts as corrupt. */
  #marks(replica: Pick<LocalReplica, 'group' | 'id'>): Pick<Metadata, 'isDeleted' | 'wasCorrupt'> {
    try {
      return readMetadata(this.#callbacks.storage.log(logName(replica)), {}) ?? {}
    } catch (error) {
      if (isCorruption(error)) return { wasCorrupt: true }
      throw error
    }
  }

  #isObsolete(replica: LocalReplica): boolean {
    const { group, id } = replica
    if (this.#marks(replica).isDeleted === true) return true
    return this.#catalog.hasAssigned(id) && findReplica(this.#catalog.groups.get(group), id) === undefined
  }

  async #start(replica: LocalReplica, record: Group | undefined): Promise<void> {
    const { group, id } = replica
    const options = this.#options
    const storage = this.#callbacks.storage.log(logName(replica))
    const isListed = record !== undefined && findReplica(record, id) !== undefined
    const hasCluster = (readMetadata(storage, {})?.cluster ?? null) !== null
    if (!hasCluster && !isListed) return
    const isInitialMember = !hasCluster && isListed && id < record.id + record.initialMembers.length
    // The log is created before the database. In the opposite order, a crash could leave a database without a log. If the
    // group were then deleted, nothing would tell the host to delete that database.
    if (storage.metadata() === null) await createReplicaLog({ ...options, id, storage })
    const stateMachine = await this.#createStateMachine(replica)
    const release = (): Promise<void> => promiseTry(() => this.#callbacks.onReplicaStopped?.(group, id))
    const transport = this.#multiplexer.replicaTransport(id)
    const config = {
      ...options,
      ...groupConfig(group, options),
      id,
      initialMembers: isInitialMember
        ? record.initialMembers.map((name, i) => ({ id: record.id + i, name, address: null }))
        : null,
      storage,
      stateMachine,
      transport,
      assertCanLead: this.#assertCanLead,
      isHostStopping: this.#isHostStopping,
      onStopped: () => this.#stopped(replica, started, release),
    }
    let started: ReplicaNode
    let ticker!: ReplicaTicker
    try {
      assertStateMachine(stateMachine)
      const { version = options.version } = stateMachine
      if (version !== options.version)
        throw new OptionsError(
          'version',
          `${version}, as the state machine of group ${group} declares`,
          options.version,
        )
      started = await startReplicaNode(config, (_, parts) => {
        ticker = new ReplicaTicker(
          config,
          parts,
          id === record?.id && record.initialMembers.length > 1 && isEmpty(storage),
          { withdraw: () => transport.withdraw(), onLeaderless: () => this.#greetUnknownPeers(replica) },
        )
        transport.setTicker(ticker)
        return ticker
      })
    } catch (error) {
      await release().catch(() => {})
      throw error
    }
    // A joining replica learns the membership only from its first snapshot.
    started.introduce(
      (record?.replicas ?? []).map(({ id: peer, host }) => ({ id: peer, name: host.name, address: null })),
    )
    this.dormancy.add(group, started, ticker)
    // All logs of a host are on one disk, so the others have been rolled back as well.
    const shutOutHost = (): void =>
      void this.#member.shutOut(`the replica of group ${group} has lost entries that it acknowledged`)
    if (started.lifecycle.shutOut === null) started.lifecycle.onShutOut(shutOutHost)
    else shutOutHost()
    const node = started.createRaftNode()
    replica.running = Object.assign(started, { node, ticker })
    replica.state = 'running'
    const { shutOut } = this.#member.lifecycle
    if (shutOut !== null) return started.lifecycle.markShutOut(shutOut)
    if (this.#isRetired) return started.lifecycle.markRemoved()
    try {
      this.#callbacks.onReplicaStarted?.(group, node)
    } catch (error) {
      started.lifecycle.fail(error)
    }
  }

  /** For a replica without a leader, returns the replicas that the catalog lists and its own membership does not. */
  #unknownPeers(replica: LocalReplica | undefined): readonly Replica[] {
    if (replica?.running?.view.activeLeader !== null) return []
    const { confState } = replica.running.view.applied.membership
    const {
      replicas = [],
      initialMembers = [],
      id: first = 0,
    } = this.#catalog.groups.get(replica.group) ?? {}
    if (!replicas.some(({ id, state }) => id === replica.id && state === 'active')) return []
    const isInitial = (id: NodeId): boolean => id < first + initialMembers.length
    return replicas.filter(({ id }) => id !== replica.id && !isInitial(id) && !isMember(confState, id))
  }

  /**
   * A quiesced leader waits for a follower that returns to contact it. If all other replicas have moved while this one was
   * down, its membership lists only replicas that no longer exist. A hello resumes the new ones, and the leader then sends
   * what this one has missed.
   */
  #greetUnknownPeers(replica: LocalReplica): void {
    for (const { id, host } of this.#unknownPeers(replica)) {
      replica.running?.introduce([{ id, name: host.name, address: null }])
      replica.running?.greet(id)
    }
  }

  readonly #assertCanLead = (): void => {
    if (this.isDraining)
      throw new RefusedError('transferee-not-ready', `Host ${this.#options.name} is draining`)
  }

  readonly #isHostStopping = (): boolean =>
    this.#isClosed || this.#taskWaiters > 0 || this.#member.lifecycle.departure !== null

  async #createStateMachine({ group, id }: LocalReplica): Promise<AnyStateMachine> {
    const problem = `Cannot start the replica of group ${group}, because the \`stateMachine\` function`
    const fix = 'Its data is kept; correct the function and call `startGroup`, or delete the group'
    const stateMachine = await promiseTry(() => this.#callbacks.stateMachine(group, id)).catch(
      (cause: unknown) => {
        throw new GroupError('no-state-machine', `${problem} threw: ${describeCause(cause)}`, fix, { cause })
      },
    )
    if (stateMachine === undefined)
      throw new GroupError('no-state-machine', `${problem} returned undefined`, fix)
    return stateMachine
  }

  /** Runs when a node no longer uses its storage or its state machine. */
  async #stopped(replica: LocalReplica, started: ReplicaNode, release: () => Promise<void>): Promise<void> {
    this.dormancy.remove(replica.id)
    await release().catch((err: unknown) =>
      started.config.log('error', `onReplicaStopped threw: ${describeCause(err)}`, { err }),
    )
    replica.running = null
    replica.state = 'stopped'
    if (started.lifecycle.failure !== null) this.#failed(replica, started.lifecycle.failure)
  }

  #failed(replica: LocalReplica, error: Error): void {
    replica.state = 'failed'
    replica.error = error
    if (isStorageFailure(error)) this.#member.lifecycle.fail(error)
    if (!isCorruption(error) || !this.#isInService) return
    this.#changed.add(replica.group)
    // After a restart, the catalog may show that the replica is replaced before the host has read its data again.
    this.#enqueue(replica.group, async () => {
      if (this.#replicas.get(replica.group) === replica && replica.running === null)
        await markCorrupt(this.#callbacks.storage.log(logName(replica)))
    }).catch((cause: unknown) => {
      if (isStorageFailure(cause)) this.#member.lifecycle.fail(cause)
    })
  }

  /** Deletes a replica that the catalog no longer lists, or sets it aside if it is corrupt. */
  async #discard(replica: LocalReplica): Promise<void> {
    const { group, id, running } = replica
    // The catalog may report a move before the replica has applied its own removal.
    if (running !== null)
      running.lifecycle.interruption = new RefusedError('removed', `Group ${group} has moved or was deleted`)
    await running?.node.stop({ transfer: false, timeoutMs: 0, writeTimeoutMs: Infinity })
    const { wasCorrupt = false } = this.#marks(replica)
    if (wasCorrupt) {
      this.#putAside(replica)
      this.#options.log('info', 'set aside the corrupt replica on this host', { group, id })
    } else await this.#delete(replica)
    this.#replicas.delete(group)
  }

  #putAside({ group, id }: LocalReplica): void {
    this.#setAside.set(group, [...(this.#setAside.get(group) ?? []), id])
  }

  /** Deletes the corrupt replicas of a group that has been deleted. A later group with its name has higher ids. */
  async #deleteSetAside(group: string): Promise<void> {
    for (const id of this.#setAside.get(group) ?? []) {
      if (!this.#catalog.hasAssigned(id) || id >= (this.#catalog.groups.get(group)?.id ?? Infinity)) return
      try {
        await this.#delete({ group, id })
      } catch (err) {
        if (isStorageFailure(err)) this.#member.lifecycle.fail(err)
        // The next start tries again.
        return void this.#options.log('error', `cannot delete a corrupt replica: ${describeCause(err)}`, {
          group,
          err,
        })
      }
      const rest = this.#setAside.get(group)?.slice(1) ?? []
      if (rest.length > 0) this.#setAside.set(group, rest)
      else this.#setAside.delete(group)
    }
  }

  async #delete(replica: Pick<LocalReplica, 'group' | 'id'>): Promise<void> {
    const { group, id } = replica
    // After a crash, the catalog replays its log and lists the replica again for a while. Without the mark, the replica would
    // start with its log but without its database, and serve an incomplete state. One with a damaged log cannot start.
    await markDeleted(this.#callbacks.storage.log(logName(replica))).catch((error: unknown) => {
      if (!isCorruption(error)) throw error
    })
    await this.#callbacks.onReplicaDeleted?.(group, id)
    await this.#callbacks.storage.deleteLog(logName(replica))
    this.#options.log('info', 'deleted the replica on this host', { group, id })
  }
}

export function findReplica(group: Group | undefined, id: NodeId): Replica | undefined {
  return group?.replicas.find((replica) => replica.id === id)
}

function logName({ group, id }: Pick<LocalReplica, 'group' | 'id'>): string {
  return `${group}@${id}`
}

/** Returns whether the shared storage can no longer be written, which affects every group. */
function isStorageFailure(error: unknown): boolean {
  // An error of a state machine may wrap that of a log of its own.
  if (!isRaftError(error) || error.code === 'ERR_STATE_MACHINE') return false
  // The log remains writable while the process is out of descriptors.
  const { code } = (error.cause ?? {}) as { code?: unknown }
  if (code === 'EMFILE' || code === 'ENFILE') return false
  return (
    ['ERR_WAL_FULL', 'ERR_WAL_FAILED', 'ERR_WAL_LOCKED'].includes(error.code) || isStorageFailure(error.cause)
  )
}
