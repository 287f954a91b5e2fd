/** What the computers of a run share: the network, the releases, and the clusters that they have formed. */

import type { Cluster } from '../../../src/cluster/peers/identity/cluster-record.ts'
import type { Application } from './application.ts'
import { CommandLog } from './command-log.ts'
import { haveSameIdentity, History } from './history.ts'
import { Rollout } from './rollout.ts'
import { Wire } from './transport.ts'
import type { World } from './world.ts'

export class Environment {
  readonly world: World
  readonly app: Application
  readonly wire: Wire
  readonly rollout: Rollout
  readonly histories: History[] = []
  hasOperatorMistake = false
  /** Compares the initial states of nodes that have no cluster yet. */
  readonly initialStates: CommandLog

  constructor(world: World, app: Application) {
    this.world = world
    this.app = app
    this.wire = new Wire(world)
    this.rollout = new Rollout(world, app)
    this.initialStates = new CommandLog(world, app)
  }

  /**
   * Returns the history that a stored identity belongs to, which is a new one if it conflicts with all
   * others.
   */
  historyOf(cluster: Cluster, computer: number): History {
    let history = this.histories.findLast((known) => haveSameIdentity(known.cluster, cluster))
    if (history === undefined) {
      this.#checkBootstrap(cluster, computer)
      history = new History(this.world, this.app, cluster)
      if (this.histories.push(history) > 1) this.world.cover('separate cluster bootstrapped')
    }
    return history
  }

  /** Checks that a computer was entitled to be the first one with this identity. */
  #checkBootstrap({ initialMembers }: Cluster, computer: number): void {
    if (new Set(initialMembers.map(({ storageId }) => storageId)).size < initialMembers.length)
      this.world.violated(
        'ClusterIsolation',
        `node ${computer} bootstrapped without the storage of each initial member`,
      )
  }
}
