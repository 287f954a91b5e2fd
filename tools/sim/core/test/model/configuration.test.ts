import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { emptyConfState } from '../../../../../src/core/conf-state.ts'
import { changeConfig } from '../../../../../src/core/confchange/changer.ts'
import { ConfChangeError } from '../../../../../src/core/errors.ts'
import type { ConfChange, ConfState } from '../../../../../src/core/types.ts'
import { applyChange, isElectionLost, isQuorum, isSameConfig } from '../../model/configuration.ts'

const joint: ConfState = { ...emptyConfState, voters: [1, 4, 5], votersOutgoing: [1, 2, 3] }
const has =
  (...ids: readonly number[]) =>
  (id: number): boolean =>
    ids.includes(id)

describe('quorums (thesis §4.3)', () => {
  test('a joint quorum needs a majority of both voter sets', () => {
    expect(isQuorum(joint, has(1, 4, 2))).toBe(true)
    expect(isQuorum(joint, has(1, 4, 5))).toBe(false)
    expect(isQuorum(joint, has(1, 2, 3))).toBe(false)
  })

  test('learners do not count, and an empty configuration has no quorum', () => {
    const config = { ...emptyConfState, voters: [1, 2, 3], learners: [4, 5] }
    expect(isQuorum(config, has(1, 4, 5))).toBe(false)
    expect(isQuorum(emptyConfState, has())).toBe(false)
  })

  test('an election is lost when either voter set cannot reach a majority', () => {
    expect(isElectionLost(joint, new Set([2]))).toBe(false)
    expect(isElectionLost(joint, new Set([2, 4]))).toBe(false)
    expect(isElectionLost(joint, new Set([2, 3]))).toBe(true)
    expect(isElectionLost(joint, new Set([4, 5]))).toBe(true)
  })
})

test('the model and the core compute the same configuration for any change', () => {
  const single = fc.record({
    type: fc.constantFrom('AddNode', 'RemoveNode', 'AddLearnerNode', 'UpdateNode'),
    nodeId: fc.integer({ min: 0, max: 5 }),
  })
  const change: fc.Arbitrary<ConfChange | null> = fc.oneof(
    fc.constant(null),
    single.map((step) => ({ ...step, version: 1 as const, context: null })),
    fc.record({
      version: fc.constant(2 as const),
      transition: fc.constantFrom('auto', 'implicit', 'explicit'),
      changes: fc.array(single, { maxLength: 4 }),
      context: fc.constant(null),
    }),
  )
  fc.assert(
    fc.property(fc.array(change, { maxLength: 12 }), (changes) => {
      let config: ConfState = { ...emptyConfState, voters: [1, 2, 3] }
      for (const step of changes) {
        const actual = applyChange(config, step)
        const expected = applyWithCore(config, step)
        expect(actual === null, JSON.stringify([config, step])).toBe(expected === null)
        if (actual === null || expected === null) continue
        expect(isSameConfig(actual, expected), JSON.stringify([config, step, actual, expected])).toBe(true)
        config = expected
      }
    }),
    { numRuns: 2_000, seed: 1 },
  )
})

function applyWithCore(config: ConfState, change: ConfChange | null): ConfState | null {
  try {
    return changeConfig(config, change).config
  } catch (error) {
    if (error instanceof ConfChangeError) return null
    throw error
  }
}
