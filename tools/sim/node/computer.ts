/** A computer has a disk, and a supervisor that restarts its process. */

import type { JoinError } from '../../../src/common/api/errors.ts'
import type { Health } from '../../../src/common/api/health.ts'
import type { NodeId } from '../../../src/core/types.ts'
import type { Rng } from '../common/env/rng.ts'
import { Disk } from './disk.ts'
import type { Environment } from './environment.ts'
import type { History } from './history.ts'
import { Process, type Placement, type SimulatedNode } from './process.ts'
import { firstPort, formatAddress, serviceName } from './transport.ts'
import type { World } from './world.ts'

/** Stands for a member that the operator plans to add. No computer has this address. */
const vacantAddress = formatAddress(0)

/** A process whose node has started. */
export type RunningProcess = Process<Computer> & { readonly node: SimulatedNode }

export class Computer {
  /** Identifies the computer on the network and in messages. An unnamed node has it as its id. */
  readonly number: number
  readonly disk: Disk
  readonly #environment: Environment
  /** The computers of the run, including this one and those that are added later. */
  readonly #all: readonly Computer[]
  readonly #world: World
  readonly #rng: Rng
  /** The name of its node. */
  name: string | undefined
  port: number = firstPort
  process: Process<Computer> | null = null
  /** Whether the supervisor has given up on this computer, or the operator has turned it off. */
  isOff = false
  wasWiped = false
  /** The id that the node had at its latest start. A named node has none before its first one. */
  id: NodeId | null
  role: 'voter' | 'learner' = 'voter'
  zone: string | undefined
  /**
   * Whether the orchestrator has created the computer, which then joins through the DNS name of the service.
   */
  isReplica = false
  /** Whether the DNS name of the service lists the computer. */
  isListed = true
  /** The computers in the `bootstrap` or `members` option. */
  initialMembers: readonly number[] | null
  /** The computers in the `join` option, or `null` for all. */
  contacts: readonly Computer[] | null = null
  /** The latest failure to join, until the node has started. */
  joinError: JoinError | null = null
  /** The names that the previous process had revoked, until the computer leaves its history. */
  revoked: readonly string[] = []
  /** The process that sent each read context. */
  readonly readContexts: Map<string, Process> = new Map()
  /** The cluster that the node must rejoin, because it has set its corrupt data aside. */
  repairing: History | null = null
  #history: History | null = null
  #starts = 0
  /**
   * Whether the node has started with a cluster. Its options then list peers, even after a loss of its disk.
   */
  #listsPeers = false

  constructor(
    environment: Environment,
    all: readonly Computer[],
    number: number,
    initialMembers: readonly number[] | null,
  ) {
    const { world } = environment
    const { isNamed } = world.config
    this.number = number
    this.name = isNamed ? `node-${number}` : undefined
    this.#environment = environment
    this.#all = all
    this.#world = world
    this.#rng = world.rng.fork('host', number)
    this.id = isNamed ? null : number
    this.initialMembers = initialMembers
    const { zones } = world.config.orchestrator
    this.zone = isNamed ? zones[number % zones.length] : undefined
    this.disk = new Disk(world, number)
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
  }

  get address(): string {
    return formatAddress(this.number, this.port)
  }

  /** The options that place the node in a cluster, with the current addresses of the other computers. */
  get placement(): Placement {
    const { name, role, initialMembers, contacts } = this
    const all = this.#all
    if (name === undefined)
      return { id: this.number, bootstrap: initialMembers === null ? undefined : { voters: initialMembers } }
    // The only member of a cluster refuses to start beside another cluster, so the operator replaces its
    // peers.
    if (this.joinError?.reason === 'other-cluster' && this.history !== null)
      return { name, join: [vacantAddress] }
    if (this.isReplica && contacts === null) return { name, join: [serviceName] }
    const members = all.filter(({ number }) => initialMembers?.includes(number))
    const addresses = Object.fromEntries(
      members.map((computer) => [computer.name as string, computer.address]),
    )
    // The first member of a cluster of one starts without peers. `Process` then restarts it with them.
    const isFounder = members.length === 1 && members[0] === this
    if (isFounder && !this.#listsPeers) return { name, role, members: addresses }
    const peers = (contacts ?? all).filter((computer) => computer !== this).map(({ address }) => address)
    return {
      name,
      role,
      members: members.length > 0 ? addresses : undefined,
      join: peers.length > 0 ? peers : [vacantAddress],
    }
  }

  get running(): RunningProcess | null {
    return this.process?.node ? (this.process as RunningProcess) : null
  }

  /** The history of the cluster that the disk belongs to. */
  get history(): History | null {
    if (this.#history !== null) return this.#history
    const { cluster } = this.disk
    this.#history = cluster && this.#environment.historyOf(cluster, this.number)
    return this.#history
  }

  /** Detaches a stopped computer from its history, because its disk is about to be wiped or recovered. */
  leaveHistory(): void {
    this.#history = null
    this.revoked = []
    this.repairing = null
  }

  checkRejoined(): void {
    if (this.repairing === null) return
    const world = this.#world
    if (this.history !== this.repairing)
      world.violated('ClusterIsolation', `node ${this.number} did not rejoin its cluster after a repair`)
    world.cover('corrupt member replaced')
    this.repairing = null
  }

  start(): void {
    if (this.process !== null || this.isOff) return
    this.#listsPeers ||= this.history !== null || this.repairing !== null
    this.process = new Process(this.#environment, this, this.#rng.fork('process', ++this.#starts))
    this.#world.spawn(this.process.start())
  }

  /** Ends the process at once, and schedules a restart. */
  kill(how: 'crash' | 'powerLoss'): void {
    const { process } = this
    this.process = null
    if (how === 'crash') process?.transport.hintExit()
    process?.exited()
    this.disk.release(how)
    if (process === null) return
    const isQuick = this.#rng.below(3) === 0 || !this.#world.faults.isActive
    this.#world.after(isQuick ? 5 : this.#rng.exponential(500), () => this.start())
  }

  /** Ends the process and empties the disk. The node restarts with the same options. */
  wipe(): void {
    this.#world.note(`the operator wipes the disk of node ${this.number}`)
    this.kill('crash')
    this.leaveHistory()
    this.disk.wipe()
    this.wasWiped = true
  }

  /** Follows the advice for a member with old data: stops it, empties its disk, and starts it with `join`. */
  replaceOldData(): void {
    this.#world.note(`the operator empties the disk of node ${this.number}, whose data is old`)
    this.#world.cover('old data replaced by the operator')
    this.kill('crash')
    this.leaveHistory()
    this.disk.wipe()
    this.initialMembers = null
    this.contacts = null
  }

  /**
   * Starts once without the volume, which replaces the member, and then with it, after which the operator
   * must step in.
   */
  async missVolume(): Promise<void> {
    const world = this.#world
    const expectHealth = async (health: Health, where: string): Promise<void> => {
      if (!(await world.waitFor(() => this.process?.node?.health() === health)))
        world.violated('Liveness', `node ${this.number} does not become ${health} ${where}`)
    }
    world.note(`node ${this.number} starts without its volume, and then with it`)
    this.wasWiped = true
    this.kill('powerLoss')
    this.leaveHistory()
    const mount = this.disk.unmount()
    await expectHealth('ready', 'without its volume')
    this.kill('powerLoss')
    this.leaveHistory()
    mount()
    await expectHealth('removed', 'on its old volume')
    this.replaceOldData()
    await expectHealth('ready', 'on its emptied volume')
  }
}
