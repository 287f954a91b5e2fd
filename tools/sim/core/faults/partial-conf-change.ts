/**
 * Recovery scenario: the leader is lost while only some nodes have applied a new configuration. A
 * majority of that configuration, together with one node that has applied it, must be able to elect a
 * leader (ADR 0004).
 */

import { isVoter } from '../../../../src/core/conf-state.ts'
import { majoritySize } from '../../../../src/core/quorum/majority.ts'
import type { ConfChangeProposal, ConfState, NodeId } from '../../../../src/core/types.ts'
import type { Rng } from '../../common/env/rng.ts'
import { formatConfState } from '../checkers/apply.ts'
import type { LivenessChecker } from '../checkers/liveness.ts'
import type { SimNode } from '../env/node.ts'
import type { Simulation } from '../simulation.ts'
import { maxNodes } from './targets.ts'

/** Runs the scenario. Throws a `Violation` if the cluster does not recover. */
export function runPartialConfChange(sim: Simulation, liveness: LivenessChecker, rng: Rng): void {
  liveness.awaitRecovery(() => liveness.reconcileNodes())
  // With a node permanently down, the new configuration might have no quorum.
  if (sim.nodes.some(({ isCorrupt }) => isCorrupt)) return
  // A learner that replaces a voter has the log, but nodes with the old configuration never ask for its
  // vote.
  if (rng.below(2) === 0 && sim.nodes.length < maxNodes) {
    sim.leader()?.change({ version: 1, type: 'AddLearnerNode', nodeId: sim.newNode().id })
    liveness.awaitRecovery(() => liveness.reconcileNodes())
  }
  const leader = sim.leader()
  const before = sim.oracle.membership.latest
  if (leader === undefined || before.voters.length < 2) return
  sim.clients.setPaused(true)
  leader.change(randomChange(sim, rng, leader.id, before))
  replicatePartially(sim, rng, leader)
  if (rng.below(3) > 0) raiseTerms(sim, rng, leader)
  if (formatConfState(sim.oracle.membership.latest) !== formatConfState(before))
    isolateAndRecover(sim, liveness, rng, before)
  sim.network.heal()
  liveness.awaitRecovery(() => liveness.reconcileNodes())
}

function randomChange(
  sim: Simulation,
  rng: Rng,
  leader: NodeId,
  { voters, learners }: ConfState,
): ConfChangeProposal {
  const removed = rng.below(2) === 0 ? leader : rng.pick(voters)
  const isFull = sim.nodes.length >= maxNodes
  const pickNewVoter = (): NodeId =>
    learners.length > 0 && (isFull || rng.below(4) > 0) ? rng.pick(learners) : sim.newNode().id
  const choice = rng.below(4)
  if (choice === 0 || (isFull && learners.length === 0))
    return { version: 1, type: 'RemoveNode', nodeId: removed }
  if (choice === 1) return { version: 1, type: 'AddNode', nodeId: pickNewVoter() }
  const type = rng.below(3) === 0 ? 'AddLearnerNode' : 'RemoveNode'
  return {
    version: 2,
    transition: 'auto',
    changes: [
      { type, nodeId: removed },
      { type: 'AddNode', nodeId: pickNewVoter() },
    ],
  }
}

/** Repeatedly cuts the leader off from random nodes, until shortly after some node applies the change. */
function replicatePartially(sim: Simulation, rng: Rng, leader: SimNode): void {
  const others = sim.nodes.filter(({ id }) => id !== leader.id)
  const before = formatConfState(sim.oracle.membership.latest)
  let remaining = 60
  for (let step = 0; step < remaining; step++) {
    sim.network.cut(rng.subset(others).map(({ id }) => [leader.id, id]))
    if (step % 4 === 0) leader.withRaw((raw) => raw.propose(new Uint8Array()))
    sim.run(hopsMs(sim, rng.between(1, 4)))
    const { latest } = sim.oracle.membership
    if (remaining === 60 && latest.votersOutgoing.length === 0 && formatConfState(latest) !== before)
      remaining = step + 1 + rng.pick([0, 0, 1, 2, 4])
  }
}

/**
 * Makes the nodes with the old configuration run failed elections, by leadership transfer or by timeout.
 * This leaves the nodes with the new configuration in an earlier term.
 */
function raiseTerms(sim: Simulation, rng: Rng, leader: SimNode): void {
  const { raft, tickMs } = sim.config
  const others = sim.nodes.filter(({ isUp, id }) => isUp && !hasLatestConfig(sim, id))
  if (others.length === 0) return
  sim.network.cut([])
  // Dropping requests raises only the candidates' terms. Dropping responses raises the voters' terms too.
  sim.network.filter(rng.pick(['MsgVote', 'MsgVoteResp']))
  if (rng.below(3) === 0) {
    leader.withRaw((raw) => raw.transferLeadership(rng.pick(others).id))
    sim.run(hopsMs(sim, rng.between(2, 8)))
  } else {
    for (const { id } of sim.nodes) if (hasLatestConfig(sim, id)) sim.network.isolate(id, true)
    sim.run(rng.between(2, 5) * raft.electionTick * tickMs)
  }
  sim.network.heal()
}

/** Returns a delay in milliseconds that is proportional to `count` message hops. */
function hopsMs({ config: { minDelayMs, meanDelayMs, syncMs } }: Simulation, count: number): number {
  return 1 + Math.floor(((minDelayMs + meanDelayMs + syncMs) * count) / 2)
}

function hasLatestConfig(sim: Simulation, id: NodeId): boolean {
  const confState = sim.oracle.logs.node(id)?.confState
  return (
    confState !== undefined && formatConfState(confState) === formatConfState(sim.oracle.membership.latest)
  )
}

/** Isolates all nodes except a majority of the latest configuration and one node that has applied it. */
function isolateAndRecover(sim: Simulation, liveness: LivenessChecker, rng: Rng, before: ConfState): void {
  const { latest } = sim.oracle.membership
  const available = latest.voters.filter((id) => sim.nodes[id - 1]?.isUp === true)
  const majority = majoritySize(latest.voters.length)
  if (latest.votersOutgoing.length > 0 || available.length < majority) return
  const remaining = new Set<NodeId>()
  const isUpdated = (id: NodeId): boolean => hasLatestConfig(sim, id)
  // Only voters of the old or new configuration receive vote requests.
  const updated = sim.nodes
    .map(({ id }) => id)
    .filter((id) => isUpdated(id) && (isVoter(latest, id) || isVoter(before, id)))
  if (updated.length === 0) return
  // In the worst case, only a removed node has applied the change.
  const outdated = available.filter((id) => !isUpdated(id))
  const isWorstCase = outdated.length >= majority && rng.below(3) > 0
  while (remaining.size < majority) remaining.add(rng.pick(isWorstCase ? outdated : available))
  const leaving = updated.filter((id) => !isVoter(latest, id))
  if (![...remaining].some(isUpdated))
    remaining.add(rng.pick(isWorstCase && leaving.length > 0 ? leaving : updated))
  const shouldRestart = rng.below(2) === 0
  for (const node of sim.nodes) {
    if (!remaining.has(node.id)) sim.network.isolate(node.id, true)
    else if (shouldRestart) {
      node.crash()
      node.start()
    }
  }
  sim.network.cut([])
  sim.cover('recovery from a partial configuration change')
  // Allow extra time. Without PreVote, a candidate that cannot win may keep a higher term than one that can,
  // because both increment their terms on every timeout and neither sends vote requests to the other.
  liveness.awaitRecovery(() => sim.nodes.filter(({ id }) => remaining.has(id)), 10)
}
