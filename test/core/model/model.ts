/**
 * Runs random commands on random clusters, checking safety after every call and liveness once the faults end.
 * A failure prints its seed and a shrunk command list. Set QUORATE_SEED to replay it, or QUORATE_RUNS to
 * change the number of runs.
 */

import fc from 'fast-check'
import type { ConfState, NodeId } from 'quorate-raft'
import type { Cluster } from '../../support/cluster.ts'
import { restart, tickAll } from './actions.ts'
import { anyCommand, type Command, perform } from './commands.ts'
import { anyConfig, createCluster, type ModelConfig } from './config.ts'

/** Long enough for several split votes. */
const maxRecoveryTicks = 300

const optionalCommands: Command['type'][] = [
  'crash',
  'partition',
  'change',
  'campaign',
  'tick',
  'drop',
  'duplicate',
  'compact',
  'settle',
  'replace',
  'diverge',
  'run',
  'transfer',
  'reboot',
  'stall',
  'replay',
  'failover',
  'lag',
  'compete',
  'splitJoint',
  'rejoin',
  'heal',
]

export function checkModel(defaultRuns: number): void {
  const numRuns = Number(process.env['QUORATE_RUNS'] ?? defaultRuns)
  const anyCommands = fc.array(anyCommand, { maxLength: 280, size: 'max' })
  // Swarm testing: disabling some commands in a run makes otherwise rare states more likely.
  const anyDisabled = fc.oneof(fc.constant([]), fc.subarray(optionalCommands, { maxLength: 5 }))
  fc.assert(fc.property(anyConfig, anyCommands, anyDisabled, run), { numRuns })
}

function run(config: ModelConfig, commands: readonly Command[], disabled: readonly Command['type'][]): void {
  const cluster = createCluster(config)
  if (config.startWithElection) {
    cluster.server(1).call((node) => node.campaign())
    cluster.stabilize()
  }
  for (const [serial, command] of commands.entries())
    if (!disabled.includes(command.type)) perform(cluster, config, command, serial)
  checkLiveness(cluster, config)
}

/** Ends all faults and throws unless every member applies a new proposal in time. */
function checkLiveness(cluster: Cluster, config: ModelConfig): void {
  cluster.heal()
  for (const server of cluster.servers) {
    server.stalled.clear()
    restart(cluster, config, server)
  }
  // Without these options a removed server can disrupt the cluster forever (thesis §4.2.3).
  const toleratesRemoved = (config.checkQuorum || config.leaseReads) && config.stepDownOnRemoval
  for (let tick = 0; tick < maxRecoveryTicks; tick++) {
    if (!toleratesRemoved) stopRemoved(cluster, config)
    tickAll(cluster, 1, 20)
    const leader = cluster.leader()
    if (leader === undefined) continue
    cluster.propose(leader.id, 'final')
    const members = [...membersOf(leader.node.status().confState)].map((id) => cluster.server(id))
    if (members.every(({ isUp, applied }) => isUp && applied.includes('final'))) return
  }
  const states = cluster.servers.map(
    ({ id, isUp }) => `${id}: ${isUp ? JSON.stringify(cluster.status(id)) : 'down'}`,
  )
  throw new Error(`no progress in ${maxRecoveryTicks} ticks without faults:\n${states.join('\n')}`)
}

/** Stops removed servers once all members have applied the removal. Until then their votes may be needed. */
function stopRemoved(cluster: Cluster, config: ModelConfig): void {
  const newest = newestConfig(cluster)
  const members = membersOf(newest)
  const converged = [...members].every((id) => {
    const server = cluster.server(id)
    return server.isUp && JSON.stringify(server.node.status().confState) === JSON.stringify(newest)
  })
  for (const server of cluster.servers) {
    if (converged && !members.has(server.id)) server.crash()
    else restart(cluster, config, server)
  }
}

function newestConfig(cluster: Cluster): ConfState {
  const states = cluster.servers.filter(({ isUp }) => isUp).map(({ node }) => node.status())
  return states.reduce((a, b) => (b.applied > a.applied ? b : a)).confState
}

function membersOf({ voters, votersOutgoing, learners }: ConfState): ReadonlySet<NodeId> {
  return new Set([...voters, ...votersOutgoing, ...learners])
}
