/** The computers of a run in their environment. */

import type { NodeId } from '../../../src/core/types.ts'
import type { Application } from './application.ts'
import { Computer, type RunningProcess } from './computer.ts'
import { describeStatus } from './describe.ts'
import { Environment } from './environment.ts'
import type { History } from './history.ts'
import { limitMs, type World } from './world.ts'

export class Deployment extends Environment {
  readonly all: Computer[] = []

  constructor(world: World, app: Application) {
    super(world, app)
    this.wire.service = () => this.all.filter(({ isListed }) => isListed).map(({ address }) => address)
  }

  get running(): readonly RunningProcess[] {
    return this.all.flatMap(({ running }) => running ?? [])
  }

  /** The processes that consider themselves leaders. */
  get leaders(): readonly RunningProcess[] {
    return this.running.filter(({ node }) => node.leader === node.name)
  }

  /** Returns the computer whose node has or last had this id, preferably in `history`. */
  find(id: NodeId, history: History): Computer | undefined {
    const computers = this.all.filter((computer) => computer.id === id)
    return computers.find((computer) => computer.history === history) ?? computers[0]
  }

  /** Adds a computer with an empty disk. */
  add(initialMembers: readonly number[] | null): Computer {
    const computer = new Computer(this, this.all, this.all.length + 1, initialMembers)
    this.all.push(computer)
    return computer
  }

  /** Fails the run, and describes all nodes. */
  failLiveness(problem: string): never {
    const { all, histories } = this
    const lines = all.map(({ number, running, history }) => {
      if (running === null) return `node ${number}: down`
      const status = running.node.status()
      const cluster = history === null ? 'no cluster' : `cluster ${histories.indexOf(history) + 1}`
      return `node ${number}: id ${status.id}, ${status.state}, ${cluster}, ${describeStatus({ ...status, leader: status.leaderId })}`
    })
    this.world.violated(
      'Liveness',
      [`${problem} within ${limitMs / 1000} s without faults`, ...lines].join('\n  '),
    )
  }
}
