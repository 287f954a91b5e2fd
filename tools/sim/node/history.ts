/**
 * The checkers of one cluster. Wiped disks and recovery create separate clusters within a run, each with its
 * own history.
 */

import { type Cluster, formatClusterId } from '../../../src/cluster/peers/identity/cluster-record.ts'
import { isMember, memberIds } from '../../../src/core/conf-state.ts'
import type { TraceEvent } from '../../../src/core/trace.ts'
import type { ConfState, EntryId, LogIndex, NodeId, Term } from '../../../src/core/types.ts'
import type { ClusterContext, LogImage } from '../common/checkers/context.ts'
import { DurabilityChecker } from '../common/checkers/durability.ts'
import { Ledger } from '../common/checkers/ledger.ts'
import { LogChecker } from '../common/checkers/logs.ts'
import type { Application } from './application.ts'
import { CommandLog } from './command-log.ts'
import { describe } from './describe.ts'
import { SystemLog } from './system-log.ts'
import type { World } from './world.ts'

export class History {
  /** The identity as the first member stored it. */
  readonly cluster: Cluster
  /** The id of the cluster in which the data began. A recovery keeps it. */
  origin: string
  readonly commands: CommandLog
  readonly system: SystemLog
  readonly logs: LogChecker
  readonly durability: DurabilityChecker
  /** The storage of each node that has this history. */
  readonly storages: Map<NodeId, LogImage> = new Map()
  /** The index at which each node last ceased to be a member. */
  readonly departedAt: Map<NodeId, LogIndex> = new Map()
  /** The former members that may rejoin. */
  evicted: readonly NodeId[] = []
  /** The index at which each former member was removed for good. */
  readonly removedAt: Map<NodeId, LogIndex> = new Map()
  /** The applied configurations by index, oldest first. */
  readonly configurations: Map<LogIndex, ConfState> = new Map()
  /** The `whileLeader` task that has run in each term. */
  readonly leaderTasks: Map<Term, object> = new Map()
  readonly #world: World
  readonly #ledger = new Ledger(1)
  #confState: ConfState | null = null
  #confIndex: LogIndex = 0

  constructor(world: World, app: Application, cluster: Cluster) {
    const context: ClusterContext = {
      durable: (id) => this.storages.get(id),
      elected: () => world.cover('leader elected'),
      cover: (point) => world.cover(point),
      violated: (invariant, message) => world.violated(invariant, message),
    }
    this.cluster = cluster
    this.origin = formatClusterId(cluster)
    this.commands = new CommandLog(world, app)
    this.system = new SystemLog(world, this.commands)
    this.logs = new LogChecker(context, this.#ledger)
    this.durability = new DurabilityChecker(context, this.logs, world.config.node.leases === true)
    this.#world = world
  }

  /**
   * Returns whether a leader of `other` may make this cluster split. Addresses change during a run, so any
   * two members are assumed to have listed ones.
   */
  mayBeSplitBy(other: History): boolean {
    const isRecovered = this.origin !== formatClusterId(this.cluster)
    const hadTwoMembers =
      other.cluster.initialMembers.length > 1 ||
      [...other.configurations.values()].some((confState) => memberIds(confState).length > 1)
    return isRecovered && other !== this && (other.origin === this.origin || hadTwoMembers)
  }

  /** The latest configuration that any member has applied. */
  get confState(): ConfState {
    const initial = (): NodeId[] => this.cluster.initialMembers.map(({ id }) => id)
    return (
      this.#confState ?? {
        voters: initial(),
        votersOutgoing: [],
        learners: [],
        learnersNext: [],
        autoLeave: false,
      }
    )
  }

  get members(): readonly NodeId[] {
    return memberIds(this.confState)
  }

  /** Returns the `voterCount` that is in effect at an index. */
  voterCountAt(index: LogIndex): number {
    const { voterCounts } = this.system
    const confIndex = Math.max(...[...voterCounts.keys()].filter((at) => at <= index))
    return voterCounts.get(confIndex) ?? this.cluster.voterCount
  }

  /** Returns whether a node is a voter in the latest configuration. */
  isVoter(id: NodeId): boolean {
    const { voters, votersOutgoing } = this.confState
    return voters.includes(id) || votersOutgoing.includes(id)
  }

  get committed(): LogIndex {
    return this.#ledger.committed
  }

  /** The number of entries that this cluster has committed. */
  get commits(): number {
    return this.#ledger.commits
  }

  committedTerm(index: LogIndex): Term | null {
    return this.#ledger.committedTerm(index)
  }

  /**
   * Starts this history with the commands in the log of a recovered node, whose compacted part comes from
   * `parent`.
   * @param lastIndex - the end of the log before the recovery
   * @param target - the index to which the node skips when it starts
   */
  inherit(parent: History, log: LogImage, lastIndex: LogIndex, target: LogIndex): void {
    this.origin = parent.origin
    if (this.cluster.origin !== this.origin)
      this.#world.violated('ClusterIsolation', 'a recovery changed the origin of the data')
    this.#ledger.skipTo(target, log.last.term)
    const contains = ({ index, term }: EntryId): boolean => index <= lastIndex && log.holds(index, term)
    this.commands.inherit(parent.commands, contains)
    this.system.inherit(parent.system, contains)
  }

  /** Checks a trace event of a node that runs on the computer `number`. */
  traced(event: TraceEvent, number: number): void {
    if (event.type === 'leaderElected') this.#world.log(() => `node ${number} leads term ${event.term}`)
    this.logs.traced(event)
    if (event.type === 'committed') this.#world.identifiers.committed({ index: event.to, term: event.term })
    if (event.type === 'committed' && this.logs.node(event.node)?.role === 'leader')
      this.durability.committed(event.node, event.to)
  }

  /** Records or compares the configuration that a node has applied at `index`. */
  configured(node: NodeId, index: LogIndex, confState: ConfState, evicted: readonly NodeId[]): void {
    const known = this.configurations.get(index)
    if (known !== undefined && describe(known) !== describe(confState))
      this.#world.violated(
        'ConfigAgreement',
        `node ${node} has the configuration ${describe(confState)} at index ${index}, but another has ${describe(known)}`,
      )
    if (index <= this.#confIndex) return
    for (const id of memberIds(confState))
      if (this.removedAt.has(id))
        this.#world.violated('RemovedNodeIsolation', `removed node ${id} is a member again at index ${index}`)
    for (const id of this.members) if (!isMember(confState, id)) this.departedAt.set(id, index)
    for (const id of [...this.members, ...this.evicted])
      if (!isMember(confState, id) && !evicted.includes(id)) this.removedAt.set(id, index)
    for (const id of this.evicted)
      if (!evicted.includes(id) && isMember(confState, id)) this.#world.cover('evicted member rejoined')
    this.evicted = evicted
    this.configurations.set(index, confState)
    this.#confState = confState
    this.#confIndex = index
  }
}

/**
 * Returns whether two identities have the same initial members, and no initial member has different storages
 * in them.
 */
export function haveSameIdentity(a: Cluster, b: Cluster): boolean {
  return (
    a.initialMembers.length === b.initialMembers.length &&
    a.initialMembers.every(({ id, storageId }, i) => {
      const other = b.initialMembers[i]
      return other?.id === id && other.storageId === storageId
    })
  )
}
