/**
 * The leader's management of the membership (ADR 0016). The autopilot changes the voters to those that
 * `voter-plan.ts` chooses, evicts learners that have stopped responding, and answers the requests for a
 * clearance: a member's permission to report that it is ready, or to leave. Readiness waits for a pending
 * promotion, because a rolling update would otherwise stop the next voter too early. A member that leaves
 * asks for `leave` until it no longer votes, and then for its `eviction` (`clearance.ts`).
 *
 * The autopilot works in rounds, one at a time. A round first confirms the leadership and the configuration,
 * then asks every live member for a new report of its health, and only then plans. Earlier reports are not
 * enough: a change that counted on a member which had just died or had begun to leave could end the quorum,
 * and no further change could be committed to undo it.
 */

import { refusalReason, RefusedError, withoutFix } from '../../common/api/errors.ts'
import { type Deferred, deferred } from '../../common/time/async.ts'
import type { RequestContext } from '../../common/time/waiters.ts'
import { isMember, memberIds } from '../../core/conf-state.ts'
import type { ConfState, LogIndex, NodeId } from '../../core/types.ts'
import type { MemberReport } from '../peers/rpc/member-report.ts'
import type { Clearance } from '../peers/rpc/rpc.ts'
import { anyConfIndex, type LeaderAdmin } from './leader-admin.ts'
import { transferAsLeader } from './leader-transfer.ts'
import type { ResolvedChange } from './membership-plan.ts'
import type { NodeParts } from './node-parts.ts'
import { clusterFacts, deadLearners } from './observations.ts'
import { planVoters, type VoterPlan } from './voter-plan.ts'

/** A member's request for a clearance. */
interface Request {
  readonly member: NodeId
  readonly clearance: Clearance
  readonly answer: Deferred<boolean>
}

/**
 * How a round treats a request:
 *
 * - `grant`: the request is granted at once.
 * - `evict`: the request is granted once the round has evicted the member.
 * - `wait`: if the round makes a change, the request moves to the next round, whose plan may allow it.
 *   Otherwise the request is denied.
 */
type Decision = 'grant' | 'evict' | 'wait'

/** `cleared` lists the members that the plan allows to become ready (`start`) or to `leave`. */
function decide({ member, clearance }: Request, { cleared }: VoterPlan, confState: ConfState): Decision {
  // A node that is no longer a member has nothing to give up.
  if (!isMember(confState, member)) return clearance === 'start' ? 'wait' : 'grant'
  if (clearance === 'eviction') return cleared.leave.includes(member) ? 'evict' : 'wait'
  return cleared[clearance].includes(member) ? 'grant' : 'wait'
}

export class Autopilot {
  readonly #parts: NodeParts
  readonly #leaderAdmin: LeaderAdmin
  /** The requests that the next round answers, at most one per member and kind. */
  readonly #requests: Request[] = []
  #isRunningRounds = false

  constructor(parts: NodeParts, leaderAdmin: LeaderAdmin) {
    this.#parts = parts
    this.#leaderAdmin = leaderAdmin
  }

  /** Manages the membership whenever this node is the leader, until the node stops. */
  async run(): Promise<void> {
    const { lifecycle, tasks, liveness } = this.#parts
    while (lifecycle.isServing) {
      if (this.#isLeader()) {
        liveness.observe()
        void this.#runRounds()
      }
      await tasks.sleep(this.#parts.config.electionTimeoutMs)
    }
  }

  /**
   * Resolves after the next round with whether the member is granted the clearance. A member that is denied
   * asks again later.
   * @throws RefusedError if this node is not the leader
   */
  requestClearance(member: NodeId, clearance: Clearance): Promise<boolean> {
    const answer = this.#enqueue(member, clearance)
    void this.#runRounds()
    return answer
  }

  /** Equal requests share the next round's answer. */
  #enqueue(member: NodeId, clearance: Clearance): Promise<boolean> {
    const queued = this.#requests.find((one) => one.member === member && one.clearance === clearance)
    const request = queued ?? { member, clearance, answer: deferred<boolean>() }
    if (queued === undefined) this.#requests.push(request)
    return request.answer.promise
  }

  #isLeader(): boolean {
    return this.#parts.core.leader === this.#parts.config.id && this.#parts.lifecycle.isServing
  }

  /** Runs rounds while they have an effect or a member is waiting. Never rejects. */
  async #runRounds(): Promise<void> {
    if (this.#isRunningRounds) return
    this.#isRunningRounds = true
    let mayHaveWork = this.#isLeader() && this.#seemsToHaveWork()
    while (mayHaveWork || this.#requests.length > 0) {
      const requests = this.#requests.splice(0)
      try {
        mayHaveWork = await this.#round(requests)
      } catch (error) {
        mayHaveWork = false
        this.#failRound(requests, error)
      }
    }
    this.#isRunningRounds = false
  }

  #failRound(requests: readonly Request[], error: unknown): void {
    for (const { answer } of requests) answer.reject(error)
    if (!this.#isLeader()) return
    const message = `an automatic membership change is not complete; retrying: ${withoutFix(error)}`
    this.#parts.config.log(refusalReason(error) === 'learner-behind' ? 'warn' : 'info', message)
  }

  /**
   * Returns whether the reports already received call for a round. This check spares a settled cluster the
   * messages of a round.
   */
  #seemsToHaveWork(): boolean {
    const facts = clusterFacts(this.#parts, (id) => this.#parts.liveness.recentReport(id))
    const { next, successors } = planVoters(facts)
    return next !== null || successors.length > 0 || deadLearners(this.#parts).size > 0
  }

  /** Answers the requests, and makes at most one change. Returns whether a change was made. */
  async #round(requests: readonly Request[]): Promise<boolean> {
    const { applier, liveness } = this.#parts
    await this.#awaitAppliedConfiguration()

    const { confState, confIndex } = applier.membership
    const responses = await this.#pollLiveMembers(requests)
    if (applier.membership.confIndex !== confIndex || !this.#isLeader())
      throw new RefusedError('membership-changed', 'The membership or the leader has changed')

    liveness.observe()
    const plan = planVoters(clusterFacts(this.#parts, (id) => responses.get(id) ?? null))
    const byDecision = Object.groupBy(requests, (request) => decide(request, plan, confState))
    const { grant = [], evict = [], wait = [] } = byDecision
    for (const { answer } of grant) answer.resolve(true)

    const leaving = plan.cleared.leave.filter((id) => evict.some(({ member }) => member === id))
    const hasChanged = (await this.#evict(leaving, confIndex)) || (await this.#moveVotes(plan, confIndex))

    for (const { answer } of evict) answer.resolve(true)
    for (const { member, clearance, answer } of wait) {
      if (hasChanged) this.#enqueue(member, clearance).then(answer.resolve, answer.reject)
      else answer.resolve(false)
    }
    return hasChanged
  }

  /**
   * Waits until a quorum of the voters has applied the configuration. Until then the voters may need a member
   * that the last change has demoted. An empty eviction serves as that barrier, because it changes nothing,
   * but waits like any other change.
   */
  #awaitAppliedConfiguration(): Promise<unknown> {
    return this.#change({ evict: [] }, anyConfIndex)
  }

  /** Asks the other live members for a new report. A member that has sent a request counts as live. */
  #pollLiveMembers(requests: readonly Request[]): Promise<ReadonlyMap<NodeId, MemberReport>> {
    const { id: self, electionTimeoutMs } = this.#parts.config
    const { applier, reports, liveness } = this.#parts
    const isLive = (id: NodeId): boolean =>
      liveness.isActive(id) || requests.some(({ member }) => member === id)
    const others = memberIds(applier.membership.confState).filter((id) => id !== self)
    return reports.poll(others.filter(isLive), electionTimeoutMs)
  }

  /**
   * Evicts the leaving and the dead learners in one change, so that a large scale-in takes no longer than a
   * small one. Returns whether any learner was evicted.
   */
  async #evict(leaving: readonly NodeId[], confIndex: LogIndex): Promise<boolean> {
    const { config, peers } = this.#parts
    const dead = [...deadLearners(this.#parts)].filter(([id]) => !leaving.includes(id))
    const evict = [...leaving, ...dead.map(([id]) => id)]
    if (evict.length === 0) return false
    await this.#change({ evict }, confIndex)
    for (const [id, cause] of dead)
      config.log('warn', `removed node ${peers.nameOf(id)}, ${cause}; it rejoins if it returns`)
    return true
  }

  /**
   * Makes `next` the voters. Without `next`, transfers leadership to one of the `successors`, which the plan
   * names if this leader is to lose its vote. Returns whether the voters changed.
   */
  async #moveVotes({ next, successors }: VoterPlan, confIndex: LogIndex): Promise<boolean> {
    const { log, autopilot } = this.#parts.config
    const { applier, peers, reports, liveness } = this.#parts
    if (next === null) {
      if (successors.length > 0) await transferAsLeader(this.#parts, successors, this.#context())
      return false
    }

    const { voters } = applier.membership.confState
    const dead = voters.filter((id) => !next.includes(id) && liveness.isDead(id))
    try {
      await this.#change({ reassign: next }, confIndex)
    } catch (error) {
      // A learner can be ready, and yet too slow to catch up (thesis §4.2.1). The plan prefers learners that
      // have been serving for a while, so its serving time is reset. Otherwise every round would choose the
      // same learner, and no other would replace a voter that is dead or leaving.
      if (refusalReason(error) === 'learner-behind')
        for (const id of next) if (!voters.includes(id)) liveness.restartObservation(id)
      throw error
    }

    const namesOf = (ids: readonly NodeId[]): string => ids.map((id) => peers.nameOf(id)).join(', ')
    log('info', `the voters are now ${namesOf(next)} instead of ${namesOf(voters)}`)
    for (const id of dead) {
      const health = reports.latest(id)?.health ?? 'ready'
      // The last reported health explains the demotion only if the member is still sending reports.
      const problem = liveness.isSilent(id, 0) || health === 'ready' ? 'unreachable' : health
      log(
        'warn',
        `node ${peers.nameOf(id)} has been ${problem} for ${autopilot?.voterTimeoutMs} ms, and no longer votes`,
      )
    }
    return true
  }

  #change(change: ResolvedChange, confIndex: LogIndex | null): Promise<unknown> {
    return this.#leaderAdmin.change(change, confIndex, this.#context())
  }

  #context(): RequestContext {
    return this.#parts.tasks.backgroundContext(5 * this.#parts.config.electionTimeoutMs)
  }
}
