/**
 * Chooses the voters of a cluster (docs/internals/adr/0017-named-members.md). This is the only place that does so. It is a
 * pure function of what the leader has observed; `autopilot.ts` makes the observations and carries out the plan.
 */

import type { NodeId } from '../../core/types.ts'
import type { Departure } from '../runtime/lifecycle.ts'

/** What the leader knows about one member. */
export interface MemberFacts {
  readonly id: NodeId
  readonly zone: string | null
  /** A member that cannot serve is `suspect` at first, and `dead` after `voterTimeoutMs`. */
  readonly state: 'serving' | 'suspect' | 'dead'
  readonly departure: Departure | null
  readonly isVoter: boolean
  /** Whether it may be promoted. */
  readonly mayVote: boolean
  /** Whether it has been serving for several election timeouts. A member in a crash loop must not take the vote of one that works. */
  readonly isStable: boolean
  /** Whether it has caught up, and remains `starting` until the plan clears it. */
  readonly isAwaitingVote: boolean
  readonly lag: number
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
  /** The voters after the next change, or `null` if they stay. They always include the leader. */
  readonly next: readonly NodeId[] | null
  /** If only the leader's own vote is left to move: the voters that may take over its leadership. */
  readonly successors: readonly NodeId[]
  /** The members that may become `ready`, stop, and leave. Each list has only members that have asked for that. */
  readonly cleared: Readonly<Record<'start' | 'stop' | 'leave', readonly NodeId[]>>
}

export function planVoters(facts: ClusterFacts): VoterPlan {
  const { leader, members } = facts
  const voters = members.filter(({ isVoter }) => isVoter)
  const target = chooseVoters(facts)
  // A leader that demotes itself leaves the cluster without one for an election timeout (thesis §4.2.2). It therefore keeps
  // its vote and transfers leadership, and its successor demotes it.
  const keepsLeader = target.some(({ id }) => id === leader)
  // A lone voter that is stopping must demote itself, though. Its successor would otherwise find two voters, of which one
  // seems to be restarting, and would keep both. The cluster would then have no quorum after the stop.
  const demotesItself =
    voters.length === 1 && voters[0]?.departure === 'stopping' && target.length === 1 && facts.voterCount > 1
  const next = keepsLeader || demotesItself ? idsOf(target) : [...idsOf(target), leader]
  const isChange = next.length !== voters.length || voters.some(({ id }) => !next.includes(id))
  // The next voters count too. If three voters become one, a leader that is stopping is one of two until it has been demoted.
  const canCommit = hasQuorum(voters) && hasQuorum(members.filter(({ id }) => next.includes(id)))
  const needsVoters = (isChange || !keepsLeader) && !canCommit
  const awaited = awaitedMembers(facts)
  return {
    next: isChange ? next : null,
    successors: isChange || keepsLeader ? [] : idsOf(target.filter(works)),
    cleared: {
      start: idsOf(members.filter(({ id, isAwaitingVote }) => isAwaitingVote && !awaited.includes(id))),
      stop: idsOf(members.filter((one) => one.departure === 'stopping' && !(one.isVoter && needsVoters))),
      leave: idsOf(members.filter((one) => one.departure === 'leaving' && !one.isVoter)),
    },
  }
}

/** Returns the voters that the cluster should have. Unless they are the present ones, they can commit a change. */
function chooseVoters(facts: ClusterFacts): readonly MemberFacts[] {
  const { leader, members } = facts
  const voters = members.filter(({ isVoter }) => isVoter)
  // A voter that is only restarting keeps its vote, unless the others would have no quorum without it.
  const withoutDead = select(facts, ({ state }) => state === 'dead')
  if (hasQuorum(withoutDead)) return withoutDead
  const withoutAbsent = select(facts, (member) => !works(member))
  if (hasQuorum(withoutAbsent)) return withoutAbsent
  const staying = voters.filter(({ departure }) => departure !== 'leaving')
  if (staying.length === voters.length) return voters
  // Suppose that one of three voters is down and another leaves. The two that remain would have no quorum, so the one
  // that is down must give up its vote as well.
  const working = withoutAbsent.filter(works)
  if (working.length > 0)
    return [...working, ...withoutAbsent.filter((one) => !works(one)).slice(0, working.length - 1)]
  // Every member is departing or down. Unless a quorum is going to return, the leader keeps the data for a successor.
  return 2 * staying.length > voters.length ? voters : voters.filter(({ id }) => id === leader)
}

/** Returns the best voters among the members that are not leaving. `isReplaceable` selects the voters that should go. */
function select(
  { voterCount, leader, members }: ClusterFacts,
  isReplaceable: (voter: MemberFacts) => boolean,
): readonly MemberFacts[] {
  const voters = members.filter(({ isVoter }) => isVoter)
  const staying = voters.filter(({ departure }) => departure !== 'leaving')
  const working = staying.filter(works)
  const absent = staying.filter((voter) => !works(voter) && !isReplaceable(voter))
  const replaceable = staying.filter(isReplaceable)
  const learners = members.filter((member) => !member.isVoter && member.mayVote && works(member))

  // A second or fourth voter adds no fault tolerance, and a second one makes the cluster depend on both. An even
  // `voterCount` is reached only with members that work, or the learner could not replace a voter that stays down.
  const usable = working.length + absent.length + learners.length
  const grown = usable % 2 === 1 || usable - absent.length >= voterCount ? usable : usable - 1
  const present = Math.min(voters.length, staying.length + learners.length)
  const size = Math.min(voterCount, Math.max(grown, present))

  const chosen = absent.slice(0, Math.max(0, size - working.length))
  const pool = new Set([...working, ...learners, ...replaceable])
  while (chosen.length < size) {
    // In order of importance; lower is better.
    const rank = (member: MemberFacts): readonly number[] => [
      Number(member.state === 'dead'),
      Number(!works(member)),
      Number(member.id !== leader),
      Number(!member.isVoter && !member.isStable),
      chosen.filter(({ zone }) => zone === member.zone).length,
      Number(!member.isVoter),
      member.lag,
    ]
    const best = [...pool].reduce((a, b) => (isLess(rank(b), rank(a)) ? b : a))
    pool.delete(best)
    chosen.push(best)
  }
  return chosen
}

/**
 * Returns the members that must not become `ready` yet, because a vote is going to move if nothing else changes.
 *
 * A rolling replacement stops the next machine as soon as the previous replacement is ready. If the vote of the first machine
 * had not moved by then, two of three voters would be gone. If that vote is due to a member that is ready already, the new
 * members wait in its place.
 */
function awaitedMembers(facts: ClusterFacts): readonly NodeId[] {
  const members = facts.members.map((member): MemberFacts => {
    const expires = facts.suspectsExpire && (member.state === 'suspect' || member.departure === 'stopping')
    return { ...member, isStable: true, state: expires ? 'dead' : member.state }
  })
  const due = chooseVoters({ ...facts, members }).filter(({ isVoter }) => !isVoter)
  if (due.length === 0) return []
  return idsOf(due.some(({ isAwaitingVote }) => isAwaitingVote) ? due : members)
}

/** Returns whether a member can be counted on: it serves, and has not announced its departure. */
function works({ state, departure }: MemberFacts): boolean {
  return state === 'serving' && departure === null
}

function hasQuorum(voters: readonly MemberFacts[]): boolean {
  return 2 * voters.filter(works).length > voters.length
}

function idsOf(members: readonly MemberFacts[]): readonly NodeId[] {
  return members.map(({ id }) => id)
}

function isLess(a: readonly number[], b: readonly number[]): boolean {
  const i = a.findIndex((value, position) => value !== b[position])
  return i >= 0 && (a[i] as number) < (b[i] as number)
}
