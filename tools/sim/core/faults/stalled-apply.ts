/**
 * Recovery scenario: the leader is lost while one voter's state machine is stalled, usually before a
 * configuration change. That voter cannot campaign, but a bare quorum that needs its vote must elect a
 * leader.
 */

import { majoritySize } from '../../../../src/core/quorum/majority.ts'
import type { Rng } from '../../common/env/rng.ts'
import { limits, type LivenessChecker } from '../checkers/liveness.ts'
import type { SimNode } from '../env/node.ts'
import type { Simulation } from '../simulation.ts'
import { maxNodes } from './targets.ts'

/** Runs the scenario. Throws a `Violation` if the quorum elects no leader. */
export function runStalledApply(sim: Simulation, liveness: LivenessChecker, rng: Rng): void {
  liveness.awaitRecovery(() => liveness.reconcileNodes())
  const leader = sim.leader()
  const { voters } = sim.oracle.membership.latest
  const quorum = sim.nodes.filter((node) => node.isUp && node !== leader && voters.includes(node.id))
  const majority = majoritySize(voters.length)
  if (leader === undefined || quorum.length < majority) return
  while (quorum.length > majority) quorum.splice(rng.below(quorum.length), 1)

  const stalled = rng.pick(quorum)
  stalled.setApplyStalled(true)
  sim.clients.setPaused(true)
  if (sim.nodes.length < maxNodes)
    leader.change({ version: 1, type: 'AddLearnerNode', nodeId: sim.newNode().id })
  sim.run(rng.between(1, sim.maxElectionTimeout / 1000))

  for (const node of sim.nodes) sim.network.isolate(node.id, !quorum.includes(node))
  const hasLeader = (): boolean => sim.leader(quorum) !== undefined
  liveness.startTimer()
  liveness.waitFor(
    `a leader while the state machine of node ${stalled.id} is stalled`,
    limits.leader,
    // A voter must reject every candidate whose log is behind its own (§5.4.1).
    () => hasLeader() || quorum.every((node) => node === stalled || isBehind(node, stalled)),
  )
  if (hasLeader()) sim.cover('election with a stalled state machine')

  stalled.setApplyStalled(false)
  sim.network.heal()
  liveness.awaitRecovery(() => liveness.reconcileNodes())
}

/** The logs have converged at the start of the scenario, so their lengths suffice to compare them. */
function isBehind(node: SimNode, other: SimNode): boolean {
  return (node.raw?.status().lastIndex ?? 0) < (other.raw?.status().lastIndex ?? 0)
}
