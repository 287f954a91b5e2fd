/**
 * Transfers leadership in a cluster without faults, and checks that the transfer succeeds. The `transfer`
 * command also runs during faults, so it can only expect that a transfer ends.
 *
 * The target must lead the next term in less than an election timeout, even if it lags, or if writes or a
 * membership change are in flight. The change must keep the target a voter, and with `stepDownOnRemoval` also
 * the leader. It must not add a voter that is not a member yet, because such a server is disconnected during
 * the check.
 */

import type { ConfChange, ConfChangeType, NodeId } from 'quorate-raft'
import { configurationAfter, isMember } from '../../../tools/sim/core/safety/configuration.ts'
import { confChangeV2 } from '../../support/entries.ts'
import { compact, isolate, selectServer, settle, tickAll } from './actions.ts'
import { electionTick, type ModelCluster } from './config.ts'
import * as rules from './liveness.ts'
import { deliverAll, idleLeader } from './recovery.ts'

export interface Handover {
  readonly type: 'handover'
  /** Selects the target among the other voters. */
  readonly target: number
  /** Selects the member that is asked for the transfer, and that receives the writes during the transfer. */
  readonly requester: number
  /** Whether an earlier transfer to the target has timed out, or a transfer to another voter is replaced. */
  readonly earlier: 'none' | 'timed-out' | 'replaced'
  /** Whether the target misses the last entries, and whether the leader then compacts its log. */
  readonly lag: 'none' | 'entries' | 'snapshot'
  /** The number of proposals before the transfer. */
  readonly count: number
  /** The steps of a configuration change before the transfer. A joint configuration is left instead. */
  readonly changes: readonly { readonly type: ConfChangeType; readonly node: number }[]
  readonly transition: 'auto' | 'implicit'
  /** The rounds of messages between the proposals and the transfer. */
  readonly rounds: number
}

interface Parties {
  readonly leader: NodeId
  readonly target: NodeId
  readonly requester: NodeId
}

/** Throws unless {@link rules.completesTransfer} is met in less than an election timeout. */
export function handover(cluster: ModelCluster, command: Handover, serial: number): void {
  const leader = idleLeader(cluster, `handover ${serial}`).id
  const { voters, votersOutgoing } = cluster.history.configuration
  const targets = [...voters, ...votersOutgoing].filter((id) => id !== leader)
  if (targets.length === 0) return

  const members = rules.runningMembers(cluster).map(({ id }) => id)
  const parties = {
    leader,
    target: targets[command.target % targets.length]!,
    requester: members[command.requester % members.length]!,
  }

  // A server outside the configuration may have a later term, which would depose the leader.
  isolate(cluster, members)
  if (command.earlier === 'timed-out') letTransferTimeOut(cluster, parties)
  proposeEntries(cluster, parties, command, serial)

  // The target of the replaced transfer must not campaign, or it would win the next term.
  const replaced = command.earlier === 'replaced' ? targets.find((id) => id !== parties.target) : undefined
  const stopDropping = cluster.drop(({ type, to }) => type === 'MsgTimeoutNow' && to === replaced)
  if (replaced !== undefined) cluster.server(leader).call((node) => node.transferLeadership(replaced))

  checkTransfer(cluster, parties, serial)
  stopDropping()
  cluster.heal()
}

function letTransferTimeOut(cluster: ModelCluster, { leader, target }: Parties): void {
  const stopDropping = cluster.drop(({ type }) => type === 'MsgTimeoutNow')
  cluster.server(leader).call((node) => node.transferLeadership(target))
  for (let i = 0; i < electionTick; i++) {
    tickAll(cluster, 1, 0)
    deliverAll(cluster)
  }
  stopDropping()
}

/** Proposes the entries that are in flight, or that the target lacks, when the transfer starts. */
function proposeEntries(cluster: ModelCluster, parties: Parties, command: Handover, serial: number): void {
  const { leader, target } = parties
  const stopDropping = cluster.drop(({ to }) => to === target && command.lag !== 'none')

  const change = allowedChange(cluster, parties, command)
  if (change !== null) cluster.proposeChange(leader, change)
  for (let i = 0; i < command.count; i++) cluster.propose(leader, `${serial}.${i}`)
  settle(cluster, command.rounds)
  if (command.lag === 'snapshot') compact(cluster.server(leader), 0)

  stopDropping()
}

/** Returns the command's change, or `null` if it has none that meets the assumptions of the rule. */
function allowedChange(cluster: ModelCluster, parties: Parties, command: Handover): ConfChange | null {
  if (command.changes.length === 0) return null
  const before = cluster.history.configuration
  const steps = command.changes.map(({ type, node }) => [type, selectServer(cluster, node).id] as const)
  const isJoint = before.votersOutgoing.length > 0
  const change = isJoint ? confChangeV2('auto') : confChangeV2(command.transition, ...steps)

  const { voters } = configurationAfter(before, change)
  const keepsLeader = voters.includes(parties.leader) || !cluster.config.stepDownOnRemoval
  const areVotersConnected = voters.every((id) => isMember(before, id))
  return voters.includes(parties.target) && keepsLeader && areVotersConnected ? change : null
}

function checkTransfer(cluster: ModelCluster, { leader, target, requester }: Parties, serial: number): void {
  const term = cluster.term(leader)
  cluster.server(requester).call((node) => node.transferLeadership(target))

  for (let ticks = 0; ; ticks++) {
    // Clients keep writing. A leader that accepted their writes would leave the target behind again.
    for (let round = 0; round < 4 && cluster.role(leader) === 'leader'; round++) {
      cluster.propose(requester, `${serial}.${ticks}.${round}`)
      cluster.round()
    }
    deliverAll(cluster)

    const violation = rules.completesTransfer(cluster, target, term)
    if (violation === null) return
    if (ticks === electionTick - 1)
      throw new Error(`${violation}\nAfter ${ticks} ticks of handover ${serial}`)
    tickAll(cluster, 1, 0)
  }
}
