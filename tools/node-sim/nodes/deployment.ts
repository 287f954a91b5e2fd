/** One cluster of single `RaftNode`s, one on each computer. */

import { isRaftError, LogLostError } from '../../../src/core/errors.ts'
import { invariants } from '../../../src/core/invariants.ts'
import type { Raft } from '../../../src/core/raft/state.ts'
import type { NodeId } from '../../../src/core/types.ts'
import { isCorruption, JoinError, StateMachineError } from '../../../src/node/api/errors.ts'
import { withInternals } from '../../../src/node/api/internals.ts'
import type { Cluster } from '../../../src/node/cluster/cluster-record.ts'
import type { RaftNodeOptions } from '../../../src/node/api/options.ts'
import { nodeKind } from '../../../src/server/repair.ts'
import type { AsyncStorage } from '../../../src/storage/storage.ts'
import type { TransportMessage } from '../../../src/transport/transport.ts'
import type { LogImage } from '../../sim-common/checkers/context.ts'
import type { Rng } from '../../sim-common/env/rng.ts'
import type { Application } from '../application.ts'
import type { SimulatedNode } from '../clients.ts'
import { CommandLog } from '../command-log.ts'
import { Computer } from '../computer.ts'
import { describeStatus } from '../describe.ts'
import { Dns } from '../dns.ts'
import { followNode, haveSameOrigin, History } from '../history.ts'
import { LeaderTask } from '../leader-task.ts'
import { injectedFailure, ObservedMachine, taggedCodec } from '../observed-machine.ts'
import { isJoinExcused, Process } from '../process.ts'
import { Rollout } from '../rollout.ts'
import { observeState } from '../system-log.ts'
import { type MessageObserver, serviceName, Wire } from '../transport.ts'
import { type Invariant, limitMs, toRandom, type World } from '../world.ts'
import { NodeDisk } from './disk.ts'

/** A process whose node has started. */
export type RunningProcess = NodeProcess & { readonly node: SimulatedNode }

export class NodeDeployment {
  readonly world: World
  readonly app: Application
  readonly wire: Wire
  readonly rollout: Rollout
  readonly all: NodeComputer[] = []
  readonly histories: History[] = []
  hasOperatorMistake = false
  /** Compares the initial states of nodes that have no cluster yet. */
  readonly initialStates: CommandLog

  constructor(world: World, app: Application) {
    this.world = world
    this.app = app
    this.wire = new Wire(world)
    this.rollout = new Rollout(world, app)
    if (world.config.isNamed) this.wire.dns = new Dns(world, this.all, () => this.histories.length > 0, 2)
    this.wire.service = () => this.all.filter(({ isListed }) => isListed).map(({ address }) => address)
    this.initialStates = new CommandLog(world, app)
  }

  get running(): readonly RunningProcess[] {
    return this.all.flatMap(({ running }) => running ?? [])
  }

  /** The processes that consider themselves leaders. */
  get leaders(): readonly RunningProcess[] {
    return this.running.filter(({ id, node }) => node.leader === id)
  }

  /** Returns the computer whose node has or last had this id, preferably in `history`. */
  find(id: NodeId, history: History): NodeComputer | undefined {
    const computers = this.all.filter((computer) => computer.id === id)
    return computers.find((computer) => computer.history === history) ?? computers[0]
  }

  /** Adds a computer with an empty disk. */
  add(initialMembers: readonly number[] | null): NodeComputer {
    const computer = new NodeComputer(this, this.all.length + 1, initialMembers)
    this.all.push(computer)
    return computer
  }

  /** Returns the history that a stored identity belongs to, which is a new one if it conflicts with all others. */
  historyOf(cluster: Cluster, computer: NodeComputer): History {
    let history = this.histories.findLast((known) => haveSameOrigin(known.cluster, cluster))
    if (history === undefined) {
      this.#checkBootstrap(cluster, computer)
      history = new History(this.world, this.app, cluster)
      if (this.histories.push(history) > 1) this.world.cover('separate cluster bootstrapped')
    }
    return history
  }

  /** Fails the run, and describes all nodes. */
  failLiveness(problem: string): never {
    const { all, histories } = this
    const lines = all.map(({ number, running, history }) => {
      if (running === null) return `node ${number}: down`
      const status = running.node.status()
      const cluster = history === null ? 'no cluster' : `cluster ${histories.indexOf(history) + 1}`
      return `node ${number}: id ${status.id}, ${status.state}, ${cluster}, ${describeStatus(status)}`
    })
    this.world.violated(
      'Liveness',
      [`${problem} within ${limitMs / 1000} s without faults`, ...lines].join('\n  '),
    )
  }

  /** Checks that a computer was entitled to be the first one with this identity. */
  #checkBootstrap({ initialMembers }: Cluster, { number, knowsMismatch }: NodeComputer): void {
    const { world, wire, histories } = this
    if (knowsMismatch && world.faults.isActive && initialMembers.length > 1)
      world.violated(
        'ClusterIsolation',
        `node ${number} bootstrapped, although an initial member had disagreed`,
      )
    if ((wire.dns?.candidates ?? 0) === 0) return
    world.cover('bootstrapped by expected size')
    const earlier = new Set(
      histories.flatMap(({ cluster }) => cluster.initialMembers.map(({ storageId }) => storageId)),
    )
    if (initialMembers.some(({ storageId }) => earlier.has(storageId)))
      world.violated(
        'ClusterIsolation',
        `node ${number} bootstrapped a second cluster from an overlapping set`,
      )
  }
}

export class NodeComputer extends Computer<NodeProcess> {
  readonly disk: NodeDisk
  readonly #deployment: NodeDeployment
  /** The id that the node had at its latest start. A named node has none before its first one. */
  id: NodeId | null
  role: 'voter' | 'learner' = 'voter'
  zone: string | undefined
  /** Whether the orchestrator has created the computer, with the options of the recipe. */
  isReplica = false
  /** Whether the DNS name of the service lists the computer. */
  isListed = true
  /** The computers in the `bootstrap` or `members` option. */
  initialMembers: readonly number[] | null
  /** The computers in the `join` option, or `null` for all. */
  contacts: readonly NodeComputer[] | null = null
  /** The latest failure to join, until the node has started. */
  joinError: JoinError | null = null
  /** Whether the node has reported a mismatch with another of its initial members before it had a cluster. */
  knowsMismatch = false
  /** The names that the previous process had revoked, until the computer leaves its history. */
  revoked: readonly string[] = []
  /** The process that sent each read context. */
  readonly readContexts: Map<string, NodeProcess> = new Map()
  /** The cluster that the node must rejoin, because it has set its corrupt data aside. */
  repairing: History | null = null
  #history: History | null = null

  constructor(deployment: NodeDeployment, number: number, initialMembers: readonly number[] | null) {
    const { world } = deployment
    const { isNamed } = world.config
    super(world, number, isNamed ? `node-${number}` : undefined)
    this.id = isNamed ? null : number
    this.initialMembers = initialMembers
    const { zones } = world.config.orchestrator
    this.zone = isNamed ? zones[number % zones.length] : undefined
    this.disk = new NodeDisk(world, number)
    world.observers.add(this.disk.checkCompaction)
    this.disk.onSetAside = () => {
      const { owner } = this.disk
      if (owner !== null && this.history?.members.includes(owner) === true)
        world.violated(
          'StorageDurability',
          `node ${number} set its data aside while its id ${owner} was a member`,
        )
    }
    this.disk.onReplaced = () => {
      const { history } = this
      this.leaveHistory()
      this.repairing = history
    }
    this.#deployment = deployment
  }

  /** The options that place the node in a cluster, with the current addresses of the other computers. */
  get placement(): Pick<
    RaftNodeOptions<never, never, never, never>,
    'id' | 'bootstrap' | 'name' | 'members' | 'join' | 'expectedSize' | 'role'
  > {
    const { name, role, initialMembers, contacts } = this
    const { all } = this.#deployment
    if (name === undefined)
      return { id: this.number, bootstrap: initialMembers === null ? undefined : { voters: initialMembers } }
    // The only member of a cluster refuses to start beside another cluster, so the operator starts it without peers.
    if (this.joinError?.reason === 'other-cluster' && this.history !== null) return { name }
    if (this.isReplica && contacts === null) return { name, join: [serviceName], expectedSize: 3 }
    const byDns = contacts === null && this.#deployment.wire.dns?.placement(this.number)
    if (byDns) return { name, ...byDns }
    const members = all.filter(({ number }) => initialMembers?.includes(number))
    return {
      name,
      role,
      members: Object.fromEntries(members.map((computer) => [computer.name as string, computer.address])),
      join: (contacts ?? all).filter((computer) => computer !== this).map(({ address }) => address),
    }
  }

  get running(): RunningProcess | null {
    return this.process?.node ? (this.process as RunningProcess) : null
  }

  /** The history of the cluster that the disk belongs to. */
  get history(): History | null {
    if (this.#history !== null) return this.#history
    const { cluster } = this.disk
    this.#history = cluster && this.#deployment.historyOf(cluster, this)
    return this.#history
  }

  /** Detaches a stopped computer from its history, because its disk is about to be wiped or recovered. */
  leaveHistory(): void {
    this.#history = null
    this.knowsMismatch = false
    this.revoked = []
    this.repairing = null
  }

  checkRejoined(): void {
    if (this.repairing === null) return
    const { world } = this.#deployment
    if (this.history !== this.repairing)
      world.violated('ClusterIsolation', `node ${this.number} did not rejoin its cluster after a repair`)
    world.cover('corrupt member replaced')
    this.repairing = null
  }

  protected createProcess(rng: Rng): NodeProcess {
    return new NodeProcess(this.#deployment, this, rng)
  }
}

export class NodeProcess extends Process implements MessageObserver {
  override readonly observer: MessageObserver = this
  readonly computer: NodeComputer
  readonly release: Application
  readonly machine: ObservedMachine
  readonly #deployment: NodeDeployment
  readonly #forbidden = new WeakMap<object, Invariant>()
  /** 0 until the transport has started. */
  id: NodeId = 0
  node: SimulatedNode | null = null
  task: LeaderTask | null = null
  /** The history whose checkers follow this process. `null` until the node takes part in a cluster. */
  history: History | null = null
  #storage: AsyncStorage | null = null
  /** The state of the node's latest core, which the checkers need before `start` has resolved. */
  #core: Raft | null = null
  /** A node has a temporary core until it is active. */
  readonly #cores = new Set<unknown>()
  hasReportedMismatch = false

  constructor(deployment: NodeDeployment, computer: NodeComputer, rng: Rng) {
    const { world, rollout, wire } = deployment
    super(world, wire, computer, rng)
    this.computer = computer
    this.#deployment = deployment
    this.release = rollout.releaseOf(computer.number)
    this.machine = new ObservedMachine(world, this.release, {
      number: computer.number,
      clock: this.clock,
      rng,
      database: computer.disk.database,
      commands: () => computer.history?.commands ?? deployment.initialStates,
      duringRestore: () => {
        if (world.faults.shouldInject('crashInRestore', rng, computer.number))
          this.killSoon(rng.pick(['crash', 'powerLoss']), 'fails during a restore')
      },
    })
  }

  get service(): SimulatedNode | null {
    return this.node
  }

  protected get machines(): readonly ObservedMachine[] {
    return [this.machine]
  }

  async start(): Promise<void> {
    const { number, computer, clock, world } = this
    let node: SimulatedNode
    try {
      const kind = nodeKind({
        ...world.config.node,
        ...computer.placement,
        zone: computer.zone,
        ...withInternals({
          limits: world.config.limits,
          observe: () =>
            this.#deployment.rollout.observe(
              observeState(`node ${number}`, this.machine, () => computer.history?.system),
            ),
        }),
        clock,
        stateMachine: this.machine.stateMachine,
        transport: this.transport,
        codecs: { command: taggedCodec, result: this.release.codecs.result },
        random: toRandom(this.rng.fork('node')),
        raft: {
          ...world.config.node.raft,
          invariants: (core) => {
            this.#core = core as Raft
            this.#cores.add(core)
            return invariants(core)
          },
          trace: (event) => this.history?.traced(event, number),
        },
        logger: this.logger,
      })
      const { disk } = computer
      node = await disk.start(this, kind, () => {
        this.#storage = disk.wal
        computer.history?.storages.set(disk.owner ?? 0, disk.image as LogImage)
      })
      computer.checkRejoined()
    } catch (error) {
      return this.failed(error)
    }
    this.node = node
    computer.joinError = null
    world.log(() => `node ${number} has started${this.name === undefined ? '' : ` with the id ${node.id}`}`)
    this.#listen(node)
    this.task = new LeaderTask(world, number, node, () => computer.history as History)
    world.observers.add(this.task.check)
    await node.stopped.catch((error: unknown) => this.failed(error))
  }

  override exited(): void {
    super.exited()
    if (this.id !== 0) this.computer.revoked = this.transport.revoked
    this.world.observers.delete(this.#awaitCluster)
    if (this.task !== null) this.world.observers.delete(this.task.check)
    this.machine.discard()
    this.history?.logs.stopped(this.id)
  }

  identified(id: NodeId): void {
    const forgotten = this.computer.revoked.find((name) => !this.transport.revoked.includes(name))
    if (forgotten !== undefined && id === this.computer.id)
      this.world.violated(
        'RemovedNodeIsolation',
        `node ${this.number} listens, but no longer refuses ${forgotten}`,
      )
    this.id = id
    this.computer.id = id
    this.#deployment.rollout.identified(this.number, id)
    this.world.observers.add(this.#awaitCluster)
  }

  sent(message: TransportMessage): void {
    this.history?.durability.sent(this.id, message)
    if (message.type !== 'MsgReadIndex' || message.from !== this.id) return
    // A response may be delayed across a restart, and would then confirm a later read with the same context.
    const context = message.context.join()
    if ((this.computer.readContexts.get(context) ?? this) !== this)
      this.world.violated(
        'Linearizability',
        `node ${this.number} reused a read context from before its restart`,
      )
    this.computer.readContexts.set(context, this)
  }

  /** A request from before a restart may be forwarded back to its origin, which then forwards it like any other. */
  received(message: TransportMessage): void {
    if (message.type === 'MsgReadIndex' && message.from === this.id)
      this.computer.readContexts.delete(message.context.join())
  }

  /** Fails the run if the node passes this message to its core. */
  mustIgnore(message: TransportMessage, invariant: Invariant): void {
    this.#forbidden.set(message, invariant)
  }

  protected override failed(error: unknown): void {
    super.failed(error)
    if (error instanceof JoinError) this.computer.joinError = error
    if (isCorruption(error) && this.name === undefined) this.computer.disk.restoreFiles()
    if (isWipeDetected(error)) this.computer.isOff = true
    if (isRaftError(error) && error.code === 'ERR_WAL_FAILED' && this.node !== null && !this.isStopping)
      this.#checkFailStop()
  }

  protected override isExpected(error: unknown): boolean {
    if (this.#deployment.rollout.explains(error, this)) return true
    const { histories, hasOperatorMistake, wire } = this.#deployment
    if (error instanceof JoinError)
      return isJoinExcused(error, hasOperatorMistake || wire.revoked.has(this.name ?? ''))
    if (error instanceof StateMachineError) return error.cause === injectedFailure
    return isWipeDetected(error)
      ? this.name === undefined && (this.computer.wasWiped || histories.length > 1)
      : super.isExpected(error)
  }

  protected reportsLeader(): boolean {
    const { node } = this
    return node !== null && (node.leader !== null || node.status().role === 'leader')
  }

  /** Attaches the checkers as soon as the node takes part in a cluster, before it handles its first event. */
  readonly #awaitCluster = (): void => {
    const { id, computer } = this
    // During a repair, the disk still has the log of the old id.
    if (computer.history === null || computer.disk.owner !== id) return
    // A node may take part before `start` resolves: while it joins, or while it checks that no other cluster is running.
    const state = this.node?.status().state
    // A node that learns of its removal while it bootstraps reports `removed` before it has loaded its state.
    if (
      this.#core === null ||
      (state === 'removed' && this.#cores.size < 2) ||
      state === 'starting' ||
      state === 'stopped'
    )
      return
    const image = computer.disk.image as LogImage
    // An initial member stores its identity first, and takes part once it has written the initial snapshot.
    if (
      image.last.index === 0 &&
      computer.history.cluster.initialMembers.some((initial) => initial.id === id)
    )
      return
    this.world.observers.delete(this.#awaitCluster)
    this.history = computer.history
    this.history.storages.set(id, image)
    this.history.logs.started(id, image, this.#core.appliedConfig, this.#core.log.applied)
  }

  #listen(node: SimulatedNode): void {
    const world = this.world
    node.on('messageReceived', ({ message }) => {
      const invariant = this.#forbidden.get(message)
      if (invariant === undefined) return
      const sender =
        invariant === 'ClusterIsolation' ? 'of another cluster' : 'which it knows not to be a member'
      world.violated(
        invariant,
        `node ${this.number} accepted a ${message.type} from node ${message.from}, ${sender}`,
      )
    })
    followNode(world, node, `node ${this.number}`, () => this.computer.history as History)
    node.on('removed', () => {
      world.cover('node learned of its removal')
      if (!this.#deployment.histories.some(({ removedAt }) => removedAt.has(this.id)))
        world.after(0, () => this.#checkRemoval())
    })
    node.on('clusterMismatch', ({ peer, message }) => {
      const { computer } = this
      world.cover('cluster mismatch reported')
      if (message.startsWith('waiting for an unreachable'))
        world.cover('mismatch with an unreachable initial member')
      if (computer.history === null && this.name === undefined && computer.initialMembers?.includes(peer))
        computer.knowsMismatch = true
      this.hasReportedMismatch = true
      if (!this.#deployment.hasOperatorMistake)
        world.violated(
          'UnexpectedError',
          `node ${this.number} reported a mismatch without an operator mistake: ${message}`,
        )
    })
  }

  #checkRemoval(): void {
    if (
      this.#deployment.histories.length === 1 &&
      this.#deployment.histories[0]?.removedAt.has(this.id) !== true
    )
      this.world.violated('ConfigAgreement', `node ${this.number} reported its removal, but was not removed`)
  }

  #checkFailStop(): void {
    const write = this.#storage?.write({ hardState: null, entries: [], snapshot: null, mustSync: false })
    const accepted = (): never =>
      this.world.violated(
        'StorageDurability',
        `the WAL of node ${this.number} accepted a write after an I/O error`,
      )
    this.world.spawn(Promise.resolve(write).then(accepted, () => {}))
  }
}

/** A node must detect a wipe before it takes part. If its core finds that entries are missing, that check has failed. */
function isWipeDetected(error: unknown): boolean {
  return error instanceof LogLostError && error.commit === null
}
