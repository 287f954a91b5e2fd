/**
 * Chooses the voters of a cluster (ADR 0016). The plan is a pure function of what the leader has observed.
 * `observations.ts` collects those facts, and `autopilot.ts` carries out the plan. Three rules shape the
 * plan:
 *
 * - The number of voters is declared, and is replicated state. The leader lowers it only if a voter leaves or
 *   the operator asks. If the number followed the running members, it would grow during a surge, and the
 *   quorum would be lost when the surge ends. Shrinking during an outage would leave fewer copies of each
 *   write.
 * - Only the leader chooses. A member announces that it starts or leaves, and waits until the plan clears it,
 *   that is, allows it to become ready or to go (`clearance.ts`). If members decided for themselves, they
 *   could pass their votes to others that leave too.
 * - The names decide which members vote, so an operator can predict which members are safe to stop. A vote
 *   that has moved during an outage moves back afterward. `stop()` never moves a vote, because a member that
 *   stops cannot tell whether it will return.
 *
 * The target is the set of voters that the cluster should have (`chooseVoters`). A member works if it is
 * serving, and is neither stopping for a restart nor leaving for good. A member that is down counts as dead
 * after `voterTimeoutMs`. For example, with a `voterCount` of 3, the voters a, b and c, the leader a and the
 * learner d:
 *
 * ```text
 * Situation               Target   Plan
 * b is down, not dead     a b c    No change. If b can time out, d is not cleared, since it may get b's vote
 * b is dead or leaving    a c d    The next voters are a, c and d
 * a is leaving            b c d    The next voters are a, b, c and d. Then a transfers leadership to b, c or
 *                                  d, and the new leader demotes a
 * ```
 */

import { majoritySize } from '../../core/quorum/majority.ts'
import type { NodeId } from '../../core/types.ts'
import type { Departure } from '../runtime/lifecycle.ts'

/** What the leader knows about one member. */
export interface MemberFacts {
  readonly id: NodeId
  /** Members with lower values get the votes. See {@link precedenceOf}. */
  readonly precedence: string
  readonly zone: string | null
  /** A member that cannot serve is `suspect` at first, and `dead` after `voterTimeoutMs`. */
  readonly state: 'serving' | 'suspect' | 'dead'
  readonly departure: Departure | null
  readonly isVoter: boolean
  /** Whether the member may be promoted. */
  readonly mayVote: boolean
  /**
   * Whether the member has been serving for several election timeouts. A member in a crash loop must not take
   * the vote of a member that works.
   */
  readonly isStable: boolean
  /** Whether the member has caught up, and remains `starting` until the plan clears it. */
  readonly isAwaitingVote: boolean
}

export interface ClusterFacts {
  /** The declared number of voters. */
  readonly voterCount: number
  /** Whether a suspect voter becomes dead if it stays down. */
  readonly suspectsExpire: boolean
  /** A voter that is `serving`. */
  readonly leader: NodeId
  readonly members: readonly MemberFacts[]
}

export interface VoterPlan {
  /** The voters after the next change, or `null` if the voters do not change. */
  readonly next: readonly NodeId[] | null
  /** If the leader's own vote is the next to move: the voters that may take over its leadership. */
  readonly successors: readonly NodeId[]
  /** The members that may be `ready`, and the members that may complete their `leave()`. */
  readonly cleared: Readonly<Record<'start' | 'leave', readonly NodeId[]>>
}

/**
 * Puts the initial members first, and then orders by name, with `app-2` before `app-10`. An orchestrator that
 * scales down stops the members with the highest numbers. If votes stayed wherever a restart had moved them,
 * that could end the quorum.
 */
export function precedenceOf(name: string, isInitial: boolean): string {
  return `${isInitial ? 0 : 1} ${name.replaceAll(/\d+/g, (digits) => digits.padStart(20, '0'))} ${name}`
}

export function planVoters(facts: ClusterFacts): VoterPlan {
  const { leader, members } = facts
  const voters = votersOf(members)
  const target = chooseVoters(facts)
  const keepsLeader = target.some(({ id }) => id === leader)
  const next = keepsLeader ? idsOf(target) : stepWithoutLeader(facts, target)
  const isChange = next.length !== voters.length || voters.some(({ id }) => !next.includes(id))
  // A leader that is not in the target hands over as soon as it has no change left to make.
  const mustHandOver = !keepsLeader && !isChange

  // While the leader keeps an additional vote for its transfer, a vote has yet to move, so no voter is
  // cleared to become ready.
  const hasExcessVoter = voters.length > target.length
  const heldBack = new Set([...membersToHoldBack(facts), ...(hasExcessVoter ? idsOf(voters) : [])])
  return {
    next: isChange ? next : null,
    successors: mustHandOver ? idsOf(target.filter(canLead)) : [],
    cleared: {
      start: idsOf(members.filter(({ id, state }) => state === 'serving' && !heldBack.has(id))),
      leave: idsOf(members.filter((one) => one.departure === 'leaving' && !one.isVoter)),
    },
  }
}

/**
 * Returns the learners that may take the vote of a member that is being removed, best first. There are none
 * if the cluster has more voters than `voterCount`.
 */
export function substitutesFor(removed: NodeId, facts: ClusterFacts): readonly NodeId[] {
  const members = facts.members.map((one): MemberFacts =>
    one.id === removed ? { ...one, departure: 'leaving' } : one,
  )
  const best = select({ ...facts, members }, isDead).find(({ isVoter }) => !isVoter)
  if (best === undefined || votersOf(members).length > facts.voterCount) return []
  // The next substitute is the one that would be best without this one.
  return [best.id, ...substitutesFor(removed, { ...facts, members: members.filter((one) => one !== best) })]
}

/**
 * Returns the next voters on the way to a target without the leader. A leader that demotes itself leaves the
 * cluster leaderless for an election timeout (thesis §4.2.2). The leader therefore keeps its vote and
 * transfers leadership, and the successor demotes the former leader.
 */
function stepWithoutLeader(facts: ClusterFacts, target: readonly MemberFacts[]): readonly NodeId[] {
  const { leader, members, voterCount } = facts
  const isLeaving = members.some(({ id, departure }) => id === leader && departure === 'leaving')
  // The leader stays as an additional voter if its successor will then demote it, because it is leaving or
  // exceeds `voterCount`.
  if (isLeaving || target.length >= voterCount) return [...idsOf(target), leader]
  // Otherwise the successor would keep the additional voter. The voters thus stay as they are, and leadership
  // moves first. Only if no voter can take over does the leader demote itself.
  return idsOf(target.some(canLead) ? votersOf(members) : target)
}

/**
 * Returns the voters that the cluster should have. The result is either the present voters, or a set of
 * voters that can commit a change. Each fallback takes more votes away than the one before it, so a voter
 * that may return loses its vote only if nothing else gives a quorum.
 */
function chooseVoters(facts: ClusterFacts): readonly MemberFacts[] {
  const voters = votersOf(facts.members)

  // 1. Replace only the voters that are dead or leaving.
  const withoutDead = select(facts, isDead)
  if (hasQuorum(withoutDead)) return withoutDead

  // Unless a voter leaves, a voter that is only restarting keeps its vote, even if the cluster pauses.
  const staying = voters.filter(({ departure }) => departure !== 'leaving')
  if (staying.length === voters.length) return voters

  // 2. Also replace the voters that are restarting. Suppose that two of three voters are stopping for a
  // restart, and the third leaves. Step 1 may promote only one of two learners, but a quorum needs both.
  const withoutAbsent = select(facts, (member) => !works(member))
  if (hasQuorum(withoutAbsent)) return withoutAbsent

  // 3. Drop voters that are down until the others are a majority. Suppose that one of three voters is down,
  // another leaves, and there is no learner. The two that remain would have no quorum, so the voter that is
  // down must give up its vote as well.
  const working = withoutAbsent.filter(works)
  if (working.length > 0)
    return [...working, ...withoutAbsent.filter((one) => !works(one)).slice(0, working.length - 1)]

  // 4. Every member is departing or down. Unless a quorum is going to return, the leader keeps the data for a
  // successor.
  return staying.length >= majoritySize(voters.length)
    ? voters
    : voters.filter(({ id }) => id === facts.leader)
}

type MemberTest = (member: MemberFacts) => boolean

/**
 * Returns the best voters among the members that are not leaving. `isReplaceable` selects the voters that
 * should go.
 */
function select(facts: ClusterFacts, isReplaceable: MemberTest): readonly MemberFacts[] {
  const staying = votersOf(facts.members).filter(({ departure }) => departure !== 'leaving')
  const learners = facts.members.filter((member) => !member.isVoter && member.mayVote && works(member))
  const candidates = [...staying, ...learners]
  const size = targetSize(facts, candidates, isReplaceable)

  // The members are chosen one at a time, because each choice changes the rank of the others in its zone.
  const chosen: MemberFacts[] = []
  const pool = new Set(candidates)
  const rank = (member: MemberFacts): Rank => rankOf(member, chosen, isReplaceable)
  while (chosen.length < size) {
    const best = [...pool].reduce((a, b) => (isLess(rank(b), rank(a)) ? b : a))
    pool.delete(best)
    chosen.push(best)
  }
  return chosen
}

/**
 * Returns how many voters the cluster should have. For example, with a `voterCount` of 3:
 *
 * ```text
 * Members                     usableCount  grownSize  retainedSize  Result
 * 1 voter, 1 learner          2            1          1             1
 * 1 voter, 2 learners         3            3          1             3
 * 3 voters, 1 of them dead    2            1          3             3
 * 3 voters, 1 of them leaves  2            1          2             2
 * ```
 *
 * @param candidates - the voters that are not leaving, and the learners that work and may be promoted
 */
function targetSize(
  facts: ClusterFacts,
  candidates: readonly MemberFacts[],
  isReplaceable: MemberTest,
): number {
  const { voterCount, members } = facts
  // The voters grow to an odd number, because a second or fourth voter adds no fault tolerance, and a second
  // voter makes the cluster depend on both. The voters grow to an even `voterCount` only if that many members
  // work. Otherwise the last learner is kept in reserve, to replace a voter that stays down.
  const usableCount = candidates.filter((one) => works(one) || !isReplaceable(one)).length
  const mayUseAll = usableCount % 2 === 1 || candidates.filter(works).length >= voterCount
  const grownSize = mayUseAll ? usableCount : usableCount - 1

  // Neither that rounding nor a dead voter reduces the number of voters. A voter that leaves does, unless a
  // learner takes its place.
  const retainedSize = Math.min(votersOf(members).length, candidates.length)
  return Math.min(voterCount, Math.max(grownSize, retainedSize))
}

/** Returns the criteria for choosing a voter, most important first. A lower value is better. */
function rankOf(member: MemberFacts, chosen: readonly MemberFacts[], isReplaceable: MemberTest): Rank {
  const isUnstableLearner = !member.isVoter && !member.isStable
  const votersInZone = chosen.filter(({ zone }) => zone === member.zone).length
  return [
    Number(isDead(member)),
    Number(isReplaceable(member)),
    Number(isUnstableLearner),
    Number(!member.mayVote),
    votersInZone,
    member.precedence,
  ]
}

/**
 * Returns the members that must not become `ready` yet, because a vote is going to move if nothing else
 * changes.
 *
 * A rolling replacement stops the next server as soon as the previous replacement is ready. If the vote of
 * the first server had not moved by then, two of three voters would be gone. The members that will be
 * promoted are therefore held back. If they are all ready already, that would not pause the replacement, so
 * the members that are still starting are held back too.
 */
function membersToHoldBack(facts: ClusterFacts): readonly NodeId[] {
  const futureVoters = chooseVoters(afterTimeouts(facts))
  const promoted = futureVoters.filter(({ isVoter }) => !isVoter)
  if (promoted.length === 0) return []
  if (promoted.some(({ isAwaitingVote }) => isAwaitingVote)) return idsOf(promoted)
  return idsOf([...promoted, ...facts.members.filter(({ isAwaitingVote }) => isAwaitingVote)])
}

/**
 * Returns the cluster as it would be if only time passed: every member has become stable, and if suspects
 * expire, the members that are suspect or stopping are dead.
 */
function afterTimeouts(facts: ClusterFacts): ClusterFacts {
  const members = facts.members.map((member): MemberFacts => {
    const expires = facts.suspectsExpire && (member.state === 'suspect' || member.departure === 'stopping')
    return { ...member, isStable: true, state: expires ? 'dead' : member.state }
  })
  return { ...facts, members }
}

/** Returns whether a member can be counted on: it serves, and has not announced its departure. */
function works({ state, departure }: MemberFacts): boolean {
  return state === 'serving' && departure === null
}

function isDead({ state }: MemberFacts): boolean {
  return state === 'dead'
}

function canLead(member: MemberFacts): boolean {
  return member.isVoter && works(member)
}

function hasQuorum(voters: readonly MemberFacts[]): boolean {
  return voters.filter(works).length >= majoritySize(voters.length)
}

function votersOf(members: readonly MemberFacts[]): readonly MemberFacts[] {
  return members.filter(({ isVoter }) => isVoter)
}

function idsOf(members: readonly MemberFacts[]): readonly NodeId[] {
  return members.map(({ id }) => id)
}

type Rank = readonly (number | string)[]

function isLess(a: Rank, b: Rank): boolean {
  const i = a.findIndex((value, position) => value !== b[position])
  return i >= 0 && (a[i] as Rank[number]) < (b[i] as Rank[number])
}
