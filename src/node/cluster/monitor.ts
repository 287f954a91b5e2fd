/** Observes a node, for its log messages, health and metrics. It has no effect on the protocol. */

import { memberIds } from '../../core/conf-state.ts'
import type { LogIndex, NodeId, Term } from '../../core/types.ts'
import type { Log } from '../api/logger.ts'
import { emptyMembership, type Membership, membersOf } from '../state/membership.ts'
import { CommitLatency } from '../api/metrics.ts'
import type { ResolvedNodeOptions } from '../api/options.ts'
import type { Peers } from './peers.ts'

/** The result of {@link RaftNode.health}. */
export type Health =
  /** The node is founding or joining its cluster, or is catching up after a start or from a snapshot. */
  | 'starting'
  /** The node is in contact with a leader and has caught up. */
  | 'ready'
  /** The node has lost its leader. Requests wait for the next one. */
  | 'electing'
  /** The node has had no leader for five election timeouts: a majority of the voters is down, or the node is cut off. */
  | 'no-quorum'
  /** The node was removed from the cluster. */
  | 'removed'
  /** The node was stopped or has failed. */
  | 'stopped'

/** Allows for two split votes, each of which takes up to two election timeouts. */
const noQuorumTimeouts = 5

export class Monitor {
  readonly commitLatency: CommitLatency
  leaderChanges = 0
  snapshotsInstalled = 0
  readonly #options: ResolvedNodeOptions
  readonly #peers: Peers
  readonly #log: Log
  /** The entries up to this index were committed before the node started. */
  readonly #replayedUpTo: LogIndex
  #membership = emptyMembership
  #leaderTerm: Term = 0
  /** The time at which the node became leader. */
  #electedAt = -Infinity
  /** The time since which the node has had no active leader, or `null` while it has one or takes no part. */
  #leaderlessSince: number | null = null
  #hasReportedNoQuorum = false
  /** On a leader, the members that have been reported as lost. */
  readonly #lost = new Set<NodeId>()

  constructor(options: ResolvedNodeOptions, peers: Peers, log: Log) {
    this.commitLatency = new CommitLatency(options.clock, options.latencies.commit)
    this.#options = options
    this.#peers = peers
    this.#replayedUpTo = options.storage.hardState()?.commit ?? 0
    this.#log = log
  }

  /** Whether the node has had no leader for longer than an election should take. */
  get hasNoQuorum(): boolean {
    const { clock, electionTimeoutMs } = this.#options
    return clock.now() - (this.#leaderlessSince ?? Infinity) >= noQuorumTimeouts * electionTimeoutMs
  }

  /** @param index - the index of the entry that changed the membership, or `null` if it comes from a snapshot */
  setMembership(membership: Membership, index: LogIndex | null): void {
    const before = this.#membership
    this.#membership = membership
    if (index === null || index <= this.#replayedUpTo) return
    const members = membersOf(membership)
    const names = (role: string): string[] =>
      members.flatMap((member) => (member.role === role ? [member.name] : []))
    const moved = members.filter(
      ({ id, address }) => before.addresses.has(id) && before.addresses.get(id) !== address,
    )
    const fields = { voters: names('voter'), learners: names('learner'), index }
    const changes = [
      `voters [${fields.voters.join(', ')}], learners [${fields.learners.join(', ')}]`,
      ...moved.map(({ name, address }) => `node ${name} moved to ${address}`),
    ]
    this.#log('info', `the membership changed at index ${index}: ${changes.join('; ')}`, fields)
  }

  electionStarted(term: Term): void {
    this.#log('info', `started an election in term ${term}`, { term })
  }

  /** Records the leader known to the core, which may be the same as before. */
  setLeader(previous: NodeId | null, leader: NodeId | null, term: Term): void {
    const { id, clock } = this.#options
    if (leader === previous && (leader === null || term === this.#leaderTerm)) return
    this.commitLatency.leaderChanged()
    this.#lost.clear()
    if (previous === id) this.#log('info', `stepped down as the leader of term ${this.#leaderTerm}`, { term })
    if (leader === null || term === this.#leaderTerm) return
    this.#leaderTerm = term
    this.#electedAt = clock.now()
    this.leaderChanges++
    const name = this.#peers.nameOf(leader)
    const subject = leader === id ? 'this node' : `node ${name}`
    this.#log('info', `${subject} is the leader of term ${term}`, { leader: name, term })
  }

  /** Reports lost and regained peers. @param leader - the leader, if the node has recently heard from it */
  check(leader: NodeId | null): void {
    const { id, group, clock, electionTimeoutMs } = this.#options
    this.#leaderlessSince = leader === null ? (this.#leaderlessSince ?? clock.now()) : null
    if (this.hasNoQuorum !== this.#hasReportedNoQuorum) {
      this.#hasReportedNoQuorum = this.hasNoQuorum
      const problem = `no leader for ${noQuorumTimeouts * electionTimeoutMs} ms: this node cannot reach a majority of the voters`
      if (leader === null) this.#log('warn', problem)
      else this.#log('info', `the quorum is restored in term ${this.#leaderTerm}`, { term: this.#leaderTerm })
    }
    // A host reports a lost peer once for all groups.
    if (leader !== id || group !== null || clock.now() - this.#electedAt < 2 * electionTimeoutMs) return
    for (const peer of memberIds(this.#membership.confState)) {
      const isLost = peer !== id && !this.#peers.isActive(peer)
      // A member that was added just now has not had the time to respond.
      if (isLost === this.#lost.has(peer) || (isLost && this.#peers.isNew(peer))) continue
      const fields = { peer: this.#peers.nameOf(peer), address: this.#membership.addresses.get(peer) }
      if (isLost) this.#lost.add(peer)
      else this.#lost.delete(peer)
      if (isLost) this.#log('warn', `lost contact with node ${fields.peer}`, fields)
      else this.#log('info', `regained contact with node ${fields.peer}`, fields)
    }
  }
}
