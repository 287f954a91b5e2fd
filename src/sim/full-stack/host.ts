/** The machines of a run. Each has a disk, and a supervisor that restarts its process. */

import { emptyConfState } from '../../core/conf-state.ts'
import { describeCause, isRaftError } from '../../core/errors.ts'
import { invariants } from '../../core/invariants.ts'
import type { TraceEvent } from '../../core/trace.ts'
import type { NodeId } from '../../core/types.ts'
import { JoinError, OutcomeUnknownError, ShutdownTimeoutError, WipedNodeError } from '../../node/errors.ts'
import type { Cluster } from '../../node/identity.ts'
import type { RaftNodeOptions } from '../../node/options.ts'
import { RaftNode } from '../../node/raft-node.ts'
import type { WalStorage } from '../../storage/wal/wal-storage.ts'
import type { TransportMessage } from '../../transport/transport.ts'
import type { LogImage } from '../checkers/context.ts'
import type { Rng } from '../env/rng.ts'
import type { VirtualClock } from '../env/virtual-clock.ts'
import type { Application } from './application.ts'
import { CommandLog, type TaggedCommand } from './command-log.ts'
import { Disk } from './disk.ts'
import { haveSameOrigin, History } from './history.ts'
import { LeaderTask } from './leader-task.ts'
import { Replica, taggedCodec, type TaggedQuery } from './replica.ts'
import { type Endpoint, firstPort, formatAddress, SimulatedTransport, Wire } from './transport.ts'
import { type Invariant, toRandom, type World } from './world.ts'

export type SimulatedNode = RaftNode<TaggedCommand, unknown, TaggedQuery, unknown>

/** A process whose node has started. */
export type RunningProcess = Process & { readonly node: SimulatedNode }

export class Hosts {
  readonly world: World
  readonly app: Application
  readonly wire: Wire
  readonly all: Host[] = []
  readonly histories: History[] = []
  hasOperatorMistake = false
  /** Compares the initial states of nodes that have no cluster yet. */
  readonly initialStates: CommandLog

  constructor(world: World, app: Application) {
    this.world = world
    this.app = app
    this.wire = new Wire(world)
    this.initialStates = new CommandLog(world, app)
  }

  get running(): readonly RunningProcess[] {
    return this.all.flatMap(({ running }) => running ?? [])
  }

  /** The processes that consider themselves leaders. */
  get leaders(): readonly RunningProcess[] {
    return this.running.filter(({ id, node }) => node.leader === id)
  }

  /** Returns the host whose node has or last had this id, preferably in `history`. */
  find(id: NodeId, history: History): Host | undefined {
    const hosts = this.all.filter((host) => host.id === id)
    return hosts.find((host) => host.history === history) ?? hosts[0]
  }

  /** Adds a host with an empty disk. */
  add(founders: readonly number[] | null): Host {
    const host = new Host(this, this.all.length + 1, founders)
    this.all.push(host)
    return host
  }

  /** Returns the history that a stored identity belongs to, which is a new one if it conflicts with all others. */
  historyOf(cluster: Cluster): History {
    let history = this.histories.findLast((known) => haveSameOrigin(known.cluster, cluster))
    if (history === undefined) {
      history = new History(this.world, this.app, cluster)
      if (this.histories.push(history) > 1) this.world.cover('separate cluster founded')
    }
    return history
  }
}

export class Host {
  /** Identifies the host on the network and in messages. An unnamed node has it as its id. */
  readonly number: number
  readonly disk: Disk
  readonly #hosts: Hosts
  readonly #rng: Rng
  /** The id that the node had at its latest start. A named node has none before its first one. */
  id: NodeId | null
  name: string | undefined
  port: number = firstPort
  role: 'voter' | 'learner' = 'voter'
  /** The hosts in the `bootstrap` or `members` option. */
  founders: readonly number[] | null
  /** The hosts in the `join` option, or `null` for all. */
  contacts: readonly Host[] | null = null
  /** The latest failure to join, until the node has started. */
  joinError: JoinError | null = null
  process: Process | null = null
  /** Whether the supervisor has given up on this host, or the operator has turned it off. */
  isOff = false
  wasWiped = false
  /** The process that sent each read context. */
  readonly readContexts: Map<string, Process> = new Map()
  #history: History | null = null
  #starts = 0

  constructor(hosts: Hosts, number: number, founders: readonly number[] | null) {
    const { isNamed } = hosts.world.config
    this.number = number
    this.id = isNamed ? null : number
    this.name = isNamed ? `node-${number}` : undefined
    this.founders = founders
    this.disk = new Disk(hosts.world, number)
    hosts.world.observers.add(this.disk.checkCompaction)
    this.#hosts = hosts
    this.#rng = hosts.world.rng.fork('host', number)
  }

  get address(): string {
    return formatAddress(this.number, this.port)
  }

  /** The options that place the node in a cluster, with the current addresses of the other hosts. */
  get placement(): Pick<
    RaftNodeOptions<never, never, never, never>,
    'id' | 'bootstrap' | 'name' | 'members' | 'join' | 'role'
  > {
    const { name, role, founders, contacts } = this
    const { all } = this.#hosts
    if (name === undefined)
      return { id: this.number, bootstrap: founders === null ? undefined : { voters: founders } }
    // The only member of a cluster refuses to start beside another cluster, so the operator starts it without peers.
    if (this.joinError?.reason === 'other-cluster' && this.history !== null) return { name }
    const members = all.filter(({ number }) => founders?.includes(number))
    return {
      name,
      role,
      members: Object.fromEntries(members.map((host) => [host.name as string, host.address])),
      join: (contacts ?? all).filter((host) => host !== this).map(({ address }) => address),
    }
  }

  get running(): RunningProcess | null {
    return this.process?.node ? (this.process as RunningProcess) : null
  }

  /** The history of the cluster that the disk belongs to. */
  get history(): History | null {
    if (this.#history !== null) return this.#history
    const { cluster } = this.disk
    this.#history = cluster && this.#hosts.historyOf(cluster)
    return this.#history
  }

  start(): void {
    if (this.process !== null || this.isOff) return
    this.process = new Process(this.#hosts, this, this.#rng.fork('process', ++this.#starts))
    this.#hosts.world.spawn(this.process.start())
  }

  /** Ends the process at once, and schedules a restart. */
  kill(how: 'crash' | 'powerLoss'): void {
    const { process } = this
    this.process = null
    process?.exited()
    this.disk.release(how)
    if (process === null) return
    const isQuick = this.#rng.below(3) === 0 || !this.#hosts.world.faults.isActive
    this.#hosts.world.after(isQuick ? 5 : this.#rng.exponential(500), () => this.start())
  }

  /** Detaches a stopped host from its history, because its disk is about to be wiped or recovered. */
  leaveHistory(): void {
    this.#history = null
  }
}

/** One execution of a node, from opening the storage until it exits. */
export class Process implements Endpoint {
  readonly number: number
  readonly name: string | undefined
  readonly address: string
  readonly host: Host
  readonly clock: VirtualClock
  readonly rng: Rng
  readonly replica: Replica
  readonly transport: SimulatedTransport
  readonly #hosts: Hosts
  readonly #world: World
  /** The calls that have not settled, each with a function that fails it when the process exits. */
  readonly #calls = new Set<{ readonly name: string; isStarted: boolean; readonly abandon: () => void }>()
  readonly #forbidden = new WeakMap<object, Invariant>()
  /** 0 until the transport has started. */
  id: NodeId = 0
  node: SimulatedNode | null = null
  task: LeaderTask | null = null
  /** The history whose checkers follow this process. `null` until the node takes part in a cluster. */
  history: History | null = null
  #storage: WalStorage | null = null
  #isStopping = false
  hasReportedMismatch = false

  constructor(hosts: Hosts, host: Host, rng: Rng) {
    const { world, app, wire } = hosts
    this.number = host.number
    this.name = host.name
    this.address = host.address
    this.host = host
    this.rng = rng
    this.#hosts = hosts
    this.#world = world
    this.clock = world.time.createClock()
    this.clock.setRate(1 + (world.faults.rate('skew') * rng.between(-100, 100)) / 10_000)
    if (world.faults.rate('skew') > 0) this.clock.wallOffsetMs = rng.between(-2_000, 2_000)
    this.transport = new SimulatedTransport(world, wire, this)
    this.replica = new Replica(world, app, {
      number: host.number,
      clock: this.clock,
      rng,
      database: host.disk.database,
      commands: () => host.history?.commands ?? hosts.initialStates,
      duringRestore: () => {
        if (world.faults.shouldInject('crashInRestore', rng, host.number))
          this.#killSoon('crash', 'crashes during a restore')
      },
    })
  }

  async start(): Promise<void> {
    const { number, host, clock } = this
    const world = this.#world
    const losePower = (): void => this.#killSoon('powerLoss', 'loses power during I/O')
    const log = (_: object, message: string): void => world.log(() => `node ${this.number}: ${message}`)
    let node: SimulatedNode
    try {
      this.#storage = await host.disk.open({ clock, losePower })
      host.history?.storages.set(host.id ?? 0, host.disk.image as LogImage)
      node = await RaftNode.start({
        ...world.config.node,
        ...host.placement,
        clock,
        stateMachine: this.replica.stateMachine,
        storage: this.#storage,
        transport: this.transport,
        codecs: { command: taggedCodec, result: this.#hosts.app.codecs.result },
        random: toRandom(this.rng.fork('node')),
        raft: { ...world.config.node.raft, invariants, trace: (event) => this.#traced(event) },
        logger: { info: log, warn: log, error: log },
      })
    } catch (error) {
      return this.#failed(error)
    }
    this.node = node
    host.joinError = null
    world.log(() => `node ${number} has started${this.name === undefined ? '' : ` with the id ${node.id}`}`)
    this.#listen(node)
    this.task = new LeaderTask(world, this as RunningProcess)
    world.observers.add(this.task.check)
    await node.stopped.catch((error: unknown) => this.#failed(error))
  }

  /**
   * Makes a call in this process, and checks that it settles within its timeout. If the process exits first, the caller sees an unknown outcome, as it
   * would over a broken connection.
   */
  call<T>(name: string, timeoutMs: number, start: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const call = {
        name,
        isStarted: false,
        abandon: () => reject(new OutcomeUnknownError(`Node ${this.number} crashed`)),
      }
      if (this.host.process !== this) return call.abandon()
      this.#calls.add(call)
      // A call to a paused process waits like any other input.
      this.clock.defer(() => {
        call.isStarted = true
        // The second timer gives a process that was paused past the deadline time to notice it.
        let cancel = this.clock.setTimer(timeoutMs, () => {
          cancel = this.clock.setTimer(1_000, () =>
            this.#neverSettled(name, `after its timeout of ${timeoutMs} ms`),
          )
        })
        const onSettled = (): void => {
          cancel()
          this.#calls.delete(call)
        }
        start().finally(onSettled).then(resolve, reject)
      })
    })
  }

  /** Stops the node, closes the storage and exits. */
  async stop(transfer: boolean): Promise<void> {
    const { node, host } = this
    if (node === null || this.#isStopping) return
    this.#isStopping = true
    try {
      await this.call('stop()', 3_000, () => node.stop({ transfer, timeoutMs: 500, writeTimeoutMs: 2_000 }))
      await this.call('close() of the storage', 60_000, () => (this.#storage as WalStorage).close())
      const { openFiles } = host.disk.files
      if (openFiles > 0)
        this.#world.violated('BoundedResources', `node ${this.number} left ${openFiles} files open`)
      this.#exit()
    } catch (error) {
      if (host.process !== this) return
      if (error instanceof ShutdownTimeoutError) this.#exit()
      else this.#failed(error)
    }
  }

  /** Called when the process has ended, for any reason. */
  exited(): void {
    this.clock.crash()
    void this.transport.stop()
    this.#world.observers.delete(this.#awaitCluster)
    if (this.task !== null) this.#world.observers.delete(this.task.check)
    this.replica.discard()
    this.history?.logs.stopped(this.id)
    for (const { abandon } of this.#calls) abandon()
  }

  identified(id: NodeId): void {
    this.id = id
    this.host.id = id
    this.#world.observers.add(this.#awaitCluster)
  }

  sent(message: TransportMessage): void {
    this.history?.durability.sent(this.id, message)
    if (message.type !== 'MsgReadIndex' || message.from !== this.id) return
    // A response may be delayed across a restart, and would then confirm a later read with the same context.
    const context = message.context.join()
    if ((this.host.readContexts.get(context) ?? this) !== this)
      this.#world.violated(
        'Linearizability',
        `node ${this.number} reused a read context from before its restart`,
      )
    this.host.readContexts.set(context, this)
  }

  /** Fails the run if the node passes this message to its core. */
  mustIgnore(message: TransportMessage, invariant: Invariant): void {
    this.#forbidden.set(message, invariant)
  }

  /** Attaches the checkers as soon as the node takes part in a cluster, before it handles its first event. */
  readonly #awaitCluster = (): void => {
    const { id, host } = this
    if (host.history === null) return
    // A node that is joining has an empty log, and may take part before `start` resolves.
    const status = this.node?.status() ?? { state: 'running', confState: emptyConfState, applied: 0 }
    if (status.state === 'starting' || status.state === 'stopped') return
    const image = host.disk.image as LogImage
    this.#world.observers.delete(this.#awaitCluster)
    this.history = host.history
    this.history.storages.set(id, image)
    this.history.logs.started(id, image, status.confState, status.applied)
  }

  #listen(node: SimulatedNode): void {
    const { id } = this
    const world = this.#world
    node.on('messageReceived', ({ message }) => {
      const invariant = this.#forbidden.get(message)
      if (invariant === undefined) return
      const sender = invariant === 'ClusterIsolation' ? 'of another cluster' : 'which it knows as removed'
      world.violated(
        invariant,
        `node ${this.number} accepted a ${message.type} from node ${message.from}, ${sender}`,
      )
    })
    node.on('membershipChanged', ({ index, confState }) => {
      world.log(
        () => `node ${this.number} applied the configuration ${JSON.stringify(confState)} at index ${index}`,
      )
      this.host.history?.configured(id, index, confState)
    })
    node.on('removed', () => {
      world.cover('node learned of its removal')
      if (!this.#hosts.histories.some(({ removedAt }) => removedAt.has(id)))
        world.after(0, () => this.#checkRemoval())
    })
    node.on('clusterMismatch', ({ message }) => {
      world.cover('cluster mismatch reported')
      this.hasReportedMismatch = true
      if (!this.#hosts.hasOperatorMistake)
        world.violated(
          'UnexpectedError',
          `node ${this.number} reported a mismatch without an operator mistake: ${message}`,
        )
    })
    node.on('stateMismatch', ({ index }) => {
      const problem = `node ${this.number} found that the checksums of two replicas differ at index ${index}`
      world.violated('DeterministicApply', problem)
    })
    node.on('snapshotInstalled', () => world.cover('snapshot installed'))
  }

  /** Ends the process in an event of its own. */
  #killSoon(how: 'crash' | 'powerLoss', what: string): void {
    this.#world.after(0, () => {
      if (this.host.process !== this) return
      this.#world.note(`node ${this.number} ${what}`)
      this.host.kill(how)
    })
  }

  #checkRemoval(): void {
    if (this.#hosts.histories.length === 1 && this.#hosts.histories[0]?.removedAt.has(this.id) !== true)
      this.#world.violated('ConfigAgreement', `node ${this.number} reported its removal, but was not removed`)
  }

  #traced(event: TraceEvent): void {
    const { history, id } = this
    if (history === null) return
    if (event.type === 'leaderElected') this.#world.log(() => `node ${this.number} leads term ${event.term}`)
    history.logs.traced(event)
    if (event.type === 'committed' && history.logs.node(id)?.role === 'leader')
      history.durability.committed(id, event.to)
  }

  /** Handles an error that stopped the node or kept it from starting. Only an injected fault may cause one. */
  #failed(error: unknown): void {
    const { host } = this
    const { histories } = this.#hosts
    const { exposedTo } = host.disk
    const code = isRaftError(error) ? error.code : null
    const message = describeCause(error)
    if (code === 'ERR_STATE_MISMATCH') {
      const problem = `the database of node ${this.number} does not match its log; check that sync() makes all commits durable`
      this.#world.violated('DurableState', `${problem}: ${message}`, error)
    }
    const isExpected =
      error instanceof WipedNodeError
        ? host.wasWiped || histories.length > 1 || histories.some(({ removedAt }) => removedAt.has(this.id))
        : error instanceof JoinError ||
          (code === 'ERR_WAL_CORRUPT' && /snapshot/i.test(message) && host.disk.repairSnapshots()) ||
          (code === 'ERR_WAL_FULL' && exposedTo.has('ENOSPC')) ||
          (code === 'ERR_WAL_FAILED' &&
            (exposedTo.has('EIO') || (exposedTo.has('EMFILE') && this.node === null)))
    if (!isExpected) {
      const what = this.node === null ? 'cannot start' : 'stopped'
      this.#world.violated('UnexpectedError', `node ${this.number} ${what}: ${message}`, error)
    }
    this.#world.cover(`fatal: ${(error as Error).name} ${code}`)
    this.#world.log(() => `node ${this.number} exits: ${message}`)
    if (error instanceof JoinError) host.joinError = error
    // A named node rejoins at its next start.
    if (error instanceof WipedNodeError && this.name === undefined) host.isOff = true
    if (code === 'ERR_WAL_FAILED' && this.node !== null && !this.#isStopping) this.#checkFailStop()
    this.#exit()
  }

  #checkFailStop(): void {
    const write = this.#storage?.write({ hardState: null, entries: [], snapshot: null, mustSync: false })
    const accepted = (): never =>
      this.#world.violated(
        'StorageDurability',
        `the WAL of node ${this.number} accepted a write after an I/O error`,
      )
    this.#world.spawn(Promise.resolve(write).then(accepted, () => {}))
  }

  /** Exits after the node has stopped. */
  #exit(): void {
    const { host, node } = this
    this.clock.setTimer(1, () => {
      const pending = [...this.#calls].find(
        ({ name, isStarted }) => isStarted && !/^(stop|close)\(/.test(name),
      )
      if (pending !== undefined) this.#neverSettled(pending.name, 'after the node has stopped')
      if (node !== null && (node.leader !== null || node.status().role === 'leader'))
        this.#world.violated('ElectionSafety', `node ${this.number} has stopped, but still reports a leader`)
      host.kill('crash')
    })
  }

  #neverSettled(name: string, when: string): never {
    this.#world.violated('RequestCompletion', `${name} on node ${this.number} is still pending ${when}`)
  }
}
