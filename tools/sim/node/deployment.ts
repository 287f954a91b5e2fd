/** The computers of a run, their network, and the clusters that they have formed. */

import type { NodeId } from '../../../src/core/types.ts'
import type { Cluster } from '../../../src/node/cluster/cluster-record.ts'
import type { Application } from './application.ts'
import { CommandLog } from './command-log.ts'
import { Computer } from './computer.ts'
import { describeStatus } from './describe.ts'
import { haveSameOrigin, History } from './history.ts'
import type { RunningProcess } from './process.ts'
import { Rollout } from './rollout.ts'
import { Wire } from './transport.ts'
import { limitMs, type World } from './world.ts'

export class Deployment {
  readonly world: World
  readonly app: Application
  readonly wire: Wire
  readonly rollout: Rollout
  readonly all: Computer[] = []
  readonly histories: History[] = []
  hasOperatorMistake = false
  /** Compares the initial states of nodes that have no cluster yet. */
  readonly initialStates: CommandLog

  constructor(world: World, app: Application) {
    this.world = world
    this.app = app
    this.wire = new Wire(world)
    this.rollout = new Rollout(world, app)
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
  find(id: NodeId, history: History): Computer | undefined {
    const computers = this.all.filter((computer) => computer.id === id)
    return computers.find((computer) => computer.history === history) ?? computers[0]
  }

  /** Adds a computer with an empty disk. */
  add(initialMembers: readonly number[] | null): Computer {
    const computer = new Computer(this, this.all.length + 1, initialMembers)
    this.all.push(computer)
    return computer
  }

  /** Returns the history that a stored identity belongs to, which is a new one if it conflicts with all others. */
  historyOf(cluster: Cluster, computer: Computer): History {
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
  #checkBootstrap({ initialMembers }: Cluster, { number }: Computer): void {
    if (new Set(initialMembers.map(({ storageId }) => storageId)).size < initialMembers.length)
      this.world.violated(
        'ClusterIsolation',
        `node ${number} bootstrapped without the storage of each initial member`,
      )
  }
}
