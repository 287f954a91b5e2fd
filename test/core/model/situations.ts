/**
 * Commands of several steps. Each leads to a situation in which a rule of Raft matters, and which independent
 * random commands rarely reach. They assert nothing, because the SafetyChecker checks every step.
 */

import type { Cluster } from '../../support/cluster.ts'
import { confChange } from '../../support/entries.ts'
import type { Server } from '../../support/server.ts'
import {
  compact,
  deliverSingly,
  idsInMask,
  isolate,
  replaceVoters,
  restart,
  selectServer,
  settle,
  tickAll,
} from './actions.ts'
import type { ModelConfig } from './config.ts'

/** Long enough for an election timeout and a split vote. */
const maxElectionTicks = 16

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

export interface Lag {
  readonly type: 'lag'
  readonly follower: number
  /** Whether the follower still receives the first entries, so that only its acknowledgments are lost. */
  readonly receivesEntries: boolean
  /** Whether the snapshot overtakes configuration changes that the follower has yet to apply. */
  readonly withChanges: boolean
  /** Whether the follower's disk stalls before the snapshot arrives, or a duplicate arrives much later. */
  readonly fault: 'none' | 'stall' | 'duplicate'
  /** The rounds of messages after the follower is reconnected. */
  readonly rounds: number
}

/**
 * Lets the leader compact the entries that a follower has not acknowledged, so that it sends a snapshot (§7).
 */
export function lag(cluster: Cluster, command: Lag, serial: number): void {
  const leader = cluster.leader()
  const follower = selectServer(cluster, command.follower)
  if (leader === undefined || leader === follower) return

  if (command.withChanges) {
    follower.stalled.add('applies')
    changeMembership(cluster, leader)
    settle(cluster, 5)
    changeMembership(cluster, leader)
  }

  if (!command.receivesEntries) isolate(cluster, [follower.id])
  cluster.propose(leader.id, `${serial}`)
  settle(cluster, 1)
  isolate(cluster, [follower.id])
  settle(cluster, 4)
  for (const server of cluster.servers) if (server.isUp) compact(server, 0)

  if (command.fault === 'stall') follower.stalled.add('appends')
  leader.call((node) => node.reportUnreachable(follower.id))
  cluster.heal()
  tickAll(cluster, 1, command.rounds)
  follower.stalled.delete('applies')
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
export function compete(cluster: Cluster, config: ModelConfig, command: Compete, serial: number): void {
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
      restart(cluster, config, server)
      server.call((node) => node.forgetLeader())
    }
    selectServer(cluster, selector).call((node) => node.campaign())
    deliverSingly(cluster, command.deliveries)
  }
  deliverSingly(cluster, 4 * cluster.servers.length)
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

/** Removes a server and adds it again, while its last responses are delayed (ADR 0005). */
export function rejoin(cluster: Cluster, { id }: Server): void {
  const leader = cluster.leader()
  if (leader === undefined) return

  const delayed = cluster.hold(({ from }) => from === id)
  for (const type of ['RemoveNode', 'AddNode'] as const) {
    cluster.proposeChange(leader.id, confChange(type, id))
    settle(cluster, 4)
  }
  delayed.release()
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

export function readEverywhere(cluster: Cluster, serial: number): void {
  for (const { id, isUp } of cluster.servers) if (isUp) cluster.read(id, `read ${serial} on ${id}`)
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

/** Proposes to add a voter, or to demote the last voter if all servers vote. */
function changeMembership(cluster: Cluster, leader: Server): void {
  const { voters } = leader.node.status().confState
  const nonVoter = cluster.servers.find(({ id }) => !voters.includes(id))
  const change = nonVoter ? confChange('AddNode', nonVoter.id) : confChange('AddLearnerNode', voters.at(-1)!)
  cluster.proposeChange(leader.id, change)
}
