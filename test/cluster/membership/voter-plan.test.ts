import { describe, expect, test } from 'vitest'
import { planVoters, precedenceOf } from '../../../src/cluster/operations/voter-plan.ts'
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
    ['its vote has yet to return', [voter, starting, voter, voter], []],
    ['a zone has no voter', [voter, voter, voter, { ...starting, zone: 'b' }], []],
  ])('%s', (_, kinds, expected) => {
    const members = kinds.map((kind, i) => memberOf(kind, i + 1))
    const { start } = planVoters({ voterCount: 3, suspectsExpire: true, leader: 1, members }).cleared
    expect(start.filter((id) => members[id - 1]?.isAwaitingVote)).toEqual(expected)
  })
})

test('the initial members come first, and numbers in names compare by value', () => {
  const order = [
    precedenceOf('z', true),
    ...['app-2', 'app-10', 'app-10a', 'b'].map((name) => precedenceOf(name, false)),
  ]
  expect(order.toSorted()).toEqual(order)
})
