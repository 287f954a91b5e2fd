import type { Micros } from '../../common/env/scheduler.ts'
import { oneWayTime } from '../config.ts'
import type { SimNode } from '../env/node.ts'
import type { Simulation } from '../simulation.ts'
import { formatConfState } from './apply.ts'

/** Time limits in election timeouts. */
export const limits = { leader: 10, commit: 20, convergence: 50 } as const

/** How far progress may extend the convergence limit. Draining a backlog over a narrow link is slow. */
const maxExtensionFactor = 10

/** Runs the simulation until the cluster recovers, and fails the run if that takes too long. */
export class LivenessChecker {
  readonly #sim: Simulation
  #timerStart = 0
  #progress = 0
  /** After this time, progress no longer restarts the timer. */
  #hardDeadline: Micros = 0

  constructor(sim: Simulation) {
    this.#sim = sim
  }

  startTimer(): void {
    this.#timerStart = this.#sim.scheduler.now
    this.#hardDeadline = this.#deadline()
  }

  /** Starts all nodes that are still needed, shuts down the others and returns the running nodes. */
  reconcileNodes(): readonly SimNode[] {
    const sim = this.#sim
    const { voters, votersOutgoing, learners } = sim.oracle.membership.latest
    const latest = formatConfState(sim.oracle.membership.latest)
    const members = new Set([...voters, ...votersOutgoing, ...learners])
    // A member that has not applied a removal still uses the old configuration. It may need the removed
    // node's vote to form a quorum, or its commit index to learn of the change. Stopping that node earlier
    // could leave a correct cluster without a leader.
    const isAppliedEverywhere = [...members].every((id) => {
      const view = sim.oracle.logs.node(id)
      return view !== undefined && formatConfState(view.confState) === latest
    })
    for (const node of sim.nodes) {
      // A node that never learns of its removal would campaign forever, so an operator shuts it down.
      const shouldStop = isAppliedEverywhere && !members.has(node.id)
      sim.keepDown(node.id, shouldStop)
      if (shouldStop) node.crash()
      else if (!node.isUp) node.start()
    }
    return sim.nodes.filter(({ isUp }) => isUp)
  }

  /** Waits for a leader, identical logs and a new commit on the given nodes. `factor` scales the limits. */
  awaitRecovery(getNodes: () => readonly SimNode[], factor = 1): void {
    const sim = this.#sim
    this.startTimer()
    sim.clients.setPaused(true)
    this.waitFor('a leader', limits.leader, () => sim.leader(getNodes()) !== undefined, factor)
    this.waitFor(
      'convergence',
      limits.convergence,
      () => {
        const nodes = getNodes()
        this.#leaveJoint()
        if (this.hasConverged(nodes)) return true
        this.extendOnProgress(nodes)
        return false
      },
      factor,
    )
    sim.clients.setPaused(false)
    // Without clients there is nothing to commit.
    if (sim.config.clients === 0) return
    this.#timerStart = sim.scheduler.now
    const { committed } = sim.oracle.ledger
    this.waitFor('a commit', limits.commit, () => sim.oracle.ledger.committed > committed, factor)
  }

  /** Restarts the timer if any node has appended, committed or applied since the last call. */
  extendOnProgress(nodes: readonly SimNode[]): void {
    const { scheduler, oracle } = this.#sim
    let progress = 0
    for (const { id } of nodes) {
      const log = oracle.logs.node(id)?.log
      progress += (log?.last ?? 0) + (log?.committed ?? 0) + (log?.applied ?? 0)
    }
    const isLate = scheduler.now > this.#hardDeadline
    if (progress !== this.#progress && !isLate) this.#timerStart = scheduler.now
    this.#progress = progress
  }

  /** Returns a deadline that leaves time to replicate the backlog one entry at a time. */
  #deadline(): Micros {
    const { oracle, config, scheduler, nodes, maxElectionTimeout } = this.#sim
    const last = Math.max(...nodes.map(({ id }) => oracle.logs.node(id)?.log.last ?? 0))
    const perEntry = 10 * oneWayTime(config)
    return (
      scheduler.now +
      maxExtensionFactor * limits.convergence * maxElectionTimeout +
      (last - oracle.ledger.committed) * perEntry
    )
  }

  /** Leaves an explicit joint configuration, which is the application's responsibility. */
  #leaveJoint(): void {
    const { votersOutgoing, autoLeave } = this.#sim.oracle.membership.latest
    if (votersOutgoing.length > 0 && !autoLeave) this.#sim.leader()?.change({ version: 2, changes: [] })
  }

  /** Returns whether all members have applied the whole log and the configuration is not joint. */
  hasConverged(nodes: readonly SimNode[]): boolean {
    const { logs, membership, ledger } = this.#sim.oracle
    if (membership.latest.votersOutgoing.length > 0) return false
    // Removed nodes no longer receive entries.
    const { voters, learners } = membership.latest
    return nodes.every(({ id }) => {
      if (!voters.includes(id) && !learners.includes(id)) return true
      const log = logs.node(id)?.log
      return log?.applied === ledger.committed && log.last === log.applied
    })
  }

  /** Runs until `condition` holds. Fails once the timer reaches `factor * timeouts` election timeouts. */
  waitFor(goal: string, timeouts: number, condition: () => boolean, factor = 1): void {
    const sim = this.#sim
    const limit = timeouts * sim.maxElectionTimeout
    const firstDeadline = this.#timerStart + limit
    while (!condition()) {
      if (sim.scheduler.now >= this.#timerStart + factor * limit) {
        const isJoint = sim.oracle.membership.latest.votersOutgoing.length > 0
        const invariant = isJoint && goal.startsWith('convergence') ? 'ConfChangeCompletion' : 'Liveness'
        sim.violated(invariant, `timed out waiting for ${goal} after ${factor * timeouts} election timeouts`)
      }
      if (sim.scheduler.now >= this.#timerStart + limit)
        sim.exempt('time limit extended after a partial configuration change')
      else if (sim.scheduler.now >= firstDeadline) sim.exempt('time limit extended while the logs advance')
      sim.run(sim.maxElectionTimeout / 8000)
    }
  }
}
