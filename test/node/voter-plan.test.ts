import { describe, expect, test } from 'vitest'
import { planVoters } from '../../src/node/operations/voter-plan.ts'
import { type Kind, memberOf, testEveryCluster, voter } from './voter-plan-model.ts'

describe('for every cluster of up to six members, each step is safe and the steps end', () => {
  testEveryCluster(6)
})

describe('the members that may become ready', () => {
  const starting: Kind = { isAwaitingVote: true, isStable: false }
  const suspect: Kind = { ...voter, state: 'suspect' }
  test.each<[string, readonly Kind[], readonly number[]]>([
    ['no vote is due', [voter, voter, voter, starting], [4]],
    ['a lone voter has one learner', [voter, starting], [2]],
    ['a lone voter has two learners', [voter, starting, starting], []],
    ['one vote is due, and two members start', [voter, voter, suspect, starting, starting], [5]],
    ['a vote is due to a ready learner', [voter, voter, suspect, {}, starting], []],
    ['a zone has no voter', [voter, voter, voter, { ...starting, zone: 'b' }], []],
  ])('%s', (_, kinds, expected) => {
    const members = kinds.map((kind, i) => memberOf(kind, i + 1))
    expect(planVoters({ voterCount: 3, suspectsExpire: true, leader: 1, members }).cleared.start).toEqual(
      expected,
    )
  })
})

test('a leader may not stop while the next change makes it one of two voters', () => {
  const members = [{ ...voter, departure: 'stopping' as const }, voter, voter].map((kind, i) =>
    memberOf(kind, i + 1),
  )
  const { next, cleared } = planVoters({ leader: 1, voterCount: 1, suspectsExpire: true, members })
  expect([next, cleared.stop]).toEqual([[2, 1], []])
})
