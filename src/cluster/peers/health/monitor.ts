/**
 * Tells the operator what happens to this node. It logs elections, membership changes, a lost quorum, lost
 * peers and a blocked event loop, and emits `removed`. For the metrics, it counts leader changes and clients.
 * Nothing here affects the node's behavior.
 *
 * `log` suppresses a message that it has written within the last minute, and then returns false. A change of
 * state is therefore logged again at each timer until `log` returns true. Otherwise the log could end with a
 * state that no longer holds.
 */

import { memberIds } from '../../../core/conf-state.ts'
import type { LogIndex, NodeId, Term } from '../../../core/types.ts'
import type { EventQueue } from '../../api/events.ts'
import type { Config } from '../../runtime/config.ts'
import type { CoreHandle } from '../../runtime/core-handle.ts'
import type { Lifecycle } from '../../runtime/lifecycle.ts'
import type { Applier } from '../../state/applier.ts'
import { type Membership, membersOf } from '../../state/membership.ts'
import type { Peers } from '../identity/peers.ts'
import { type Liveness, noQuorumTimeouts } from './liveness.ts'
import type { Reports } from './reports.ts'

type Options = Config<'id' | 'clock' | 'log' | 'storage' | 'electionTimeoutMs' | 'heartbeatIntervalMs'>

interface Parts {
  readonly lifecycle: Lifecycle
  readonly events: EventQueue
  readonly core: Pick<CoreHandle, 'status'>
  readonly applier: Pick<Applier, 'membership'>
  readonly peers: Peers
  readonly liveness: Liveness
  readonly reports: Pick<Reports, 'hasStopped'>
}

export class Monitor {
  /** The open connections of clients. Each adds and removes itself (`node/clients/service.ts`). */
  readonly clients: Set<object> = new Set()
  readonly #options: Options
  readonly #parts: Parts
  /** The entries up to this index were committed before the node started. */
  readonly #replayedUpTo: LogIndex
  #leaderChanges = 0
  /** The term of the latest leader that this node has known, or 0. */
  #leaderTerm: Term = 0
  /** The time at which the node learned of the current leader. */
  #electedAt = -Infinity
  /** Whether the log last showed a lost quorum. */
  #isLoggedAsNoQuorum = false
  /** The time at which the timer last fired. */
  #timerAt: number | null = null
  /** On a leader, the members that the log last showed as lost. */
  readonly #lost = new Set<NodeId>()

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
    parts.lifecycle.onRemoved(() => parts.events.enqueue('removed', { term: parts.core.status().term }))
    this.#replayedUpTo = options.storage.hardState()?.commit ?? 0
  }

  get leaderChanges(): number {
    return this.#leaderChanges
  }

  membershipChanged(before: Membership, after: Membership, index: LogIndex): void {
    if (index <= this.#replayedUpTo) return
    const members = membersOf(after)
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
    this.#options.log('info', `the membership changed at index ${index}: ${changes.join('; ')}`, fields)
  }

  electionStarted(term: Term): void {
    this.#options.log('info', `started an election in term ${term}`, { term })
  }

  /** Called whenever the core's role or leader has changed, so `leader` may be the same as `previous`. */
  setLeader(previous: NodeId | null, leader: NodeId | null, term: Term): void {
    const { id, clock, log } = this.#options
    // A follower may lose its leader and find it again in the same term, which is no new election.
    const isNewlyElected = leader !== null && term !== this.#leaderTerm
    if (leader === previous && !isNewlyElected) return
    this.#lost.clear()
    if (previous === id) log('info', `stepped down as the leader of term ${this.#leaderTerm}`, { term })
    if (!isNewlyElected) return

    this.#leaderTerm = term
    this.#electedAt = clock.now()
    this.#leaderChanges++
    const name = this.#parts.peers.nameOf(leader)
    const subject = leader === id ? 'this node' : `node ${name}`
    log('info', `${subject} is the leader of term ${term}`, { leader: name, term })
  }

  onTimer(): void {
    const { hasCore, isRemoved } = this.#parts.lifecycle
    if (!hasCore || isRemoved) return
    this.#logBlockedLoop()
    this.#logQuorum()
    this.#logLostPeers()
  }

  /** Logs a lost or restored quorum. */
  #logQuorum(): void {
    const { log, electionTimeoutMs } = this.#options
    const { hasNoQuorum } = this.#parts.liveness
    if (hasNoQuorum === this.#isLoggedAsNoQuorum) return
    const term = this.#leaderTerm
    const problem = `no leader for ${noQuorumTimeouts * electionTimeoutMs} ms: this node cannot reach a majority of the voters`
    // The term distinguishes one outage from the next, so that the warning is not suppressed.
    const isLogged = hasNoQuorum
      ? log('warn', term === 0 ? problem : `${problem} (the last leader had term ${term})`)
      : log('info', `the quorum is restored in term ${term}`, { term })
    if (isLogged) this.#isLoggedAsNoQuorum = hasNoQuorum
  }

  /** On a leader, logs lost and regained peers. */
  #logLostPeers(): void {
    const { id, clock, log, electionTimeoutMs } = this.#options
    const { applier, peers, reports, liveness } = this.#parts
    // The peers need time to respond to a new leader, and so does a peer that has just been added.
    if (liveness.activeLeader !== id || clock.now() - this.#electedAt < 2 * electionTimeoutMs) return
    const { confState, addresses } = applier.membership
    for (const peer of memberIds(confState)) {
      const isActive = peer === id || liveness.isActive(peer)
      const wasLost = this.#lost.has(peer)
      const fields = { peer: peers.nameOf(peer), address: addresses.get(peer) }
      if (wasLost && isActive) {
        if (log('info', `regained contact with node ${fields.peer}`, fields)) this.#lost.delete(peer)
      } else if (!wasLost && !isActive && !peers.isNew(peer)) {
        const isLogged = reports.hasStopped(peer)
          ? log('info', `node ${fields.peer} has stopped`, fields)
          : log('warn', `lost contact with node ${fields.peer}`, fields)
        if (isLogged) this.#lost.add(peer)
      }
    }
  }

  /**
   * Warns if the event loop was blocked for half of an election timeout or more, so that the cause can be
   * found before a longer delay costs an election.
   */
  #logBlockedLoop(): void {
    const { clock, log, electionTimeoutMs, heartbeatIntervalMs } = this.#options
    const durationMs = this.#timerAt === null ? 0 : Math.round(clock.now() - this.#timerAt)
    const limitMs = Math.ceil(electionTimeoutMs / 2)
    this.#timerAt = clock.now()
    // The timer is due at least once per heartbeat interval, so that much of the duration is no delay.
    if (durationMs < limitMs + heartbeatIntervalMs) return
    const problem = `the event loop was blocked or the process was paused for more than ${limitMs} ms`
    const risk = `after ${electionTimeoutMs} ms the other members may elect a new leader`
    log('warn', `${problem}; ${risk}`, { durationMs })
  }
}
