import { describe, expect, test } from 'vitest'
import {
  canonicalConfState,
  emptyConfState,
  isJoint,
  isMember,
  isVoter,
  memberIds,
  voterIds,
} from '../../src/core/conf-state.ts'
import { validateConfState } from '../../src/core/validate.ts'
import { confState } from '../support/entries.ts'

const joint = confState({
  voters: [1, 2],
  votersOutgoing: [2, 3],
  learners: [4],
  learnersNext: [3],
  autoLeave: true,
})

describe('configuration queries (thesis §4.3)', () => {
  test.each([
    ['an incoming voter', 1, true, true],
    ['a voter in both sets', 2, true, true],
    ['an outgoing voter in learnersNext', 3, true, true],
    ['a learner', 4, false, true],
    ['a non-member', 5, false, false],
  ])('classifies %s', (_, id, expectedVoter, expectedMember) => {
    expect([isVoter(joint, id), isMember(joint, id)]).toEqual([expectedVoter, expectedMember])
  })

  test('a configuration is joint if it has outgoing voters', () => {
    expect(isJoint(joint)).toBe(true)
    expect(isJoint(confState())).toBe(false)
  })

  test('lists voters and members in ascending order without duplicates', () => {
    const unsorted = confState({ voters: [9, 2], votersOutgoing: [5, 2], learners: [7] })
    expect(voterIds(unsorted)).toEqual([2, 5, 9])
    expect(memberIds(unsorted)).toEqual([2, 5, 7, 9])
    expect(memberIds(confState())).toEqual([1, 2, 3])
  })
})

test('canonicalConfState returns a sorted, frozen copy', () => {
  const input = confState({ voters: [3, 1], votersOutgoing: [2, 1], learners: [9, 8], learnersNext: [2] })
  const canonical = canonicalConfState(input)

  expect(canonical).toEqual({ ...input, voters: [1, 3], votersOutgoing: [1, 2], learners: [8, 9] })
  expect(() => (canonical.voters as number[]).push(7)).toThrow(TypeError)
  expect(Object.isFrozen(canonical)).toBe(true)
  expect(input.voters).toEqual([3, 1])
})

test('the empty configuration is valid and has no members', () => {
  expect(validateConfState(emptyConfState)).toBeNull()
  expect(memberIds(emptyConfState)).toEqual([])
})
