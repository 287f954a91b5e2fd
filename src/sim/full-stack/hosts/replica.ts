/** One execution of a replica, from the call of the state machine factory until it stops. */

import type { NodeId } from '../../../core/types.ts'
import type { StateObserver } from '../../../node/api/internals.ts'
import type { SystemState } from '../../../node/state/system-state.ts'
import type { AsyncStorage } from '../../../storage/storage.ts'
import type { Rng } from '../../env/rng.ts'
import type { VirtualClock } from '../../env/virtual-clock.ts'
import type { SimulatedNode } from '../clients.ts'
import type { Computer } from '../computer.ts'
import { Database } from '../database.ts'
import { imageOf } from '../disk.ts'
import { followNode, type History } from '../history.ts'
import { LeaderTask } from '../leader-task.ts'
import { injectedFailure, ObservedMachine } from '../observed-machine.ts'
import type { Process } from '../process.ts'
import { observeState } from '../system-log.ts'
import type { World } from '../world.ts'
import type { HostDisk } from './disk.ts'
import type { Group, GroupMember, Groups } from './groups.ts'

type Owner = Process & { readonly computer: Computer & { readonly disk: HostDisk } }

interface StoredReplica {
  readonly groupName: string
  readonly id: NodeId
  readonly log: AsyncStorage
}

export class ObservedReplica implements Omit<GroupMember, 'node'> {
  readonly id: NodeId
  readonly groupName: string
  readonly number: number
  readonly clock: VirtualClock
  readonly computer: Owner['computer']
  readonly machine: ObservedMachine
  readonly call: Process['call']
  readonly #groups: Groups
  readonly #world: World
  readonly #log: AsyncStorage
  readonly #database: Database
  #behindMs = 0
  #unsupportedMs = 0
  node: SimulatedNode | null = null
  task: LeaderTask | null = null
  /** The group whose checkers follow this replica. `null` until the replica takes part in it. */
  group: Group | null = null

  constructor(groups: Groups, process: Owner, { groupName, id, log }: StoredReplica, rng: Rng) {
    const { world } = groups
    const { number, clock, computer } = process
    this.id = id
    this.groupName = groupName
    this.number = number
    this.clock = clock
    this.computer = computer
    this.call = process.call.bind(process)
    this.#groups = groups
    this.#world = world
    this.#log = log
    this.#database = computer.disk.databases.get(id) ?? new Database()
    computer.disk.databases.set(id, this.#database)
    groups.replicaOpened(id, this.label, this.#database)
    this.machine = new ObservedMachine(world, process.release, {
      number,
      clock,
      rng,
      database: this.#database,
      commands: () => this.#storedGroup?.history.commands ?? groups.initialStates,
      beforeRestore: () => {
        if (!groups.restored.has(id) && world.faults.shouldInject('failedRestore', rng, number))
          throw injectedFailure
      },
      duringRestore: () => {
        if (world.faults.shouldInject('crashInRestore', rng, number))
          process.killSoon(rng.pick(['crash', 'powerLoss']), 'fails during a restore')
      },
    })
  }

  get history(): History | null {
    return this.group?.history ?? null
  }

  get stateObserver(): StateObserver<SystemState> {
    const observer = observeState(this.label, this.machine, () => this.#storedGroup?.history.system)
    return {
      ...observer,
      loaded: (state: SystemState) => {
        this.#groups.restored.add(this.id)
        observer.loaded(state)
      },
    }
  }

  get label(): string {
    return `replica ${this.id} of ${this.groupName} on host ${this.number}`
  }

  started(node: SimulatedNode): void {
    const history = (): History => this.#storedGroup?.history as History
    this.node = node
    this.#world.log(() => `${this.label} has started`)
    followNode(this.#world, node, this.label, history)
    node.on('clusterMismatch', ({ message }) =>
      this.#world.violated('ClusterIsolation', `${this.label} reported a mismatch: ${message}`),
    )
    node.on('membershipChanged', ({ confState }) => {
      const { initialMembers } = history().cluster
      for (const voter of confState.voters)
        if (!this.#groups.restored.has(voter) && !initialMembers.some(({ id }) => id === voter))
          this.#world.violated(
            'GroupLifecycle',
            `replica ${voter} became a voter before it had restored the state`,
          )
    })
    node.on('messageSent', ({ message }) => {
      this.#groups.messages++
      this.history?.durability.sent(this.id, message)
    })
    // A group without leader tasks stays dormant after a restart.
    const hasTask = this.#world.rng.fork(`leader task of ${this.groupName}`).below(2) === 0
    if (hasTask) this.task = new LeaderTask(this.#world, this.number, node, history)
    this.#world.observers.add(this.#observe)
  }

  stopped(): void {
    const { group } = this
    this.#world.observers.delete(this.#observe)
    this.machine.discard()
    if (group === null) return
    group.history.logs.stopped(this.id)
    group.running = group.running.filter((replica) => replica !== this)
  }

  /** Checks that a quiesced leader has no active follower that is behind. It may wait for its turn to probe it. */
  checkQuiescence(elapsedMs: number): void {
    const { node } = this
    const followers = node?.leader === this.id && node.status().isQuiesced ? node.metrics().followers : []
    const behind = followers.find(({ isActive, lagEntries }) => isActive && lagEntries > 0)
    this.#behindMs = behind === undefined ? 0 : this.#behindMs + elapsedMs
    if (behind !== undefined && this.#behindMs > this.#world.config.node.electionTimeoutMs)
      this.#world.violated(
        'Quiescence',
        `${this.label} has quiesced as the leader, although ${behind.name} is active and behind`,
      )
  }

  /**
   * Checks that a quiesced replica relies on keepalives only for peers that are reachable and work in its term: a follower
   * for its leader, and a leader for a quorum. Hosts need a few election timeouts to find out.
   */
  checkKeepalives(elapsedMs: number, isReachable: (host: number) => boolean): void {
    const status = this.node?.status()
    if (!status?.isQuiesced || status.leader === null) return void (this.#unsupportedMs = 0)
    const { leader, term, confState } = status
    // `status.leader` does not show what a non-voter relies on: it never campaigns, so its core keeps the id of a leader that
    // is gone. `hasLeader` is true for as long as keepalives cover the leader, so a stale cover is still detected.
    if (!confState.voters.includes(this.id) && this.node?.metrics().hasLeader === false)
      return void (this.#unsupportedMs = 0)
    const working = (this.group?.running ?? []).flatMap(({ id, number, node }) =>
      isReachable(number) && node.leader === leader && node.status().term === term ? [id] : [],
    )
    const isSupported =
      leader === this.id
        ? 2 * confState.voters.filter((id) => working.includes(id)).length > confState.voters.length
        : working.includes(leader)
    this.#unsupportedMs = isSupported ? 0 : this.#unsupportedMs + elapsedMs
    if (this.#unsupportedMs > 3 * this.#world.config.node.electionTimeoutMs + 200)
      this.#world.violated(
        'Quiescence',
        `${this.label} relies on keepalives for leader ${leader} of term ${term}, but only [${working.join()}] work in it`,
      )
  }

  get #storedGroup(): Group | null {
    return this.group ?? this.#groups.of(this.groupName, this.#log)
  }

  readonly #observe = (): void => {
    if (this.group === null) this.#attach()
    this.task?.check()
    this.computer.disk.checkRetention(this.#log, this.#database)
  }

  /** Attaches the checkers as soon as the replica takes part in its group, before it handles its first event. */
  #attach(): void {
    if (this.node?.status().state !== 'running') return
    const { confState, applied } = this.node.status()
    const group = this.#storedGroup as Group
    const image = imageOf(this.#log)
    this.group = group
    group.running = [...group.running, this as GroupMember]
    group.history.storages.set(this.id, image)
    group.history.logs.started(this.id, image, confState, applied)
  }
}
