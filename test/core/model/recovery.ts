/**
 * Ends the faults, and checks the rules in liveness.ts: first with a bare quorum, and then with every server.
 *
 * A spare voter hides most bugs of liveness, because it can vote or acknowledge in place of a server that is
 * stuck. In a bare quorum, every voter is needed.
 */

import { seededRandom } from 'quorate-raft'
import { isMember } from '../../../tools/sim/core/safety/configuration.ts'
import type { Server } from '../../support/server.ts'
import { heal, restart, settle, tickAll } from './actions.ts'
import type { ModelCluster } from './config.ts'
import * as rules from './liveness.ts'

/** Long enough for so many split votes that a correct cluster never reaches the limit. */
const maxTicks = 1000
/** Long enough to replicate the longest log one entry at a time. */
const maxRounds = 5000

/**
 * Throws if a rule of liveness is not met in time.
 * @param seed - chooses the quorum
 * @param label - makes the reads and writes unique
 */
export function recover(cluster: ModelCluster, seed: number, label: string): void {
  const random = seededRandom(seed)
  const order = cluster.servers
    .map((server) => ({ server, key: random() }))
    .sort((a, b) => a.key - b.key)
    .map(({ server }) => server)

  // A server that is down stays down if possible, because its crash is the fault to recover from.
  heal(cluster)
  startNeeded(cluster, order)
  stopUnneeded(cluster, order)
  // No quorum needs a learner, but a learner that runs must be served.
  for (const id of cluster.history.configuration.learners)
    if (random() < 0.5) restart(cluster, cluster.server(id))
  checkRules(cluster, order, `${label} with a bare quorum`)

  for (const server of order) restart(cluster, server)
  checkRules(cluster, order, `${label} with every server`)
}

/** Ends the faults, and returns the leader once every member runs and the cluster is idle. */
export function idleLeader(cluster: ModelCluster, label: string): Server {
  heal(cluster)
  // A pending change may add a server again that was stopped because of its removal.
  do {
    for (const server of cluster.servers) restart(cluster, server)
    runUntilIdle(cluster, cluster.servers, label)
  } while (cluster.servers.some(({ id, isUp }) => !isUp && isMember(cluster.history.configuration, id)))
  return cluster.leader()!
}

function checkRules(cluster: ModelCluster, order: readonly Server[], phase: string): void {
  const runUntil = (check: () => string | null) => runUntilMet(cluster, order, phase, check)
  runUntilIdle(cluster, order, phase)

  const members = rules.runningMembers(cluster)
  for (const { id } of members) cluster.read(id, `read ${phase} on ${id}`)
  for (const member of members) runUntil(() => rules.completesRead(member, `read ${phase} on ${member.id}`))

  const writer = order.find((server) => members.includes(server))!
  cluster.propose(writer.id, phase)
  runUntil(() => rules.completesWrite(cluster, phase) ?? becomesIdle(cluster))
}

function runUntilIdle(cluster: ModelCluster, order: readonly Server[], phase: string): void {
  // A leader that has been without a quorum may still step down at its next tick.
  runTick(cluster, order)
  runUntilMet(cluster, order, phase, () => becomesIdle(cluster))
}

function becomesIdle(cluster: ModelCluster): string | null {
  return (
    rules.electsLeader(cluster) ??
    rules.endsTransfer(cluster) ??
    rules.commitsItsLog(cluster) ??
    rules.leavesJointConfiguration(cluster) ??
    rules.membersCatchUp(cluster) ??
    rules.answersEarlierReads(cluster) ??
    rules.releasesBudgets(cluster)
  )
}

function runUntilMet(
  cluster: ModelCluster,
  order: readonly Server[],
  phase: string,
  check: () => string | null,
): void {
  deliverAll(cluster)
  for (let ticks = 0; ; ticks++) {
    const violation = check()
    if (violation === null) return
    if (ticks === maxTicks) {
      const states = cluster.running.map(({ node }) => JSON.stringify(node.status()))
      throw new Error(
        `${violation}\nAfter ${maxTicks} ticks of ${phase}, these servers run:\n${states.join('\n')}`,
      )
    }
    runTick(cluster, order)
  }
}

/**
 * Runs one tick. A configuration change may commit meanwhile, so this then starts and stops servers as an
 * operator would, until the assumptions of the rules hold again.
 */
function runTick(cluster: ModelCluster, order: readonly Server[]): void {
  tickAll(cluster, 1, 0)
  deliverAll(cluster)

  startNeeded(cluster, order)
  const removed = order.filter(({ id }) => !isMember(cluster.history.configuration, id))
  if (!rules.toleratesRemovedServers(cluster)) stopUnneeded(cluster, removed)
}

/** Delivers messages until none is left. Throws if the servers keep sending. */
export function deliverAll(cluster: ModelCluster): void {
  settle(cluster, maxRounds)
  // A round ends with its deliveries, so the responses to those are not in flight yet.
  for (const server of cluster.running) server.process()
  const violation = rules.stopsSending(cluster)
  if (violation !== null) throw new Error(violation)
}

/** Starts the servers in turn, until the cluster can make progress. */
function startNeeded(cluster: ModelCluster, servers: readonly Server[]): void {
  for (const server of servers) {
    if (rules.canMakeProgress(cluster, cluster.running)) return
    restart(cluster, server)
  }
}

/** Stops each of the servers in turn, unless the cluster needs that server to make progress. */
function stopUnneeded(cluster: ModelCluster, servers: readonly Server[]): void {
  for (const server of servers) {
    const others = cluster.running.filter((other) => other !== server)
    if (rules.canMakeProgress(cluster, others)) server.crash()
  }
}
