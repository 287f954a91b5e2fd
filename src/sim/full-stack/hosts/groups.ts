/** The groups of a run, and the checks of their creation and deletion. */

import type { LogIndex, NodeId } from '../../../core/types.ts'
import type { Catalog } from '../../../host/catalog.ts'
import type { Cluster } from '../../../node/cluster/cluster-record.ts'
import { readMetadata } from '../../../node/cluster/metadata.ts'
import type { AsyncStorage } from '../../../storage/storage.ts'
import type { Application } from '../application.ts'
import { Clients, type Target } from '../clients.ts'
import { CommandLog } from '../command-log.ts'
import type { Computer } from '../computer.ts'
import type { Database } from '../database.ts'
import { imageOf, isDamaged } from '../disk.ts'
import { haveSameOrigin, History } from '../history.ts'
import type { LeaderTask } from '../leader-task.ts'
import type { World } from '../world.ts'

/** A running replica that takes part in its group. */
export interface GroupMember extends Target {
  readonly id: NodeId
  readonly label: string
  readonly computer: Computer
  readonly task: LeaderTask | null
}

export class Groups {
  readonly world: World
  readonly app: Application
  /** Includes the deleted groups, oldest first. */
  readonly all: Group[] = []
  /** Compares the initial states of replicas that do not belong to a group yet. */
  readonly initialStates: CommandLog
  /** The backups from which the operator creates groups, by the name of the new group. */
  readonly backups: Map<string, { readonly history: History; readonly index: LogIndex }> = new Map()
  /** The replicas that have restored a state at some time. */
  readonly restored: Set<NodeId> = new Set()
  /** The number of Raft messages that replicas have sent. */
  messages = 0
  /** The database with which each replica first started, or `null` once the replica has been deleted. */
  readonly #databases = new Map<NodeId, Database | null>()

  constructor(world: World, app: Application) {
    this.world = world
    this.app = app
    this.initialStates = new CommandLog(world, app)
  }

  /** The groups that have a running replica. */
  get active(): readonly Group[] {
    return this.all.filter(({ running }) => running.length > 0)
  }

  /** Returns the group that a log belongs to, or `null` if its replica has not joined one or it is damaged. */
  of(name: string, log: AsyncStorage): Group | null {
    if (isDamaged(log)) return null
    const { cluster = null, isFromBackup = false } = readMetadata(log, {}) ?? {}
    // An interrupted restore is repeated with another identity.
    if (cluster === null || (isFromBackup && log.lastIndex() === 0)) return null
    // Replica ids are never reused, so the initial members identify a group.
    const known = this.all.find(
      ({ history }) => history.cluster.initialMembers[0]?.id === cluster.initialMembers[0]?.id,
    )
    if (known === undefined) {
      if (this.all.some((group) => group.name === name)) this.world.cover('group recreated')
      const group = new Group(this.world, this.app, name, cluster)
      this.all.push(group)
      const backup = isFromBackup ? this.backups.get(name) : undefined
      if (backup !== undefined) group.history.restore(backup.history, backup.index, imageOf(log).last)
      return group
    }
    if (known.name !== name || !haveSameOrigin(known.history.cluster, cluster))
      this.world.violated(
        'ClusterIsolation',
        `the group ${name} has an initial member of another history of ${known.name}`,
      )
    return known
  }

  /** Checks that a replica starts on the disk on which it first started, and never after its deletion. */
  replicaOpened(id: NodeId, label: string, database: Database): void {
    const known = this.#databases.get(id)
    if (known === null) this.world.violated('GroupLifecycle', `${label} started after its deletion`)
    if ((known ?? database) !== database)
      this.world.violated('GroupLifecycle', `${label} has the id of a replica on another disk`)
    this.#databases.set(id, database)
  }

  /** Checks that a host deletes a voter only together with its group. */
  replicaDeleted(
    name: string,
    id: NodeId,
    log: AsyncStorage,
    catalog: Pick<Catalog, 'groups'> | undefined,
  ): void {
    this.#databases.set(id, null)
    const history = this.of(name, log)?.history
    if (
      history?.isVoter(id) === true &&
      catalog?.groups.get(name)?.id === history.cluster.initialMembers[0]?.id
    )
      this.world.violated('GroupLifecycle', `replica ${id} was deleted while it was a voter of ${name}`)
  }
}

/** One group, from its creation to its deletion. A group that is recreated under the same name is another one. */
export class Group {
  readonly world: World
  readonly app: Application
  readonly name: string
  readonly history: History
  readonly clients: Clients
  /** The replicas that take part in the group. */
  running: readonly GroupMember[] = []
  /** Whether a call of `deleteGroup` has succeeded for this group. */
  isDeleted = false

  constructor(world: World, app: Application, name: string, cluster: Cluster) {
    this.world = world
    this.app = app
    this.name = name
    this.history = new History(world, app, cluster)
    this.clients = new Clients(this)
  }

  get histories(): readonly History[] {
    return [this.history]
  }

  /** The replicas that consider themselves leaders. */
  get leaders(): readonly GroupMember[] {
    return this.running.filter(({ id, node }) => node.leader === id)
  }

  get isQuiesced(): boolean {
    return this.running.length > 0 && this.running.every(({ node }) => node.status().isQuiesced)
  }
}
