/**
 * The rules of liveness: what a cluster achieves once its faults have ended. recovery.ts and handover.ts say
 * when each rule applies.
 *
 * Unlike a rule of safety, a rule of liveness may be unmet for a while. Each function therefore returns what
 * is still missing, or `null` if the rule is met. All rules assume that every message arrives within a tick,
 * that the clocks run at the same rate, and that the running servers satisfy {@link canMakeProgress}.
 */

import type { NodeId, Term } from 'quorate-raft'
import { hasQuorum, isMember, isVoter } from '../../../tools/sim/core/safety/configuration.ts'
import type { Server } from '../../support/server.ts'
import type { ModelCluster } from './config.ts'

/**
 * Returns whether the rules apply while only these servers run. They must be a quorum of the latest committed
 * configuration, and in two cases also of the configuration before it (ADR 0004):
 *
 * - None of their voters knows that the last change is committed. The previous configuration then stays in
 *   effect until it has elected a leader.
 * - Without `checkQuorum`, one of them is a leader that does not know it. That leader never steps down, and
 *   its heartbeats prevent an election.
 */
export function canMakeProgress(cluster: ModelCluster, servers: readonly Server[]): boolean {
  const { configuration, lastChangeIndex } = cluster.history
  const previous = cluster.history.configurationAt(lastChangeIndex - 1)
  const isRunning = (id: NodeId) => servers.some((server) => server.id === id)
  if (!hasQuorum(configuration, isRunning)) return false
  if (hasQuorum(previous, isRunning)) return true

  const knowsChange = (id: NodeId) => cluster.status(id).commit >= lastChangeIndex
  const voters = servers.filter(({ id }) => isVoter(configuration, id) || isVoter(previous, id))
  const hasOutdatedLeader = servers.some(({ id }) => cluster.role(id) === 'leader' && !knowsChange(id))
  return voters.some(({ id }) => knowsChange(id)) && (cluster.checksQuorum || !hasOutdatedLeader)
}

/**
 * Returns whether the rules apply while a removed server runs. Without `checkQuorum`, its elections depose
 * every leader (thesis §4.2.3). Without `stepDownOnRemoval`, it can stay the leader, and drop every proposal.
 */
export function toleratesRemovedServers(cluster: ModelCluster): boolean {
  return cluster.checksQuorum && cluster.config.stepDownOnRemoval
}

/** Returns the running voters and learners of the latest committed configuration. */
export function runningMembers(cluster: ModelCluster): readonly Server[] {
  return cluster.running.filter(({ id }) => isMember(cluster.history.configuration, id))
}

/**
 * Randomized timeouts end split votes, and all running members then follow one leader. A demoted leader
 * counts only without `stepDownOnRemoval`, which lets it keep leading.
 */
export function electsLeader(cluster: ModelCluster): string | null {
  const rule = 'A leader is elected (§5.2)'
  const leader = cluster.leader()?.node.status()
  for (const { id, node } of runningMembers(cluster)) {
    const status = node.status()
    if (status.leader !== leader?.id || status.term !== leader.term)
      return violation(rule, id, `is a ${status.role} in term ${status.term}, and follows no current leader`)
  }

  const { id } = leaderOf(cluster)
  const mayLead = cluster.config.stepDownOnRemoval ? isVoter : isMember
  return mayLead(cluster.history.configuration, id) ? null : violation(rule, id, 'leads, but is not a voter')
}

/** A leader drops proposals during a transfer, so a transfer must end even if its target is down. */
export function endsTransfer(cluster: ModelCluster): string | null {
  const { id, transferee } = leaderOf(cluster).node.status()
  if (transferee === null) return null
  return violation('A transfer ends (thesis §3.10)', id, `is still transferring to server ${transferee}`)
}

/**
 * A transfer that starts in `term` makes its target the leader of the next term, in less than an election
 * timeout. The target may lag, and writes or a configuration change may be in flight. The rule assumes that:
 *
 * - Every member runs and follows the leader, and no message of the transfer is lost.
 * - No server outside the configuration takes part, because its term may be later than the leader's. A change
 *   therefore gives a vote only to a server that is already a member.
 * - The target stays a voter.
 * - With `stepDownOnRemoval`, the leader also stays a voter. A removed leader steps down without waiting for
 *   its transfer (ADR 0009).
 */
export function completesTransfer(cluster: ModelCluster, target: NodeId, term: Term): string | null {
  const status = cluster.status(target)
  if (status.role === 'leader' && status.term === term + 1) return null
  return violation(
    'A transfer succeeds (thesis §3.10)',
    target,
    `is a ${status.role} in term ${status.term}, after a transfer to it in term ${term}`,
  )
}

/**
 * A client may be waiting for any entry in the leader's log, including an entry of an earlier term. No
 * proposal is made meanwhile, because its replication would also commit the entries that were stuck.
 */
export function commitsItsLog(cluster: ModelCluster): string | null {
  const { id, commit, lastIndex } = leaderOf(cluster).node.status()
  if (commit === lastIndex) return null
  return violation(
    "The leader's log commits (§5.3, §8)",
    id,
    `has committed ${commit} of ${lastIndex} entries`,
  )
}

/** A joint configuration refuses other changes. Only an explicit one waits for the application to end it. */
export function leavesJointConfiguration(cluster: ModelCluster): string | null {
  if (!cluster.history.configuration.autoLeave) return null
  const { id } = leaderOf(cluster)
  return violation(
    'A joint configuration ends (thesis §4.3)',
    id,
    'leads, but does not leave the configuration',
  )
}

/**
 * Every running member applies the committed log, from entries or from a snapshot. That assumes a transport
 * that reports the outcome of each snapshot.
 */
export function membersCatchUp(cluster: ModelCluster): string | null {
  const { commit } = cluster.history
  for (const { id, appliedIndex } of runningMembers(cluster)) {
    if (appliedIndex < commit)
      return violation(
        'Every member catches up (§5.3, §7)',
        id,
        `has applied ${appliedIndex} of ${commit} entries`,
      )
  }
  return null
}

/**
 * A leader that keeps its role answers every read that has reached it, even a read that arrived before its
 * first commit or without a quorum. The answer itself may have been lost.
 */
export function answersEarlierReads(cluster: ModelCluster): string | null {
  const { leaderships, answeredReads } = cluster.history
  const { id, term } = leaderOf(cluster).node.status()
  const read = [...leaderships.get(term)!.reads.keys()].find((received) => !answeredReads.has(received))
  if (read === undefined) return null
  return violation('A leader answers its reads (thesis §6.4)', id, `has not answered "${read.context}"`)
}

/**
 * An idle leader holds none of its budgets, and pipelines to every running member. Whatever it held now would
 * be missing for the rest of its term, until replication or proposals stop. A member that is down is exempt,
 * because it has not acknowledged its entries.
 */
export function releasesBudgets(cluster: ModelCluster): string | null {
  const rule = 'An idle leader holds no budget (thesis §10.2.2)'
  const { id, uncommittedSize, progress } = leaderOf(cluster).node.status()
  if (uncommittedSize > 0) return violation(rule, id, `counts ${uncommittedSize} bytes as uncommitted`)

  for (const { id: member, state, paused, inflight } of progress) {
    const isFree =
      state === 'StateReplicate' && !paused && !inflight.full && inflight.count + inflight.bytes === 0
    if (!isFree && member !== id && cluster.server(member).isUp)
      return violation(rule, id, `limits server ${member}: ${JSON.stringify({ state, paused, inflight })}`)
  }
  return null
}

/**
 * A read on any member completes, also on a learner. The read is not retried, because it is requested when
 * all members follow one leader, and without a fault nothing may depose that leader.
 */
export function completesRead(server: Server, context: string): string | null {
  if (server.reads.some((read) => read.startsWith(`${context}@`))) return null
  return violation('A read completes (thesis §6.4)', server.id, `has no read index for "${context}"`)
}

/** Every running member applies a write. Like a read, the write is not retried. */
export function completesWrite(cluster: ModelCluster, command: string): string | null {
  const member = runningMembers(cluster).find(({ applied }) => !applied.includes(command))
  if (member === undefined) return null
  return violation('A write completes (§5.3, §8)', member.id, `has not applied "${command}"`)
}

/** Only a tick may repeat a request. Two servers that answer each other forever would saturate their link. */
export function stopsSending({ inFlight: [message] }: ModelCluster): string | null {
  if (message === undefined) return null
  return violation(
    'Messages end between ticks',
    message.from,
    `keeps sending ${message.type} to server ${message.to}`,
  )
}

/** Returns the leader, for a rule that applies once {@link electsLeader} is met. */
function leaderOf(cluster: ModelCluster): Server {
  return cluster.leader()!
}

function violation(rule: string, id: NodeId, problem: string): string {
  return `${rule}: server ${id} ${problem}`
}
