import { majoritySize } from '../../../src/core/quorum/majority.ts'
import type { NodeId } from '../../../src/core/types.ts'
import type { Rng } from '../common/env/rng.ts'
import { limits, LivenessChecker } from './checkers/liveness.ts'
import type { SimNode } from './env/node.ts'
import { runPartialConfChange } from './faults/partial-conf-change.ts'
import { runStaleLeaseRead } from './faults/stale-lease-read.ts'
import { runStalledApply } from './faults/stalled-apply.ts'
import type { Simulation } from './simulation.ts'

/** The second phase of a run: stops fault injection and checks liveness in a series of scenarios. */
export class RecoveryPhase {
  readonly #sim: Simulation
  readonly #rng: Rng
  readonly #liveness: LivenessChecker
  #isFlapping = false

  constructor(sim: Simulation) {
    this.#sim = sim
    this.#rng = sim.rng.fork('recovery')
    this.#liveness = new LivenessChecker(sim)
  }

  /** Runs the scenarios that the configuration enables. Throws a `Violation` if one fails. */
  run(): void {
    const sim = this.#sim
    sim.faults.stop()
    sim.network.heal()
    for (const node of sim.nodes) {
      node.slowdown = 1
      node.resume()
    }
    this.#liveness.awaitRecovery(() => this.#liveness.reconcileNodes())
    const { bareQuorum, partialConfChanges, toOneVoter } = sim.config.recovery
    if (bareQuorum) this.#checkBareQuorum(this.#rng.fork('bare quorum'))
    // A synchronous Ready loop sends nothing while it waits for its state machine, not even a vote.
    if (bareQuorum && sim.config.raft.asyncStorageWrites)
      runStalledApply(sim, this.#liveness, this.#rng.fork('stalled apply'))
    // The fork labels are arbitrary, but changing one changes the run that a seed produces.
    for (let i = 0; i < partialConfChanges; i++)
      runPartialConfChange(sim, this.#liveness, this.#rng.fork('hearsay', i))
    if (sim.config.raft.readOnly === 'lease-based')
      runStaleLeaseRead(sim, this.#liveness, this.#rng.fork('usurpation'))
    if (toOneVoter) this.#shrinkToOneVoter(this.#rng.fork('shrink'))
    sim.clients.stop()
    this.#liveness.startTimer()
    this.#liveness.waitFor('responses to all clients', limits.convergence, () => sim.clients.open === 0)
    this.#checkPendingCommands()
  }

  /** Checks that a bare quorum makes progress while the other voters are isolated, then flapping. */
  #checkBareQuorum(rng: Rng): void {
    const sim = this.#sim
    const { voters, votersOutgoing } = sim.oracle.membership.latest
    if (votersOutgoing.length > 0 || voters.length < 3) return
    const available = voters.filter((id) => sim.nodes[id - 1]?.isCorrupt === false)
    const isolated = new Set<NodeId>()
    while (available.length - isolated.size > majoritySize(voters.length)) isolated.add(rng.pick(available))
    for (const id of isolated) sim.network.isolate(id, true)
    sim.cover('recovery of a bare quorum')
    const quorum = sim.nodes.filter(({ id }) => available.includes(id) && !isolated.has(id))
    this.#liveness.awaitRecovery(() => quorum)
    this.#checkDeposed(isolated)
    this.#isFlapping = true
    for (const id of isolated) this.#flap(rng.fork('flap', id), id)
    this.#checkLeaderStability(rng, quorum)
    this.#isFlapping = false
    sim.network.heal()
  }

  /** Checks that an isolated leader steps down, so that its clients look for another (thesis §6.2). */
  #checkDeposed(isolated: ReadonlySet<NodeId>): void {
    const sim = this.#sim
    if (!sim.config.raft.checkQuorum) return
    sim.run((2 * sim.maxElectionTimeout) / 1000)
    for (const id of isolated)
      if (sim.oracle.logs.node(id)?.role === 'leader')
        sim.violated('Liveness', `node ${id} remained leader while isolated from its quorum`)
  }

  /** Checks that flapping nodes do not depose a leader that has a quorum. */
  #checkLeaderStability(rng: Rng, quorum: readonly SimNode[]): void {
    const sim = this.#sim
    const { preVote, checkQuorum } = sim.config.raft
    const id = sim.leader(quorum)?.id
    if (!preVote || !checkQuorum || id === undefined) return
    sim.cover('stable leader while other nodes flap')
    const term = sim.oracle.logs.node(id)?.term
    // While clients write, a flapping node falls behind, and voters reject it for its short log. That would
    // hide a bug in the rule that a voter with a live leader ignores vote requests. Pausing the clients keeps
    // the logs equal, so that only this rule protects the leader (thesis §4.2.3).
    sim.clients.setPaused(rng.below(2) === 0)
    sim.run((10 * sim.maxElectionTimeout) / 1000)
    sim.clients.setPaused(false)
    const current = sim.oracle.logs.node(id)
    if (current?.role !== 'leader' || current.term !== term)
      sim.violated(
        'LeaderStability',
        `a flapping node deposed node ${id}, which led term ${term} with a quorum`,
      )
  }

  /**
   * Removes voters until one is left. Each removal is followed by exactly one entry, which the smaller
   * configuration must commit without further proposals.
   */
  #shrinkToOneVoter(rng: Rng): void {
    const sim = this.#sim
    this.#liveness.awaitRecovery(() => this.#liveness.reconcileNodes())
    sim.clients.setPaused(true)
    for (;;) {
      const { voters } = sim.oracle.membership.latest
      if (voters.length < 2) break
      // Remove permanently failed nodes first, to keep a quorum.
      const corrupt = voters.find((id) => sim.nodes[id - 1]?.isCorrupt === true)
      const nodeId = corrupt ?? rng.pick(voters)
      this.#liveness.startTimer()
      this.#liveness.waitFor('convergence after a removal', limits.convergence, () => {
        const nodes = this.#liveness.reconcileNodes()
        if (sim.oracle.membership.latest.voters.includes(nodeId)) this.#remove(nodeId)
        else if (this.#liveness.hasConverged(nodes)) return true
        this.#liveness.extendOnProgress(nodes)
        return false
      })
    }
    sim.clients.setPaused(false)
    sim.cover('shrunk to a single voter')
  }

  #remove(nodeId: NodeId): void {
    const leader = this.#sim.leader()
    const status = leader?.raw?.status()
    if (status === undefined || status.applied < status.lastIndex) return
    leader?.change({ version: 1, type: 'RemoveNode', nodeId })
    leader?.withRaw((raw) => raw.propose(new Uint8Array()))
  }

  #flap(rng: Rng, id: NodeId): void {
    const sim = this.#sim
    let isIsolated = true
    const next = (): void => {
      if (!this.#isFlapping) return
      sim.network.isolate(id, isIsolated)
      isIsolated = !isIsolated
      sim.scheduler.after(rng.exponential(sim.maxElectionTimeout), next)
    }
    next()
  }

  /** Checks that every command whose index was applied has received a response. */
  #checkPendingCommands(): void {
    const sim = this.#sim
    sim.run((2 * sim.maxElectionTimeout) / 1000)
    for (const node of sim.nodes)
      if (node.overdueCommands > 0)
        sim.violated(
          'RequestCompletion',
          `node ${node.id} has not responded to ${node.overdueCommands} commands whose index it has applied`,
        )
  }
}
