/** Machines that die, leave or are switched off, and the checks of how the cluster replaces them. */

import { isJoint, isMember } from '../../../core/conf-state.ts'
import type { ConfState, NodeId } from '../../../core/types.ts'
import { ShutdownTimeoutError } from '../../../node/api/errors.ts'
import type { Rng } from '../../env/rng.ts'
import type { History } from '../history.ts'
import type { World } from '../world.ts'
import type { NodeComputer, NodeDeployment, RunningProcess } from './deployment.ts'

/** No further machines die or leave for good once a run has this many. */
const maxComputers = 10

export class Turnover {
  readonly #deployment: NodeDeployment
  readonly #world: World
  readonly #leavers = new Set<NodeId>()

  constructor(deployment: NodeDeployment) {
    this.#deployment = deployment
    this.#world = deployment.world
  }

  /** Lets a named machine die, unless a voter is dead already, and starts another under a new name. */
  replaceMachine(rng: Rng): void {
    const { all } = this.#deployment
    const victim = rng.pick(all)
    const { history } = victim
    if (victim.name === undefined || victim.isOff || history === null || all.length >= maxComputers) return
    const voters = all.filter((computer) => computer.history === history && history.isVoter(computer.id ?? 0))
    if (voters.includes(victim) && (voters.length < 3 || voters.some(({ isOff }) => isOff))) return
    const { membership, leave } = this.#world.config.faults
    // A concurrent change of the membership may still make the quorum depend on dead machines.
    if (voters.length < 3 || membership + leave > 0 || all.some(({ isOff }) => isOff))
      this.#deployment.hasOperatorMistake = true
    this.replace(victim)
  }

  /** Switches a machine off for good, and returns its replacement. */
  replace(victim: NodeComputer): NodeComputer {
    victim.isOff = true
    victim.kill('powerLoss')
    const computer = this.#deployment.add(null)
    this.#world.note(`node ${victim.number} dies, and node ${computer.number} starts in its place`)
    computer.start()
    return computer
  }

  async leave(process: RunningProcess, rng: Rng): Promise<void> {
    const { id, node, computer } = process
    const history = process.history as History
    this.#world.note(`node ${process.number} leaves`)
    this.#leavers.add(id)
    try {
      // The limit includes the wait for the storage when the node stops.
      await process.call('stop() by leave()', 15_000, () => node.leave({ timeoutMs: 3_000 }))
    } catch (error) {
      if (!(error instanceof ShutdownTimeoutError)) throw error
    }
    this.#world.cover('node left')
    this.switchOff(id, history, rng)
    if (computer.process === process) computer.kill('crash')
  }

  /** Checks that a removal that has just resolved is safe. It may then cut the power of all nodes, and never restore that of `id`. */
  switchOff(id: NodeId, history: History, rng: Rng): void {
    const { all } = this.#deployment
    const index = history.departedAt.get(id)
    const confState = history.configurations.get(index ?? 0)
    if (index === undefined || confState === undefined) return
    // A quorum of any later configuration will do, since another change may have followed.
    const knows = (voter: NodeId): boolean => {
      const computer = this.#deployment.find(voter, history)
      return computer?.history !== history || (computer.disk.image?.hardState?.commit ?? 0) >= index
    }
    const isSafe = [...history.configurations].some(
      ([at, { voters }]) => at >= index && 2 * voters.filter(knows).length > voters.length,
    )
    if (!isSafe)
      this.#world.violated(
        'SafeRemoval',
        `the removal of node ${id} at index ${index} has resolved, but no quorum has stored that it is committed`,
      )
    const computer = all.find((candidate) => candidate.id === id && candidate.history === history)
    if (computer === undefined || history.members.includes(id) || rng.below(2) === 0) return
    this.#world.note(`node ${computer.number} is switched off, and the others lose power`)
    this.#world.cover('switched off after its removal')
    computer.isOff = true
    for (const other of all) other.kill('powerLoss')
  }

  /** Returns what the autopilot has yet to do for a cluster without faults, or `null`. */
  pendingWork(history: History, isLost: (id: NodeId) => boolean): string | null {
    const { autopilot = {} } = this.#world.config.node
    const absent = history.evicted.find((id) => !isLost(id))
    if (absent !== undefined) return `the evicted node ${absent} does not rejoin`
    const confState = [...history.configurations.values()].at(-1)
    if (autopilot === false) return null
    const voters = confState?.voters ?? history.members
    const learners = confState?.learners ?? []
    if (confState !== undefined && isJoint(confState)) return 'the joint configuration does not end'
    if (autopilot.removalTimeoutMs !== Infinity && learners.some(isLost))
      return 'a dead learner is not evicted'
    const spares = learners.filter(
      (id) => !isLost(id) && this.#deployment.find(id, history)?.role === 'voter',
    )
    if (spares.length > 0 && voters.some(isLost)) return 'a dead voter is not exchanged'
    const target = [5, 3, 2, 1].find((count) => count <= voters.length + spares.length) as number
    return voters.length < target ? `the cluster does not reach ${target} voters` : null
  }

  /** Checks that only the operator, a leaving node or the loss of a storage has lowered the number of voters. */
  checkVoters(): void {
    for (const history of this.#deployment.histories) {
      let before: ConfState | null = null
      for (const [index, after] of history.configurations) {
        const dropped = before?.voters.filter((id) => !after.voters.includes(id)) ?? []
        const growth = after.voters.length - (before?.voters.length ?? after.voters.length)
        const isRequested =
          this.#world.config.faults.membership > 0 ||
          dropped.some((id) => this.#leavers.has(id) || history.removedAt.has(id))
        if (growth < 0 && !isRequested)
          this.#world.violated('ConfigAgreement', `the number of voters fell by itself at index ${index}`)
        if (!isRequested && dropped.some((id) => isMember(after, id))) this.#world.cover('voter exchanged')
        if (!isRequested && growth === 2 && after.voters.length === 5)
          this.#world.cover('three voters became five')
        before = after
      }
    }
  }
}
