/** Checks the voter plan exhaustively. */

/* oxlint-disable oxc/no-map-spread, oxc/no-accumulating-spread -- The facts are immutable. */
import { expect, test } from 'vitest'
import {
  type ClusterFacts,
  type MemberFacts,
  planVoters,
} from '../../../src/cluster/operations/voter-plan.ts'

export type Kind = Partial<MemberFacts>

export const voter: Kind = { isVoter: true }

/**
 * All members get the same shape, which makes the exhaustive tests several times faster than spreading would.
 */
export function memberOf(kind: Kind, id: number, isVoter = kind.isVoter ?? false): MemberFacts {
  return {
    id,
    precedence: kind.precedence ?? String(id),
    zone: kind.zone ?? null,
    state: kind.state ?? 'serving',
    departure: kind.departure ?? null,
    isVoter,
    mayVote: kind.mayVote ?? true,
    isStable: kind.isStable ?? true,
    isAwaitingVote: kind.isAwaitingVote ?? false,
  }
}

/**
 * The leader is in zone a, so b and c are interchangeable, and only the clusters in which b is at least as
 * large are needed.
 */
function isMirrored(members: readonly MemberFacts[]): boolean {
  return members.filter(({ zone }) => zone === 'b').length < members.filter(({ zone }) => zone === 'c').length
}

/** Yields every multiset of at most `size` kinds. */
function* multisets(kinds: readonly Kind[], size: number, from = 0): Generator<readonly Kind[]> {
  yield []
  if (size === 0) return
  for (let i = from; i < kinds.length; i++)
    for (const rest of multisets(kinds, size - 1, i)) yield [kinds[i] as Kind, ...rest]
}

const votersOf = ({ members }: ClusterFacts) => members.filter(({ isVoter }) => isVoter)
const works = ({ state, departure }: MemberFacts) => state === 'serving' && departure === null
const toleranceOf = (voters: readonly MemberFacts[], isUp: (member: MemberFacts) => boolean) =>
  voters.filter(isUp).length - (Math.floor(voters.length / 2) + 1)

/**
 * Follows the plan until nothing changes, checks each step, and returns the first violation or the final
 * facts.
 */
function settle(start: ClusterFacts): ClusterFacts | string {
  let facts = start
  const hasDeparture = votersOf(start).some(({ departure }) => departure !== null)
  for (let steps = 0; steps < 6; steps++) {
    const { next, successors, cleared } = planVoters(facts)
    const before = votersOf(facts)
    if (before.some(({ id }) => cleared.leave.includes(id))) return 'a voter may leave'
    const [successor] = successors
    if (successor !== undefined) {
      if (!before.some((one) => one.id === successor && works(one))) return 'the successor cannot lead'
      facts = { ...facts, leader: successor }
      continue
    }
    if (next === null) return facts
    if (!next.includes(facts.leader)) {
      if (before.some((one) => next.includes(one.id) && works(one))) return 'the leader demotes itself'
      facts = { ...facts, leader: facts.members.find((one) => next.includes(one.id) && works(one))!.id }
    }
    const after = facts.members.filter(({ id }) => next.includes(id))
    if (after.some((one) => !one.isVoter && !(works(one) && one.mayVote)))
      return 'an unfit member is promoted'
    if (toleranceOf(after, (one) => works(one) || one.id === facts.leader) < 0)
      return 'the change cannot commit'
    const isUp = ({ state }: MemberFacts) => state === 'serving'
    const isAsked = hasDeparture || before.length > facts.voterCount
    if (!isAsked && toleranceOf(after, isUp) < toleranceOf(before, isUp))
      return 'fewer failures are tolerated'
    if (!hasDeparture && after.length < Math.min(before.length, facts.voterCount)) return 'the voters shrink'
    const hasSpare = facts.members.some((one) => !next.includes(one.id) && one.mayVote && works(one))
    facts = { ...facts, members: facts.members.map((one) => memberOf(one, one.id, next.includes(one.id))) }
    // A leader keeps its vote beside that of its successor for one step.
    if (hasDeparture || planVoters(facts).successors.length > 0) continue
    if (before.length === 1 && after.length === 2 && facts.voterCount > 2) return 'two voters'
    if (after.length > before.length && after.length % 2 === 0 && !after.every(isUp) && !hasSpare)
      return 'the successor of a voter that is down is used up'
  }
  return 'there is no fixed point'
}

function checkOutcome(facts: ClusterFacts): string | null {
  const voters = votersOf(facts)
  const spare = facts.members.filter((one) => !one.isVoter && one.mayVote && works(one))
  if (!facts.members.some((one) => (one.isVoter || one.mayVote) && works(one))) return null
  if (voters.some(({ departure }) => departure === 'leaving')) return 'a leaving voter has a successor'
  // Too many voters are about to stop for any change to help.
  if (toleranceOf(voters, works) < 0) return null
  if (spare.length > 0 && voters.some(({ state }) => state === 'dead')) return 'a dead voter has a successor'
  // The demotions wait while the first members are restarting.
  if (voters.length > facts.voterCount && voters.every(works)) return 'there are too many voters'
  const sizeOf = (zone: string | null) => voters.filter((one) => one.zone === zone).length
  const isUneven = spare.some(
    ({ zone, isStable }) => isStable && voters.some((one) => sizeOf(one.zone) > sizeOf(zone) + 1),
  )
  return voters.every(works) && isUneven ? 'the zones are uneven' : null
}

/** Checks every cluster of up to `size` members whose running voters can commit a change. */
function checkAll(
  size: number,
  leaders: readonly Kind[],
  kinds: readonly Kind[],
  voterCounts: readonly number[],
): number {
  let count = 0
  for (const others of multisets(kinds, size - 1))
    for (const leader of leaders) {
      const members = [...others, { ...voter, ...leader }].map((kind, i) => memberOf(kind, i + 1))
      const voters = members.filter(({ isVoter }) => isVoter)
      if (toleranceOf(voters, ({ state }) => state === 'serving') < 0 || isMirrored(members)) continue
      for (const voterCount of voterCounts) {
        const facts = { voterCount, suspectsExpire: true, leader: members.length, members }
        const settled = settle(facts)
        const problem = typeof settled === 'string' ? settled : checkOutcome(settled)
        if (problem !== null) expect.fail(`${problem}: ${JSON.stringify({ voterCount, leader, others })}`)
        count++
      }
    }
  return count
}

/** Settles a cluster from every set of voters and every leader. */
function checkPredictable(kinds: readonly Kind[], voterCount: number): void {
  const eligible = kinds.map((kind, i) => memberOf(kind, i + 1)).filter(({ mayVote }) => mayVote)
  // The first member of each zone precedes the second of any.
  const roundOf = ({ id, zone }: MemberFacts) =>
    eligible.filter((one) => one.zone === zone && one.id < id).length
  const order = eligible.toSorted((a, b) => roundOf(a) - roundOf(b)).map(({ id }) => id)
  for (let mask = 1; mask < 2 ** order.length; mask++) {
    const ids = order.filter((_, i) => (mask >> i) % 2 === 1)
    // An even number below `voterCount` is never chosen, but is kept.
    const count = Math.min(voterCount, Math.max(ids.length, order.length - 1 + (order.length % 2)))
    const members = kinds.map((kind, i) => memberOf(kind, i + 1, ids.includes(i + 1)))
    for (const leader of ids) {
      const settled = settle({ voterCount, suspectsExpire: true, leader, members })
      const outcome =
        typeof settled === 'string'
          ? settled
          : votersOf(settled)
              .map(({ id }) => id)
              .join()
      if (
        outcome !==
        order
          .slice(0, count)
          .toSorted((a, b) => a - b)
          .join()
      )
        expect.fail(`${outcome}: ${JSON.stringify({ kinds, voterCount, ids, leader })}`)
    }
  }
}

/** Defines the tests for clusters of up to `size` members. Each further member triples their time. */
export function testEveryCluster(size: number): void {
  const departures = [null, 'stopping', 'leaving'] as const

  test('with any states and departures', () => {
    const voters = (['serving', 'suspect', 'dead'] as const).flatMap((state) =>
      departures.map((departure) => ({ ...voter, state, departure })),
    )
    const learners: Kind[] = [
      {},
      { isStable: false },
      { mayVote: false },
      { state: 'suspect' },
      { departure: 'leaving' },
    ]
    const leaders = departures.map((departure) => ({ departure }))
    expect(checkAll(size, leaders, [...voters, ...learners], [1, 3, 4, 5, 7])).toBeGreaterThan(30_000)
  })

  test('with stable members, the voters depend only on their order, zones and roles', () => {
    const kinds: Kind[] = [{ zone: 'a' }, { zone: 'b' }, { zone: 'c' }, { zone: 'a', mayVote: false }]
    let clusters: Kind[][] = [[]]
    for (let length = 1; length < size; length++) {
      clusters = clusters.flatMap((rest) => kinds.map((kind) => [...rest, kind]))
      for (const cluster of clusters)
        for (const voterCount of [1, 3, 5]) checkPredictable(cluster, voterCount)
    }
  })

  test('in three zones', () => {
    const kinds: Kind[] = [
      voter,
      { ...voter, state: 'suspect' },
      { ...voter, state: 'dead' },
      { ...voter, departure: 'leaving' },
      {},
    ]
    const zoned = ['a', 'b', 'c'].flatMap((zone) => kinds.map((kind) => ({ ...kind, zone })))
    expect(
      checkAll(size, [{ zone: 'a' }, { zone: 'a', departure: 'leaving' }], zoned, [3, 5]),
    ).toBeGreaterThan(15_000)
  })
}
