/**
 * Recovery scenario: a new leader is elected while the old one may still hold a lease (thesis §6.4.1).
 * Clients then write through the new leader and read from the old one.
 */

import type { Rng } from '../../common/env/rng.ts'
import type { LivenessChecker } from '../checkers/liveness.ts'
import { roundTripTime } from '../config.ts'
import type { SimNode } from '../env/node.ts'
import type { Simulation } from '../simulation.ts'

/** Runs the scenario. The clients report a stale read as a violation of `ReadFreshness`. */
export function runStaleLeaseRead(sim: Simulation, liveness: LivenessChecker, rng: Rng): void {
  liveness.awaitRecovery(() => liveness.reconcileNodes())
  // Let the followers catch up, so that any of them can take over.
  sim.clients.setPaused(true)
  sim.run((4 * roundTripTime(sim.config)) / 1000)
  sim.clients.setPaused(false)
  const leader = sim.leader()
  const { voters } = sim.oracle.membership.latest
  const others = sim.nodes.filter(({ id, isUp }) => isUp && id !== leader?.id && voters.includes(id))
  if (leader === undefined || others.length < 2) return
  const challenger = rng.pick(others)
  sim.cover('election during a lease')
  const variant = rng.below(4)
  if (variant === 0) restartFollowers(sim, leader, others, challenger)
  else if (variant === 1) campaignAtLeaseExpiry(sim, leader, others, challenger)
  else transferLeadership(sim, rng, leader, challenger)
  for (let i = 1; i <= 8; i++) {
    sim.clients.flood(1, 'append', rng.fork('write', i), challenger.id)
    sim.clients.flood(2, 'read', rng.fork('read', i), leader.id)
    sim.run((i * sim.config.tickMs) / 4)
  }
  sim.network.heal()
}

/** Restarts all followers, which might make them forget the lease, and campaigns immediately. */
function restartFollowers(
  sim: Simulation,
  leader: SimNode,
  others: readonly SimNode[],
  challenger: SimNode,
): void {
  sim.network.isolate(leader.id, true)
  for (const node of others) {
    node.crash()
    node.start()
  }
  challenger.withRaw((raw) => raw.campaign())
}

/**
 * Isolates the leader and campaigns repeatedly, to win as soon as the followers consider the lease
 * expired.
 */
function campaignAtLeaseExpiry(
  sim: Simulation,
  leader: SimNode,
  others: readonly SimNode[],
  challenger: SimNode,
): void {
  const { raft, tickMs } = sim.config
  sim.network.isolate(leader.id, true)
  for (let i = 0; i < 2 * raft.electionTick + 4; i++) {
    if (sim.oracle.logs.node(challenger.id)?.role === 'leader') return
    for (const node of others) node.withRaw((raw) => raw.forgetLeader())
    challenger.withRaw((raw) => raw.campaign())
    sim.run(tickMs / 2)
  }
}

/** Starts a leadership transfer, then cuts all links to the old leader. */
function transferLeadership(sim: Simulation, rng: Rng, leader: SimNode, challenger: SimNode): void {
  const { raft, tickMs } = sim.config
  // Sometimes delay MsgTimeoutNow until the leader has aborted the transfer.
  const delayMs = rng.below(2) === 0 ? 0 : (raft.electionTick + 1) * tickMs
  sim.network.shape(leader.id, challenger.id, 0, delayMs * 1000)
  leader.withRaw((raw) => raw.transferLeadership(challenger.id))
  sim.run(delayMs)
  sim.network.cut(sim.nodes.filter((node) => node !== leader).map(({ id }) => [id, leader.id]))
}
