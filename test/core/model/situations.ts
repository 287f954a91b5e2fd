/**
 * Commands of several steps. Each leads to a situation in which a rule of Raft matters, and which independent
 * random commands rarely reach. They assert nothing themselves. The SafetyChecker checks every step, and
 * `recover` checks liveness.
 */

import { maxPriorityTimeouts } from '../../../tools/sim/core/safety/rules/elections.ts'
import type { Cluster } from '../../support/cluster.ts'
import { confChange, confChangeV2 } from '../../support/entries.ts'
import type { Server } from '../../support/server.ts'
import {
  compact,
  crash,
  deliverSingly,
  heal,
  idsInMask,
  isolate,
  type Removal,
  replaceVoters,
  restart,
  selectServer,
  settle,
  tickAll,
} from './actions.ts'
import { electionTick, type ModelCluster } from './config.ts'
import { recover } from './recovery.ts'

/** Long enough for an election timeout and a split vote. */
const maxElectionTicks = 16
/** Enough steps of processing for a pre-vote and an election. */
const maxElectionSteps = 24

export interface Transfer {
  readonly type: 'transfer'
  readonly server: number
  readonly to: number
  /** Whether the target has yet to apply a committed configuration change. */
  readonly withChange: boolean
  /** The number of messages that are delivered before the reads. */
  readonly deliveries: number
}

/** Starts a leadership transfer after a round of heartbeats. During the transfer, all servers read. */
export function transfer(cluster: Cluster, server: Server, command: Transfer, serial: number): void {
  const target = selectServer(cluster, command.to)
  if (command.withChange) {
    target.stalled.add('applies')
    changeMembership(cluster, server)
  }

  tickAll(cluster, 1, 6)
  server.call((node) => node.transferLeadership(target.id))
  deliverSingly(cluster, command.deliveries)
  readEverywhere(cluster, serial)
}

export interface Diverge {
  readonly type: 'diverge'
  /** The servers on the leader's side. */
  readonly mask: number
  /** The number of proposals. */
  readonly count: number
  /** The length of the partition in ticks. */
  readonly times: number
}

/** Partitions the leader, which keeps appending and reading while the other side may elect a new leader. */
export function diverge(cluster: Cluster, { mask, count, times }: Diverge, serial: number): void {
  const leader = cluster.leader()
  if (leader === undefined) return
  isolate(cluster, [leader.id, ...idsInMask(cluster, mask)])
  for (let i = 0; i < count; i++) cluster.propose(leader.id, `${serial}.${i}`)
  for (let i = 0; i < times; i++) {
    tickAll(cluster, 1, 4)
    cluster.read(leader.id, `read ${serial}.${i}`)
  }

  const newLeader = cluster.leader()
  if (newLeader !== undefined && newLeader !== leader) cluster.propose(newLeader.id, `${serial}.other`)
  settle(cluster, 4)

  // A read on the old leader's side must not miss entries that the other side has committed.
  readEverywhere(cluster, serial)
  settle(cluster, 1)
  cluster.heal()
}

export interface Failover {
  readonly type: 'failover'
  /** The servers that receive the old leader's last entries. */
  readonly mask: number
  /** The number of proposals before the leader is cut off, and also after that. */
  readonly count: number
  /** Whether both leaders propose a configuration change. */
  readonly withChange: boolean
  /** Whether the old leader is reconnected at once. Otherwise its log keeps its conflicting entries. */
  readonly heals: boolean
}

/**
 * Cuts off the leader while its last entries are only partly replicated, and stops as soon as a successor is
 * elected. The successor receives requests before it has committed anything (figure 8, §8).
 */
export function failover(cluster: Cluster, command: Failover, serial: number): void {
  const { mask, count, withChange } = command
  const leader = cluster.leader()
  if (leader !== undefined) {
    isolate(cluster, [leader.id, ...idsInMask(cluster, mask)])
    if (withChange) changeMembership(cluster, leader)
    for (let i = 0; i < count; i++) cluster.propose(leader.id, `${serial}.${i}`)
    settle(cluster, 2)
    isolate(cluster, [leader.id])
    for (let i = 0; i < count; i++) cluster.propose(leader.id, `${serial}.${count + i}`)
  }

  const successor = awaitSuccessor(cluster, leader)
  if (command.heals) cluster.heal()
  if (successor === undefined) return
  cluster.read(successor.id, `read ${serial}`)
  if (withChange) changeMembership(cluster, successor)
}

export interface Reelect {
  readonly type: 'reelect'
  /** Whether the leader proposes a configuration change before its crash, and again after its election. */
  readonly withChange: boolean
  /** The steps of processing between the leader's last proposals and its crash. */
  readonly steps: number
  readonly powerLoss: boolean
  /** Whether the leader's disk stalls after the election, so that the others store its entries first. */
  readonly stalls: boolean
}

/**
 * Restarts the leader while its last entries are only partly processed, and stops at the step in which it is
 * elected again. It then receives requests before it has committed anything (§8). Unlike a failover, this
 * also works for a sole voter, which elects itself and commits without a round of messages.
 */
export function reelect(cluster: ModelCluster, command: Reelect, serial: number): void {
  const leader = cluster.leader()
  if (leader === undefined) return
  const sendRequests = (label: string) => {
    cluster.read(leader.id, `read ${label}`)
    if (command.withChange) changeMembership(cluster, leader)
    cluster.propose(leader.id, label)
  }

  sendRequests(`${serial}.before`)
  for (let i = 0; i < command.steps; i++) leader.processStep(i)
  crash(cluster, leader, command.powerLoss)
  restart(cluster, leader)

  // A restarted server does not campaign while a lease may be valid.
  if (cluster.config.leaseReads) tickAll(cluster, electionTick, 0)
  for (const server of cluster.running) server.call((node) => node.forgetLeader())
  leader.call((node) => node.campaign())
  for (let i = 0; i < maxElectionSteps && cluster.role(leader.id) !== 'leader'; i++) {
    leader.processStep(i)
    cluster.round(cluster.running.map(({ id }) => id).filter((id) => id !== leader.id))
    cluster.deliver(({ to }) => to === leader.id)
  }

  if (command.stalls) leader.stalled.add('appends')
  sendRequests(`${serial}.after`)
}

export interface Lag {
  readonly type: 'lag'
  readonly follower: number
  /** Whether the follower still receives the first entries, so that only its acknowledgments are lost. */
  readonly receivesEntries: boolean
  /** The number of configuration changes that the snapshot overtakes before the follower applies them. */
  readonly changes: number
  /** Whether the follower's disk stalls before the snapshot arrives, or a duplicate arrives much later. */
  readonly fault: 'none' | 'stall' | 'duplicate'
  /** The rounds of messages after the follower is reconnected. */
  readonly rounds: number
}

/**
 * Lets the leader compact the entries that a follower has not acknowledged, so that it sends a snapshot (§7).
 */
export function lag(cluster: ModelCluster, command: Lag, serial: number): void {
  const leader = settledLeader(cluster)
  const follower = selectServer(cluster, command.follower)
  if (leader === undefined || leader === follower) return

  if (command.changes > 0) follower.stalled.add('applies')
  for (let i = 0; i < command.changes; i++) {
    if (i > 0) settle(cluster, 5)
    changeMembership(cluster, leader)
  }

  // The snapshot covers the first of these two entries, which the follower may have without knowing of a
  // commit.
  const stopDropping = cluster.drop(({ from }) => from === follower.id)
  if (!command.receivesEntries) isolate(cluster, [follower.id])
  for (let i = 0; i < 2; i++) {
    cluster.propose(leader.id, `${serial}.${i}`)
    settle(cluster, 1)
  }
  isolate(cluster, [follower.id])
  settle(cluster, 1)
  stopDropping()
  for (const server of cluster.running) compact(server, 0)

  if (command.fault === 'stall') follower.stalled.add('appends')
  leader.call((node) => node.reportUnreachable(follower.id))
  cluster.heal()
  tickAll(cluster, 1, command.rounds)
  follower.stalled.delete('applies')
  follower.process()
  if (command.fault !== 'duplicate' || !follower.isUp) return

  // By the time of the duplicate, the follower has a later snapshot and an uncommitted entry.
  cluster.propose(leader.id, `${serial}.committed`)
  settle(cluster, 8)
  compact(follower, 0)
  cluster.propose(leader.id, `${serial}.uncommitted`)
  settle(cluster, 1)
  replay(cluster, follower, 0)
}

export interface Compete {
  readonly type: 'compete'
  readonly candidates: readonly number[]
  /** The servers that receive the leader's last entry, so that the candidates' logs differ. */
  readonly mask: number
  /** The number of messages that are delivered after each campaign. */
  readonly deliveries: number
  /** Whether the followers restart before each campaign, and keep only what they have stored. */
  readonly withRestarts: boolean
}

/** Starts elections that overlap, so that votes are split or arrive in a later term (§5.2). */
export function compete(cluster: ModelCluster, command: Compete, serial: number): void {
  const leader = cluster.leader()
  if (leader !== undefined) {
    isolate(cluster, [leader.id, ...idsInMask(cluster, command.mask)])
    cluster.propose(leader.id, `${serial}`)
    tickAll(cluster, 1, 2)
  }
  cluster.heal()

  for (const selector of command.candidates) {
    for (const server of cluster.servers) {
      if (command.withRestarts && server.isUp && cluster.role(server.id) === 'follower') server.crash()
      restart(cluster, server)
      server.call((node) => node.forgetLeader())
    }
    selectServer(cluster, selector).call((node) => node.campaign())
    deliverSingly(cluster, command.deliveries)
  }
  deliverSingly(cluster, 4 * cluster.servers.length)
}

export interface Bridge {
  readonly type: 'bridge'
  /** The only server whose links work. */
  readonly center: number
  /** The servers that the center reaches. */
  readonly mask: number
}

/**
 * Crashes the leader, and lets only the links of one server work. A preferred voter may then be unable to
 * win, and reject that server until its priority expires (ADR 0009).
 */
export function bridge(cluster: ModelCluster, command: Bridge): void {
  settledLeader(cluster)?.crash()
  const { id } = selectServer(cluster, command.center)
  isolate(cluster, [id, ...idsInMask(cluster, command.mask)])
  const stopDropping = cluster.drop(({ from, to }) => from !== id && to !== id)

  // The first request, and the first request after the expiry, may each take two election timeouts.
  const ticks = (maxPriorityTimeouts + 4) * electionTick
  for (let i = 0; i < ticks && cluster.leader() === undefined; i++) tickAll(cluster, 1, 4)

  stopDropping()
  cluster.heal()
}

export interface SplitJoint {
  readonly type: 'splitJoint'
  /** The new voters. */
  readonly mask: number
  readonly candidate: number
}

/**
 * Enters a joint configuration, and partitions the new voters from the other servers. A side may then have
 * one of the two majorities that a commit, a read or an election needs (§6).
 */
export function splitJoint(cluster: Cluster, { mask, candidate }: SplitJoint, serial: number): void {
  const voters = idsInMask(cluster, mask)
  cluster.heal()
  replaceVoters(cluster, voters, 'implicit')
  settle(cluster, 3)

  isolate(cluster, voters)
  readEverywhere(cluster, serial)
  settle(cluster, 3)

  for (const server of cluster.servers) if (server.isUp) server.call((node) => node.forgetLeader())
  const server = selectServer(cluster, candidate)
  if (server.isUp) server.call((node) => node.campaign())
  settle(cluster, 4)
  cluster.heal()
}

export interface Interrupt {
  readonly type: 'interrupt'
  /** The voter to remove or demote, or the other server to make a voter. */
  readonly target: number
  readonly removal: Removal
  readonly transition: 'auto' | 'implicit'
  /**
   * During the change, every server may propose it again, or the leader may start a transfer to the target.
   */
  readonly meanwhile: 'nothing' | 'retry' | 'transfer'
  /** The servers that receive the entries after the change. The others learn that the change is committed. */
  readonly mask: number
  /** Whether the leader crashes, or else the servers with the shorter logs. */
  readonly crashesLeader: boolean
  /** Chooses the quorum of the recovery. */
  readonly seed: number
}

/**
 * Interrupts a configuration change, so that the servers with the longest logs do not know that the change is
 * committed (ADR 0004). The cluster must recover from that state, before other commands can repair it.
 */
export function interrupt(cluster: ModelCluster, command: Interrupt, serial: number): void {
  const leader = settledLeader(cluster)
  if (leader === undefined) return

  const { voters, votersOutgoing } = leader.node.status().confState
  const { id } = selectServer(cluster, command.target)
  const type = voters.includes(id) ? command.removal : 'AddNode'
  const change =
    votersOutgoing.length > 0 ? confChangeV2('auto') : confChangeV2(command.transition, [type, id])
  const { index } = cluster.proposeChange(leader.id, change)
  if (index === undefined) return

  const longest = idsInMask(cluster, command.mask)
  const stopDropping = cluster.drop((message) =>
    longest.includes(message.to)
      ? 'commit' in message && message.commit >= index
      : message.type === 'MsgApp' && message.entries.some((entry) => entry.index > index),
  )
  leader.process()
  cluster.propose(leader.id, `${serial}`)
  if (command.meanwhile === 'retry')
    for (const server of cluster.running) cluster.proposeChange(server.id, change)
  if (command.meanwhile === 'transfer') leader.call((node) => node.transferLeadership(id))
  readEverywhere(cluster, serial)
  settle(cluster, 5)
  tickAll(cluster, 1, 2)
  stopDropping()

  const shorter = cluster.servers.filter((server) => server !== leader && !longest.includes(server.id))
  for (const server of command.crashesLeader ? [leader] : shorter) server.crash()
  recover(cluster, command.seed, `recovery ${serial}`)
}

export interface Remove {
  readonly type: 'remove'
  readonly server: number
  readonly removal: Removal
  /** Whether the leader starts a transfer to the server first. */
  readonly transfers: boolean
  /** Whether the server is added again before its messages arrive (ADR 0005). */
  readonly returnsFirst: boolean
}

/**
 * Removes or demotes a server, and makes it a voter again. Its messages, a MsgTimeoutNow for it and the
 * transport's reports about it are delayed until after the removal.
 */
export function remove(
  cluster: ModelCluster,
  { id }: Server,
  { removal, transfers, returnsFirst }: Remove,
): void {
  const leader = settledLeader(cluster)
  if (leader === undefined) return

  const delayed = cluster.hold(({ type, from }) => from === id || type === 'MsgTimeoutNow')
  // A transfer to the leader itself aborts the first transfer, which would block the change.
  if (transfers) for (const target of [id, leader.id]) leader.call((node) => node.transferLeadership(target))
  cluster.proposeChange(leader.id, confChange(removal, id))
  if (transfers) leader.call((node) => node.transferLeadership(id))
  settle(cluster, 4)

  leader.call((node) => node.reportSnapshot(id, 'failure'))
  leader.call((node) => node.reportUnreachable(id))
  if (!returnsFirst) delayed.release()
  settle(cluster, 1)

  cluster.proposeChange(leader.id, confChange('AddNode', id))
  settle(cluster, 4)
  if (returnsFirst) delayed.release()
}

export interface Disconnect {
  readonly type: 'disconnect'
  readonly follower: number
  /** The number of proposals that the follower misses. */
  readonly count: number
  /** Whose promotion or demotion the follower also misses: its own, or the preceding server's. */
  readonly changesRole: 'none' | 'own' | 'other'
  /** Whether the leader compacts those entries, so that it must send a snapshot. */
  readonly compacts: boolean
  /** Chooses the quorum of the recovery. */
  readonly seed: number
}

/**
 * Lets the connection to a follower fail twice: while entries are in flight, and again during the catch-up.
 * The second failure loses any snapshot. The transport reports that failure, and then delivers the follower's
 * responses again. The cluster must recover without a further proposal.
 */
export function disconnect(cluster: ModelCluster, command: Disconnect, serial: number): void {
  const leader = settledLeader(cluster)
  const { id } = selectServer(cluster, command.follower)
  if (leader === undefined || leader.id === id) return

  isolate(cluster, [id])
  if (command.changesRole !== 'none') {
    const changed = command.changesRole === 'own' ? id : cluster.servers.at(id - 2)!.id
    const isVoter = leader.node.status().confState.voters.includes(changed)
    cluster.proposeChange(leader.id, confChange(isVoter ? 'AddLearnerNode' : 'AddNode', changed))
  }
  for (let i = 0; i < command.count; i++) cluster.propose(leader.id, `${serial}.${i}`)
  settle(cluster, 4)
  if (command.compacts) compact(leader, 0)

  cluster.heal()
  const start = cluster.sent.length
  const stopDropping = cluster.drop(({ type }) => type === 'MsgSnap')
  tickAll(cluster, 1, 8)
  stopDropping()
  leader.call((node) => node.reportUnreachable(id))
  cluster.inFlight.push(...cluster.sent.slice(start).filter(({ from }) => from === id))

  recover(cluster, command.seed, `recovery ${serial}`)
}

export interface Overwrite {
  readonly type: 'overwrite'
  readonly server: number
  /** The number of leaders that are replaced. */
  readonly times: number
  /** The number of proposals on each of those leaders. */
  readonly count: number
}

/**
 * Stalls a server's disk while one leader after the other replaces its last entries, and then completes the
 * writes. A write thus completes after its entry was replaced, or even replaced and restored (thesis
 * §10.2.1).
 */
export function overwrite(
  cluster: ModelCluster,
  server: Server,
  { times, count }: Overwrite,
  serial: number,
): void {
  if (server.options.asyncStorageWrites !== true) return
  let leader = settledLeader(cluster)
  server.stalled.add('appends')

  for (let i = 0; i < times && leader !== undefined; i++) {
    isolate(cluster, [leader.id, server.id])
    for (let j = 0; j < count; j++) {
      cluster.propose(leader.id, `${serial}.${i}.${j}`)
      settle(cluster, 2)
    }
    leader = awaitSuccessor(cluster, leader)
  }

  cluster.heal()
  tickAll(cluster, 1, 4)
  server.stalled.delete('appends')
  settle(cluster, 4)
}

/**
 * Delivers an old message of each type to a server, even across a partition, as a network with very long
 * delays would. `age` is the number of later messages of the same type.
 */
export function replay(cluster: Cluster, server: Server, age: number): void {
  const messages = cluster.sent.filter(({ to }) => to === server.id)
  for (const type of new Set(messages.map((message) => message.type))) {
    const ofType = messages.filter((message) => message.type === type)
    server.step(ofType.at(-1 - (age % ofType.length))!)
  }
}

function readEverywhere(cluster: Cluster, serial: number): void {
  for (const { id, isUp } of cluster.servers) if (isUp) cluster.read(id, `read ${serial} on ${id}`)
}

/** Ends all faults and completes the pending work, for a command that needs a working leader. */
function settledLeader(cluster: ModelCluster): Server | undefined {
  heal(cluster)
  for (const server of cluster.servers) restart(cluster, server)
  if (cluster.leader() === undefined) awaitSuccessor(cluster, undefined)
  settle(cluster, 6)
  return cluster.leader()
}

/** Runs the cluster until the round in which a server other than `previous` leads. */
function awaitSuccessor(cluster: Cluster, previous: Server | undefined): Server | undefined {
  for (let tick = 0; tick < maxElectionTicks; tick++) {
    tickAll(cluster, 1, 0)
    for (let round = 0; round < 4; round++) {
      const hasProgressed = cluster.round()
      if (!hasProgressed) break
      const leader = cluster.leader()
      if (leader !== undefined && leader !== previous) return leader
    }
  }
  return undefined
}

/**
 * Proposes to leave a joint configuration, or to add a voter, or to demote the last voter if all servers
 * vote.
 */
function changeMembership(cluster: Cluster, server: Server): void {
  const { voters, votersOutgoing } = server.node.status().confState
  const nonVoter = cluster.servers.find(({ id }) => !voters.includes(id))
  const change = nonVoter ? confChange('AddNode', nonVoter.id) : confChange('AddLearnerNode', voters.at(-1)!)
  cluster.proposeChange(server.id, votersOutgoing.length > 0 ? confChangeV2('auto') : change)
}
