/**
 * Keeps three or five live voters among the named members, and evicts dead learners
 * (docs/internals/adr/0017-named-members.md). The leader does the work, based on the members' reports.
 */

import { isJoint, memberIds } from '../../core/conf-state.ts'
import type { NodeId, Term } from '../../core/types.ts'
import { withoutFix } from '../api/errors.ts'
import type { Parts as AllParts } from '../driver/parts.ts'
import type { Config } from '../runtime/config.ts'
import { membersOf, type ResolvedChange } from '../state/membership.ts'
import type { Admin } from './admin.ts'

type Options = Config<'id' | 'role' | 'clock' | 'log' | 'autopilot' | 'canEvict' | 'electionTimeoutMs'>
type Parts = Pick<AllParts, 'lifecycle' | 'tasks' | 'core' | 'applier' | 'peers' | 'reports'>

/** What the leader has observed. Each list is a subset of the members. */
export interface Observation {
  readonly voters: readonly NodeId[]
  /** The learners that could vote now, the best first. */
  readonly candidates: readonly NodeId[]
  /** The members that have been unable to serve for `voterTimeoutMs`. */
  readonly dead: readonly NodeId[]
  /** The members that have been able to serve for `voterTimeoutMs`. */
  readonly stable: readonly NodeId[]
}

/** Returns the voters after the next change, or `null` if none is needed. They are never fewer than before. */
export function planVoters({ voters, candidates, dead, stable }: Observation): readonly NodeId[] | null {
  const [candidate] = candidates
  if (candidate === undefined) return null
  const replaced = voters.find((id) => dead.includes(id))
  if (replaced !== undefined) return [...voters.filter((id) => id !== replaced), candidate]
  if (voters.length < 3) return [...voters, ...candidates].slice(0, 3)
  if (voters.length === 4) return [...voters, candidate]
  // Growth cannot be undone, so it needs five members that have been running together. Suppose that two of three machines
  // are being replaced, and that their successors join a moment before they stop. With five voters, the three machines
  // that remain would tolerate no failure.
  const five = [...voters, ...candidates.filter((id) => stable.includes(id))].slice(0, 5)
  return voters.length === 3 && five.length === 5 && five.every((id) => stable.includes(id)) ? five : null
}

/** Returns whether a member has reported recently that it can serve. */
export function canServe(options: Options, { core, peers, reports }: Parts, id: NodeId): boolean {
  if (id === options.id) return true
  const report = reports.latest(id)
  if (report === null || reports.silenceMs(id) >= 2 * options.electionTimeoutMs) return false
  // The report may have been relayed. A member whose responses do not reach the leader adds nothing to a quorum.
  if (core.leader === options.id && !peers.isActive(id)) return false
  return report.health === 'ready' || (report.health === 'starting' && report.isAwaitingVote)
}

/** Returns the named learners that could vote now, those with the least lag first. */
export function findCandidates(options: Options, parts: Parts): readonly NodeId[] {
  const { applier, reports } = parts
  const { confState, names } = applier.membership
  const lagOf = (id: NodeId): number => reports.latest(id)?.lag ?? 0
  return confState.learners
    .filter((id) => names.has(id) && reports.latest(id)?.role === 'voter' && canServe(options, parts, id))
    .sort((a, b) => lagOf(a) - lagOf(b))
}

export class Autopilot {
  readonly #options: Options
  readonly #parts: Parts
  readonly #admin: Admin
  /** Whether each member can serve, and the time since which this leader has observed that without interruption. */
  #observed = new Map<NodeId, { readonly canServe: boolean; readonly since: number }>()
  #lastObservation: { readonly term: Term; readonly at: number } = { term: 0, at: -Infinity }
  #isChanging = false
  #isAwaitingVote = false

  constructor(options: Options, parts: Parts, admin: Admin) {
    this.#options = options
    this.#parts = parts
    this.#admin = admin
    parts.reports.provide('isAwaitingVote', () => this.#isAwaitingVote)
  }

  /** Manages the membership whenever this node is the leader, until it stops. */
  async run(): Promise<void> {
    const { autopilot, electionTimeoutMs } = this.#options
    const { lifecycle, tasks, reports } = this.#parts
    if (autopilot === null) return
    reports.onReceived((_, { isAwaitingVote }) => void (isAwaitingVote && this.#evaluate(autopilot)))
    while (lifecycle.isServing) {
      void this.#evaluate(autopilot)
      await tasks.sleep(electionTimeoutMs)
    }
  }

  /**
   * Waits until this learner, which has caught up, is a voter or is not needed as one. It is not `ready` until then.
   *
   * A rolling replacement stops the next machine as soon as the previous replacement is ready. If that were before the
   * replacement had taken over the vote of its predecessor, two of three voters would be gone.
   */
  async awaitVote(): Promise<void> {
    const { id: self, clock, autopilot, electionTimeoutMs } = this.#options
    const { lifecycle, tasks, applier, reports } = this.#parts
    const start = clock.now()
    const limitMs = Math.min(autopilot?.voterTimeoutMs ?? 0, 20 * electionTimeoutMs) + 10 * electionTimeoutMs
    // Only a response to a later request proves that a voter is alive. Any other report may have been delayed.
    const responded = new Set<NodeId>()
    reports.onReceived((peer, _, sentAt) => {
      if (this.#isAwaitingVote && sentAt !== null && sentAt >= start) responded.add(peer)
    })
    const isAlive = (id: NodeId): boolean => responded.has(id) && canServe(this.#options, this.#parts, id)
    const isDecided = (): boolean => {
      const { confState } = applier.membership
      const { voters } = confState
      if (!lifecycle.isServing || clock.now() - start >= limitMs) return true
      if (isJoint(confState)) return false
      return voters.includes(self) || ((voters.length === 3 || voters.length >= 5) && voters.every(isAlive))
    }
    this.#isAwaitingVote = true
    reports.refresh()
    await tasks.when(isDecided)
    this.#isAwaitingVote = false
  }

  /** Updates the observations, and makes the next change unless one is in progress. Never rejects. */
  async #evaluate(timeouts: NonNullable<Options['autopilot']>): Promise<void> {
    const { id: self, log, electionTimeoutMs } = this.#options
    const { lifecycle, tasks, core, applier } = this.#parts
    if (core.leader !== self || !lifecycle.isServing) return
    this.#observe()
    const { confState, confIndex } = applier.membership
    if (this.#isChanging || isJoint(confState)) return
    this.#isChanging = true
    try {
      const plan =
        this.#planPromotion(timeouts.voterTimeoutMs) ?? (await this.#planEviction(timeouts.removalTimeoutMs))
      if (plan === null) return
      await this.#admin.changeAsLeader(plan.change, confIndex, tasks.backgroundContext(5 * electionTimeoutMs))
      if (plan.warning !== null) log('warn', plan.warning)
    } catch (error) {
      if (core.leader === self && (lifecycle.isServing as boolean))
        log('info', `an automatic membership change is not complete; retrying: ${withoutFix(error)}`)
    } finally {
      this.#isChanging = false
    }
  }

  #observe(): void {
    const { clock, electionTimeoutMs } = this.#options
    const { core, applier } = this.#parts
    const now = clock.now()
    // A process that was paused has heard from nobody, and would otherwise take all members for dead when it resumes.
    const { term, at } = this.#lastObservation
    if (term !== core.leaderTerm || now - at > 2 * electionTimeoutMs) this.#observed.clear()
    this.#lastObservation = { term: core.leaderTerm, at: now }
    this.#observed = new Map(
      memberIds(applier.membership.confState).map((id) => {
        const current = { canServe: canServe(this.#options, this.#parts, id), since: now }
        const previous = this.#observed.get(id)
        return [id, previous?.canServe === current.canServe ? previous : current]
      }),
    )
  }

  #hasBeen(id: NodeId, state: 'serving' | 'failing', ms: number): boolean {
    const observed = this.#observed.get(id)
    return observed?.canServe === (state === 'serving') && this.#options.clock.now() - observed.since >= ms
  }

  /** The silence may have begun under another leader, but this one must have had the time to hear from the member. */
  #isSilent(id: NodeId, ms: number): boolean {
    const { reports, peers } = this.#parts
    const isConfirmed = this.#hasBeen(id, 'failing', 2 * this.#options.electionTimeoutMs)
    return isConfirmed && !peers.isActive(id) && reports.silenceMs(id) >= ms
  }

  #planPromotion(timeoutMs: number): Plan | null {
    const { applier, peers, reports } = this.#parts
    const { confState, names } = applier.membership
    const members = memberIds(confState)
    const isDead = (id: NodeId): boolean =>
      this.#isSilent(id, timeoutMs) ||
      this.#hasBeen(id, 'failing', Math.max(timeoutMs, 2 * this.#options.electionTimeoutMs))
    // With `Infinity`, the cluster must still grow.
    const stableMs = Math.min(timeoutMs, 60 * this.#options.electionTimeoutMs)
    const voters = planVoters({
      voters: confState.voters,
      candidates: findCandidates(this.#options, this.#parts),
      dead: members.filter((id) => names.has(id) && isDead(id)),
      stable: members.filter((id) => this.#hasBeen(id, 'serving', stableMs)),
    })
    if (voters === null) return null
    const change = { replace: { voters, learners: members.filter((id) => !voters.includes(id)) } }
    const demoted = confState.voters.find((id) => !voters.includes(id))
    if (demoted === undefined) return { change, warning: null }
    const health = reports.latest(demoted)?.health ?? 'ready'
    const problem = this.#isSilent(demoted, 0) || health === 'ready' ? 'unreachable' : health
    const successor = peers.nameOf(voters.at(-1) as NodeId)
    return {
      change,
      warning: `node ${peers.nameOf(demoted)} has been ${problem} for ${timeoutMs} ms; node ${successor} votes in its place`,
    }
  }

  async #planEviction(timeoutMs: number): Promise<Plan | null> {
    const { membership } = this.#parts.applier
    for (const member of membersOf(membership)) {
      const { id, name, role } = member
      const isExpired = role === 'learner' && membership.names.has(id) && this.#isSilent(id, timeoutMs)
      if (isExpired && (await this.#options.canEvict(member)))
        return {
          change: { evict: id, voters: membership.confState.voters },
          warning: `removed node ${name}, which has been silent for ${timeoutMs} ms; it rejoins if it returns`,
        }
    }
    return null
  }
}

interface Plan {
  readonly change: ResolvedChange
  /** Logged once the change is complete. */
  readonly warning: string | null
}
