/**
 * Decides whether a peer is alive. There are three kinds of evidence, and this file has a section for each:
 *
 * ```text
 * Evidence          A member is   if
 * ----------------  ------------  ---------------------------------------------------------------------
 * Raft messages     active        its messages have recently reached this node
 * Reports           alive         its reports have recently reached this node, directly or through others
 *                   down          it is not alive, or has announced its stop
 * Both, over time   serving       it is active, and reports that it is ready
 *                   failing       it is not serving
 *                   stable        it has been serving for a while
 *                   silent        it has been failing, and sends neither messages nor reports
 *                   dead          it has been silent or failing for the autopilot's `voterTimeoutMs`
 * ```
 *
 * Followers exchange no Raft messages with each other, so only a leader and its followers can see each other
 * as active, and only the leader observes both kinds of evidence over time. Reports are status summaries that
 * the members exchange periodically, even without a leader (`reports.ts`). The autopilot is the leader's
 * automatic choice of voters.
 */

import { memberIds } from '../../../core/conf-state.ts'
import { majoritySize } from '../../../core/quorum/majority.ts'
import type { NodeId, Term } from '../../../core/types.ts'
import type { Config } from '../../runtime/config.ts'
import type { CoreHandle } from '../../runtime/core-handle.ts'
import type { Lifecycle } from '../../runtime/lifecycle.ts'
import type { Applier } from '../../state/applier.ts'
import type { MemberReport } from '../rpc/member-report.ts'
import type { Reports } from './reports.ts'

type Options = Config<'id' | 'clock' | 'autopilot' | 'electionTimeoutMs'>

interface Parts {
  readonly lifecycle: Pick<Lifecycle, 'hasCore' | 'isRemoved'>
  readonly core: Pick<CoreHandle, 'leader' | 'leaderTerm' | 'status'>
  readonly applier: Pick<Applier, 'membership'>
  readonly reports: Pick<Reports, 'latest' | 'silenceMs' | 'hasStopped'>
}

type Service = 'serving' | 'failing'

// The thresholds, in election timeouts.

/** A leader hears from a running member within this time, both by a message and by a report. */
const activeTimeouts = 2
/** A report may be relayed once, and one exchange may be lost. */
const aliveTimeouts = 4
/** After this long without a leader, a quorum is presumed lost. The limit allows for two split votes. */
export const noQuorumTimeouts = 5
/** A learner must have served for this long before it replaces a working voter. */
const stableTimeouts = 10

export class Liveness {
  readonly #options: Options
  readonly #parts: Parts
  readonly #activeMs: number
  /** The time of each peer's last message. */
  readonly #seenAt = new Map<NodeId, number>()
  /**
   * The time since which the node has had no active leader, or `null` while the node has a leader or takes no
   * part in Raft.
   */
  #leaderlessSince: number | null = null
  /** The state of each member, and the time since which this leader has observed it without interruption. */
  #observed = new Map<NodeId, { readonly state: Service; readonly since: number }>()
  /** The term and the time of the last call of `observe`. */
  #lastObservation: { readonly term: Term; readonly at: number } = { term: 0, at: -Infinity }

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
    this.#activeMs = activeTimeouts * options.electionTimeoutMs
  }

  // Raft messages.

  recordMessage(peer: NodeId): void {
    this.#seenAt.set(peer, this.#options.clock.now())
  }

  /** Returns the time of the last message from the peer, or `-Infinity`. */
  lastSeen(peer: NodeId): number {
    return this.#seenAt.get(peer) ?? -Infinity
  }

  isActive(peer: NodeId): boolean {
    return this.#options.clock.now() - this.lastSeen(peer) < this.#activeMs
  }

  /**
   * The leader, unless this node has not heard from it recently. The core's `leader` is not enough, because a
   * learner never times out its leader.
   */
  get activeLeader(): NodeId | null {
    const { leader } = this.#parts.core
    return leader === null || leader === this.#options.id || this.isActive(leader) ? leader : null
  }

  /** Whether the node has had no leader for longer than an election should take. */
  get hasNoQuorum(): boolean {
    const { clock, electionTimeoutMs } = this.#options
    const since = this.#leaderlessSince
    return since !== null && clock.now() - since >= noQuorumTimeouts * electionTimeoutMs
  }

  /**
   * Whether this node leads, but has not heard from a majority for `noQuorumTimeouts`. Without `checkQuorum`,
   * a leader that has been cut off keeps its role until it hears from its successor.
   */
  get leadsWithoutQuorum(): boolean {
    const { id: self, clock, electionTimeoutMs } = this.#options
    const { core, applier } = this.#parts
    const { voters } = applier.membership.confState
    const since = clock.now() - noQuorumTimeouts * electionTimeoutMs
    const active = voters.filter((id) => id === self || this.lastSeen(id) > since)
    return core.leader === self && active.length < majoritySize(voters.length)
  }

  /** Records whether the node has an active leader now. */
  onTimer(): void {
    const { hasCore, isRemoved } = this.#parts.lifecycle
    if (!hasCore || isRemoved) return
    const hasLeader = this.activeLeader !== null
    this.#leaderlessSince = hasLeader ? null : (this.#leaderlessSince ?? this.#options.clock.now())
  }

  /** On the leader, returns whether a member has responded since the core's last quorum check. */
  countsTowardQuorum(member: NodeId): boolean {
    if (member === this.#options.id) return true
    const { progress } = this.#parts.core.status()
    // Only ticks clear `recentActive`, so the flag may be outdated after a pause of this process.
    return progress.some(({ id, recentActive }) => id === member && recentActive) && this.isActive(member)
  }

  /**
   * On the leader, starts a check of whether a member is still running, for which its past messages do not
   * count. The caller polls the returned function, which decides within two election timeouts.
   */
  watch(member: NodeId): () => 'running' | 'down' | 'undecided' {
    const { id: self, clock, electionTimeoutMs } = this.#options
    // Messages from a process that has just died may arrive during the first election timeout.
    const since = clock.now() + electionTimeoutMs
    return () => {
      if (member === self || this.lastSeen(member) > since) return 'running'
      return clock.now() >= since + electionTimeoutMs ? 'down' : 'undecided'
    }
  }

  // Reports.

  isAlive(id: NodeId): boolean {
    const { id: self, electionTimeoutMs } = this.#options
    const { reports } = this.#parts
    if (id === self) return true
    return reports.latest(id) !== null && reports.silenceMs(id) < aliveTimeouts * electionTimeoutMs
  }

  /**
   * Returns whether a member is not alive, has announced its stop, or has not reported within `maxSilenceMs`.
   */
  isDown(id: NodeId, maxSilenceMs: number = Number.POSITIVE_INFINITY): boolean {
    const { reports } = this.#parts
    return !this.isAlive(id) || reports.hasStopped(id) || reports.silenceMs(id) > maxSilenceMs
  }

  /** Returns the member's latest report, or `null` if that is older than two election timeouts. */
  recentReport(id: NodeId): MemberReport | null {
    const { reports } = this.#parts
    return reports.silenceMs(id) < this.#activeMs ? reports.latest(id) : null
  }

  // The leader's observations.

  /** Records which members are serving. The leader calls this method at least once per election timeout. */
  observe(): void {
    const { core, applier } = this.#parts
    const now = this.#options.clock.now()
    // The observations start over in a new term, and after a pause of this process. A paused process has
    // heard from nobody, and would otherwise take all members for dead when it resumes.
    const { term, at } = this.#lastObservation
    if (term !== core.leaderTerm || now - at > this.#activeMs) this.#observed.clear()
    this.#lastObservation = { term: core.leaderTerm, at: now }
    this.#observed = new Map(
      memberIds(applier.membership.confState).map((id) => {
        const current = { state: this.#serviceOf(id, this.recentReport(id)), since: now }
        const previous = this.#observed.get(id)
        return [id, previous?.state === current.state ? previous : current]
      }),
    )
  }

  /** Forgets for how long the member has or has not been serving. */
  restartObservation(id: NodeId): void {
    this.#observed.delete(id)
  }

  /**
   * Classifies a member for the choice of the voters. It is `suspect` while it is failing, but not dead yet.
   * @param report - a current report of the member, or `null` if there is none
   */
  stateOf(id: NodeId, isVoter: boolean, report: MemberReport | null): 'serving' | 'suspect' | 'dead' {
    if (this.#serviceOf(id, report) === 'serving') return 'serving'
    if (this.isDead(id)) return 'dead'
    // A voter that has just restarted already counts toward the quorum, long before it reports `ready`.
    const isRestartedVoter = isVoter && report?.health === 'starting' && this.isActive(id)
    return isRestartedVoter ? 'serving' : 'suspect'
  }

  /** Returns whether a member has served for long enough to replace a working voter. */
  isStable(id: NodeId): boolean {
    const { autopilot, electionTimeoutMs } = this.#options
    const stableMs = Math.min(autopilot?.voterTimeoutMs ?? 0, stableTimeouts * electionTimeoutMs)
    return this.#hasBeen(id, 'serving', stableMs)
  }

  /**
   * Returns whether a member has sent no report for `ms`, and is not active. The silence may have begun under
   * another leader, but this leader must have had the time to hear from the member.
   */
  isSilent(id: NodeId, ms: number): boolean {
    const isConfirmed = this.#hasBeen(id, 'failing', this.#activeMs)
    return isConfirmed && !this.isActive(id) && this.#parts.reports.silenceMs(id) >= ms
  }

  /** Returns whether a member has been silent or failing for so long that a learner may take its vote. */
  isDead(id: NodeId): boolean {
    const timeoutMs = this.#options.autopilot?.voterTimeoutMs ?? Infinity
    return this.isSilent(id, timeoutMs) || this.#hasBeen(id, 'failing', Math.max(timeoutMs, this.#activeMs))
  }

  #serviceOf(id: NodeId, report: MemberReport | null): Service {
    if (id === this.#options.id) return 'serving'
    // A member whose Raft responses do not reach the leader adds nothing to a quorum.
    if (report === null || !this.isActive(id)) return 'failing'
    // With `isAwaitingVote`, the member has caught up, and is `starting` only until the leader has decided
    // whether to make it a voter.
    const isReady = report.health === 'ready' || (report.health === 'starting' && report.isAwaitingVote)
    return isReady ? 'serving' : 'failing'
  }

  /** Returns whether this leader has observed the member in that state for at least `ms`. */
  #hasBeen(id: NodeId, state: Service, ms: number): boolean {
    const observed = this.#observed.get(id)
    return observed?.state === state && this.#options.clock.now() - observed.since >= ms
  }
}
