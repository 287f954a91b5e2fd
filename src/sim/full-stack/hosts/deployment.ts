/** One cluster of `RaftHost`s, one on each computer. */

import { OptionsError } from '../../../core/errors.ts'
import { invariants } from '../../../core/invariants.ts'
import type { Raft } from '../../../core/raft/state.ts'
import type { NodeId } from '../../../core/types.ts'
import { Catalog } from '../../../host/catalog.ts'
import type { HostInternals } from '../../../host/limits.ts'
import { catalogLog, catalogLogName } from '../../../host/catalog-client.ts'
import type { RaftHost } from '../../../host/raft-host.ts'
import { JoinError } from '../../../node/api/errors.ts'
import { withInternals } from '../../../node/api/internals.ts'
import { readMetadata } from '../../../node/cluster/metadata.ts'
import { hostKind } from '../../../server/repair.ts'
import type { AsyncStorage, SharedStorage } from '../../../storage/storage.ts'
import type { SharedWal } from '../../../storage/wal/shared-wal.ts'
import type { Rng } from '../../env/rng.ts'
import type { Application } from '../application.ts'
import type { TaggedCommand } from '../command-log.ts'
import { Computer } from '../computer.ts'
import { copyImage, imageOf } from '../disk.ts'
import { Dns } from '../dns.ts'
import { injectedFailure, type ObservedMachine, taggedCodec, type TaggedQuery } from '../observed-machine.ts'
import { isJoinExcused, Process } from '../process.ts'
import { Rollout } from '../rollout.ts'
import { type MessageObserver, Wire } from '../transport.ts'
import { toRandom, type World } from '../world.ts'
import { type CatalogHistory, ObservedCatalog } from './catalog.ts'
import { HostDisk, logName, parseLogName } from './disk.ts'
import { type GroupMember, Groups } from './groups.ts'
import { ObservedReplica } from './replica.ts'

export type SimulatedHost = RaftHost<TaggedCommand, unknown, TaggedQuery, unknown>

/** A process whose host has started. */
export type RunningHost = HostProcess & { readonly host: SimulatedHost }

/** A computer gets another name once this one is revoked. */
const initialName = (number: number): string => `host-${number}`

export class HostDeployment {
  readonly world: World
  readonly app: Application
  readonly wire: Wire
  readonly rollout: Rollout
  readonly groups: Groups
  readonly catalogs: CatalogHistory[] = []
  readonly hostIds: Map<number, readonly NodeId[]> = new Map()
  /** The ids of the hosts whose disk was wiped or corrupted, or whose name the operator has tried to revoke. */
  readonly lostIds: Set<NodeId> = new Set()
  readonly all: HostComputer[] = []

  constructor(world: World, app: Application) {
    this.world = world
    this.app = app
    this.wire = new Wire(world)
    this.rollout = new Rollout(world, app)
    this.wire.dns = new Dns(world, this.all, () => this.catalogs.length > 0, 0)
    this.groups = new Groups(world, app)
  }

  get running(): readonly RunningHost[] {
    return this.all.flatMap(({ running }) => running ?? [])
  }

  get leaders(): readonly GroupMember[] {
    return this.groups.active.flatMap(({ leaders }) => leaders)
  }

  /** In half of the runs, the hosts are in two or three zones. */
  zoneOf(number: number): string | undefined {
    const zones = this.world.rng.fork('host zones').pick([0, 0, 2, 3])
    return zones === 0 ? undefined : `zone-${this.world.rng.fork('host zone', number).below(zones)}`
  }

  /** Adds a computer with an empty disk. The first `config.voters` ones are the initial members. */
  add(): HostComputer {
    const computer = new HostComputer(this, this.all.length + 1)
    this.all.push(computer)
    return computer
  }
}

export class HostComputer extends Computer<HostProcess> {
  declare name: string
  readonly disk: HostDisk
  /** Makes the host lose power once in a later deletion, even after the fault phase. */
  losesPowerInDeletion = false
  /** Keeps the host from starting, independently of the faults that use `isOff`. */
  isDead = false
  readonly #deployment: HostDeployment

  constructor(deployment: HostDeployment, number: number) {
    super(deployment.world, number, initialName(number))
    this.disk = new HostDisk(deployment.world, number)
    this.disk.onSetAside = () => {
      const { catalog } = this.disk
      const id = (catalog && readMetadata(catalog, {})?.node) ?? 0
      if (deployment.catalogs.some(({ members }) => members.includes(id)))
        deployment.world.violated(
          'StorageDurability',
          `host ${number} set its data aside while its id ${id} was a member`,
        )
    }
    this.#deployment = deployment
  }

  get running(): RunningHost | null {
    return this.process?.host ? (this.process as RunningHost) : null
  }

  override start(): void {
    if (!this.isDead) super.start()
  }

  protected createProcess(rng: Rng): HostProcess {
    return new HostProcess(this.#deployment, this, rng)
  }
}

export class HostProcess extends Process {
  declare readonly name: string
  readonly computer: HostComputer
  readonly release: Application
  /** The replicas that have been given a state machine and have not stopped, by id. */
  readonly replicas: Map<NodeId, ObservedReplica> = new Map()
  protected override readonly stopLimitMs = 6_000
  readonly #deployment: HostDeployment
  readonly #explainedErrors = new WeakSet<Error>()
  protected readonly machines: ObservedMachine[] = []
  #replicaStarts = 0
  #catalog: ObservedCatalog | null = null
  /** The transport carries only the catalog's messages one by one. */
  override readonly observer: MessageObserver = {
    history: null,
    identified: (id) => {
      const { hostIds, rollout } = this.#deployment
      hostIds.set(this.number, [...new Set([...(hostIds.get(this.number) ?? []), id])])
      rollout.identified(this.number, id)
    },
    sent: (message) => this.#catalog?.history?.durability.sent(this.#catalog.id, message),
    received() {},
    mustIgnore() {},
  }
  host: SimulatedHost | null = null

  constructor(deployment: HostDeployment, computer: HostComputer, rng: Rng) {
    super(deployment.world, deployment.wire, computer, rng)
    this.computer = computer
    this.release = deployment.rollout.releaseOf(computer.number)
    this.#deployment = deployment
  }

  get service(): SimulatedHost | null {
    return this.host
  }

  async start(): Promise<void> {
    const { world, computer, clock, transport, logger } = this
    const { all, groups, rollout } = this.#deployment
    const isInitial = this.number <= world.config.voters && this.name === initialName(this.number)
    const initialMembers = isInitial ? all.slice(0, world.config.voters) : []
    try {
      const { disk } = computer
      const wal = (): SharedWal => disk.wal as SharedWal
      let catalog: AsyncStorage | undefined
      const kind = hostKind({
        ...world.config.node,
        ...world.config.host,
        ...withInternals(this.#internals(() => catalog as AsyncStorage)),
        name: this.name,
        zone: this.#deployment.zoneOf(this.number),
        version: rollout.versionOf(this.release),
        ...(this.#deployment.wire.dns?.placement(this.number) ?? {
          members: Object.fromEntries(
            initialMembers.map(({ number, address }) => [initialName(number), address]),
          ),
          join: all.filter((other) => other !== computer).map(({ address }) => address),
        }),
        clock,
        transport,
        logger,
        stateMachine: (group, id) => this.#openReplica(wal(), group, id).machine.stateMachine,
        onReplicaStarted: (_, node) => this.replicas.get(node.id)?.started(node),
        onReplicaStopped: (_, id) => {
          this.replicas.get(id)?.stopped()
          this.replicas.delete(id)
        },
        onReplicaDeleted: (group, id) => this.#deleteDatabase(wal(), group, id),
        codecs: { command: taggedCodec, result: this.release.codecs.result },
        random: toRandom(this.rng.fork('node')),
        raft: {
          ...world.config.node.raft,
          invariants,
          trace: (event) => this.replicas.get(event.node)?.history?.traced(event, this.number),
        },
      })
      const storage: SharedStorage = {
        logs: () => wal().logs(),
        log: (name) => wal().log(name),
        deleteLog: (name) => this.#deleteLog(wal(), name),
      }
      const start: typeof kind.start = (_, embedding) => {
        catalog = embedding.rejoin?.storage ?? storage.log(catalogLogName(storage))
        return kind.start(() => storage, embedding)
      }
      this.host = await disk.start(this, { ...kind, start }, () => {
        for (const [name, log] of disk.logs) {
          const { group, id } = parseLogName(name)
          if (name.includes('@')) groups.of(group, log)?.history.storages.set(id, imageOf(log))
        }
      })
      if (catalogLogName(storage) !== catalogLog) world.cover('corrupt catalog replaced')
    } catch (error) {
      return this.failed(error)
    }
    world.log(() => `host ${this.number} has started`)
    this.#checkReplicas(this.host)
    await this.host.stopped.catch((error: unknown) => this.failed(error))
  }

  override exited(): void {
    super.exited()
    if (this.host?.groups().some(({ isMoving }) => isMoving)) this.world.cover('host exited during a move')
    for (const replica of this.replicas.values()) replica.stopped()
    this.#catalog?.history?.logs.stopped(this.#catalog.id)
  }

  protected override isExpected(error: unknown): boolean {
    if (this.#deployment.rollout.explains(error, this)) return true
    return error instanceof JoinError
      ? isJoinExcused(error, this.computer.wasWiped || this.#deployment.wire.revoked.has(this.name))
      : super.isExpected(error)
  }

  protected reportsLeader(): boolean {
    return [...this.replicas.values()].some(({ node }) => node !== null && node.leader !== null)
  }

  /** Checks periodically that replicas fail only because of injected faults, and quiesce only without work. */
  #checkReplicas(host: SimulatedHost): void {
    for (const { group, id, error } of host.replicas()) {
      if (error === null || this.#explainedErrors.has(error)) continue
      this.#explainedErrors.add(error)
      if (error.cause === injectedFailure) this.world.cover('state machine failed')
      else if (this.#deployment.rollout.explains(error, this)) this.killSoon('crash', 'is restarted')
      else if (error instanceof OptionsError && this.#deployment.groups.backups.has(group))
        this.world.cover('restore of a group interrupted')
      else if (!this.computer.disk.explains(error, true))
        this.world.violated(
          'UnexpectedError',
          `replica ${id} of ${group} on host ${this.number} failed: ${error.message}`,
          error,
        )
    }
    const { network } = this.#deployment.wire
    const isReachable = (other: number): boolean =>
      other === this.number || (network.isOpen(this.number, other) && network.isOpen(other, this.number))
    for (const replica of this.replicas.values()) {
      replica.checkQuiescence(50)
      replica.checkKeepalives(50, isReachable)
    }
    this.clock.setTimer(50, () => this.#checkReplicas(host))
  }

  #internals(catalog: () => AsyncStorage): HostInternals {
    return {
      limits: this.world.config.limits,
      catalogRaft: {
        ...this.world.config.node.raft,
        invariants: (core) => {
          if ((core as Raft).id === this.#catalog?.id) this.#catalog.attach(core as Raft)
          return invariants(core)
        },
        trace: (event) => this.#catalog?.history?.traced(event, this.number),
      },
      observe: (node) => {
        const { id, stateMachine } = node
        if (!(stateMachine instanceof Catalog))
          return (this.replicas.get(id) as ObservedReplica).stateObserver
        this.#catalog = new ObservedCatalog(this.#deployment, this.number, node, stateMachine, catalog())
        return this.#deployment.rollout.observe(this.#catalog)
      },
    }
  }

  #openReplica(wal: SharedWal, group: string, id: NodeId): ObservedReplica {
    const { groups } = this.#deployment
    const rng = this.rng.fork('replica', id, ++this.#replicaStarts)
    const log = wal.log(logName(group, id))
    const replica = new ObservedReplica(groups, this, { groupName: group, id, log }, rng)
    if (this.replicas.has(id)) this.world.violated('GroupLifecycle', `${replica.label} runs twice`)
    // After a crash, the host could not tell that it has a database to delete.
    if (!wal.logs().includes(logName(group, id)))
      this.world.violated('GroupLifecycle', `${replica.label} has a database, but no log`)
    this.replicas.set(id, replica)
    this.machines.push(replica.machine)
    return replica
  }

  async #deleteDatabase(wal: SharedWal, group: string, id: NodeId): Promise<void> {
    const { world, rng } = this
    const label = `replica ${id} of ${group} on host ${this.number}`
    if (this.replicas.has(id)) world.violated('GroupLifecycle', `${label} was deleted while it was running`)
    world.log(() => `${label} is deleted`)
    this.#deployment.groups.replicaDeleted(
      group,
      id,
      wal.log(logName(group, id)),
      this.#deployment.catalogs.at(-1),
    )
    await new Promise<void>((resolve) => this.clock.setTimer(rng.exponential(world.config.syncMs), resolve))
    this.computer.disk.databases.delete(id)
    this.#maybeLosePower()
  }

  async #deleteLog(wal: SharedWal, name: string): Promise<void> {
    const { group, id } = parseLogName(name)
    const { disk } = this.computer
    if (name.startsWith(catalogLog)) return disk.deleteLog(name)
    const log = wal.log(name)
    if (disk.databases.has(id))
      this.world.violated('GroupLifecycle', `host ${this.number} deleted the log ${name} before its database`)
    // A leader may still count the acknowledgements of this replica.
    this.#deployment.groups.of(group, log)?.history.storages.set(id, copyImage(imageOf(log)))
    await disk.deleteLog(name)
    this.world.cover('log deleted')
    this.#maybeLosePower()
  }

  /** Called after each step of a deletion. */
  #maybeLosePower(): void {
    const { world, computer, rng } = this
    const isForced = computer.losesPowerInDeletion && rng.below(2) === 0
    if (!isForced && !world.faults.shouldInject('powerLossInDeletion', rng, this.number)) return
    computer.losesPowerInDeletion = false
    this.killSoon('powerLoss', 'loses power during a deletion')
  }
}
