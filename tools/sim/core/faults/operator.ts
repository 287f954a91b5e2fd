import type { ConfChangeSingle, LogIndex, NodeId } from '../../../../src/core/types.ts'
import type { Rng } from '../../common/env/rng.ts'
import { formatConfState } from '../checkers/apply.ts'
import type { SimNode } from '../env/node.ts'
import type { World } from '../world.ts'
import { maxNodes, type FaultTargets } from './targets.ts'

/** A simulated operator that adds, removes, promotes and demotes members at random. */
export class Operator {
  readonly #world: World
  readonly #targets: FaultTargets
  /** Nodes whose removal was proposed and that have not been shut down yet. */
  readonly #removed = new Set<NodeId>()

  constructor(world: World, targets: FaultTargets) {
    this.#world = world
    this.#targets = targets
  }

  /** Shuts down removed nodes where that is safe, then proposes a random membership change. */
  act(rng: Rng): void {
    this.#stopRemoved()
    this.#change(rng)
  }

  #change(rng: Rng): void {
    const node = rng.below(4) === 0 ? rng.pick(this.#targets.nodes) : this.#targets.leader()
    if (node === undefined) return
    const { raw } = node
    if (raw === null) return
    const { confState } = raw.status()
    if (rng.below(8) === 0 && confState.voters.length > 2)
      return this.#removeAndAdd(rng, node, rng.pick(confState.voters))
    if (rng.below(5) === 0 && confState.learners.length > 0)
      return new Promotion(
        this.#world,
        this.#targets,
        node,
        rng.pick(confState.learners),
        rng.below(3) > 0,
      ).begin()
    const members = [...new Set([...confState.voters, ...confState.votersOutgoing, ...confState.learners])]
    const changes: ConfChangeSingle[] = []
    const count = rng.pick([1, 1, 1, 2, 3, 4])
    for (let i = 0; i < count; i++)
      changes.push(this.#randomChange(rng, confState.voters, confState.learners, members))
    const transition = rng.pick(['auto', 'auto', 'implicit', 'explicit'] as const)
    const isValidated = !this.#world.config.raft.disableConfChangeValidation
    // Stay in an explicit joint configuration for a while, because many bugs appear only there.
    if (confState.votersOutgoing.length > 0 && (isValidated || rng.below(4) > 0)) {
      if (rng.below(4) === 0) node.change({ version: 2, changes: [] })
    } else if (count === 1 && rng.below(2) === 0)
      node.change({ version: 1, ...(changes[0] as ConfChangeSingle) })
    else node.change({ version: 2, transition, changes })
  }

  /** Shuts down removed nodes at the earliest safe time: when all members report the new configuration. */
  #stopRemoved(): void {
    const { confState } = this.#targets.leader()?.raw?.status() ?? {}
    if (confState === undefined) return
    const members = [...confState.voters, ...confState.votersOutgoing, ...confState.learners]
    const text = formatConfState(confState)
    const isAppliedEverywhere = members.every((id) => {
      const status = this.#targets.nodes[id - 1]?.raw?.status()
      return status !== undefined && formatConfState(status.confState) === text
    })
    if (!isAppliedEverywhere) return
    for (const id of this.#removed) {
      if (members.includes(id)) continue
      this.#removed.delete(id)
      this.#world.cover('removed node shut down')
      this.#targets.keepDown(id, true)
      this.#targets.nodes[id - 1]?.crash()
    }
  }

  /** Removes a node and adds it back with its disk intact, while its old responses may still be in flight. */
  #removeAndAdd(rng: Rng, node: SimNode, nodeId: NodeId): void {
    node.change({ version: 1, type: 'RemoveNode', nodeId })
    this.#world.scheduler.after(rng.exponential(500_000), () => {
      if (!this.#world.faults.isActive) return
      this.#world.cover('removed and added again')
      node.change({ version: 1, type: rng.below(2) === 0 ? 'AddNode' : 'AddLearnerNode', nodeId })
    })
  }

  #randomChange(
    rng: Rng,
    voters: readonly NodeId[],
    learners: readonly NodeId[],
    members: readonly NodeId[],
  ): ConfChangeSingle {
    const nonMembers = this.#targets.nodes.filter(({ id, isCorrupt }) => !members.includes(id) && !isCorrupt)
    const choice = rng.below(10)
    if (choice < 3 && voters.length > 2) return this.#removal(rng.pick(voters))
    if (choice < 4 && learners.length > 0) return this.#removal(rng.pick(learners))
    if (choice < 6 && learners.length > 0) return { type: 'AddNode', nodeId: rng.pick(learners) }
    if (choice < 7 && voters.length > 2) return { type: 'AddLearnerNode', nodeId: rng.pick(voters) }
    const type = choice < 9 ? 'AddNode' : 'AddLearnerNode'
    // Add back a former member with its disk intact, or add a new node.
    if (nonMembers.length > 0 && (rng.below(2) === 0 || this.#targets.nodes.length >= maxNodes)) {
      this.#world.cover('former member added')
      const node = rng.pick(nonMembers)
      this.#removed.delete(node.id)
      this.#targets.keepDown(node.id, false)
      node.start()
      return { type, nodeId: node.id }
    }
    if (this.#targets.nodes.length >= maxNodes) return { type: 'UpdateNode', nodeId: rng.pick(members) }
    return { type, nodeId: this.#targets.newNode().id }
  }

  #removal(nodeId: NodeId): ConfChangeSingle {
    this.#removed.add(nodeId)
    return { type: 'RemoveNode', nodeId }
  }
}

const totalLoss = 1_000_000

/**
 * Promotes a learner and transfers leadership to it as early as possible, optionally before it knows
 * that it is a voter (thesis §3.10, thesis §4.2.1).
 */
class Promotion {
  readonly #world: World
  readonly #targets: FaultTargets
  readonly #leader: SimNode
  readonly #id: NodeId
  /** Whether to hide the commit of the promotion from the learner until the transfer. */
  readonly #hidesCommit: boolean
  /** The leader's last index before the proposal. */
  readonly #initialLastIndex: LogIndex
  #isDropping = false
  #pollsLeft: number

  constructor(world: World, targets: FaultTargets, leader: SimNode, id: NodeId, hidesCommit: boolean) {
    this.#world = world
    this.#targets = targets
    this.#leader = leader
    this.#id = id
    this.#hidesCommit = hidesCommit
    this.#initialLastIndex = leader.raw?.status().lastIndex ?? 0
    this.#pollsLeft = world.config.raft.electionTick * world.config.tickMs
  }

  /** Proposes the promotion, then polls every millisecond for up to one election timeout. */
  begin(): void {
    this.#leader.change({ version: 1, type: 'AddNode', nodeId: this.#id })
    this.#poll()
  }

  #poll(): void {
    const status = this.#leader.raw?.status()
    if (status?.role !== 'leader' || !this.#world.faults.isActive || this.#pollsLeft-- === 0)
      return this.#setDropping(false)
    const { lastIndex, confState, progress } = status
    const learnerLastIndex = this.#targets.nodes[this.#id - 1]?.raw?.status().lastIndex ?? 0
    // The learner has the entry. Let its acknowledgment through, but drop the leader's next messages.
    if (this.#hidesCommit && lastIndex > this.#initialLastIndex && learnerLastIndex === lastIndex)
      this.#setDropping(true)
    const isUpToDate = progress.find(({ id }) => id === this.#id)?.match === lastIndex
    if (!confState.voters.includes(this.#id) || (this.#isDropping && !isUpToDate))
      return this.#world.scheduler.after(1_000, () => {
        this.#poll()
      })
    this.#setDropping(false)
    this.#world.cover('transfer to a newly promoted learner')
    this.#leader.withRaw((raw) => {
      if (raw.transferLeadership(this.#id).refused === 'not-a-voter')
        this.#world.violated(
          'ConfChangeCompletion',
          `node ${this.#leader.id} rejected a leadership transfer to voter ${this.#id} as 'not-a-voter'`,
        )
    })
  }

  #setDropping(isDropping: boolean): void {
    if (isDropping === this.#isDropping) return
    this.#isDropping = isDropping
    this.#targets.network.shape(this.#leader.id, this.#id, isDropping ? totalLoss : 0, 0)
  }
}
