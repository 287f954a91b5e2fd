import { describe, expect, test } from 'vitest'
import { ProgressMap } from '../../../src/core/tracker/progress-map.ts'
import { confState } from '../../support/entries.ts'

const limits = { maxInflightMsgs: 10, maxInflightBytes: Infinity }

function createProgressMap(config = confState(), next = 10): ProgressMap {
  return new ProgressMap(config, next, limits, true)
}

/** Sets the match index of members, by ID. */
function setMatches(progress: ProgressMap, matches: Readonly<Record<number, number>>): ProgressMap {
  for (const [id, match] of Object.entries(matches)) progress.get(Number(id))?.maybeUpdate(match)
  return progress
}

describe('a new ProgressMap', () => {
  test('tracks each voter and learner once, ordered by ID', () => {
    const config = confState({
      voters: [3, 1],
      votersOutgoing: [1, 2],
      learners: [9, 4],
      learnersNext: [2],
    })
    expect(createProgressMap(config).all.map(({ id, isLearner }) => [id, isLearner])).toEqual([
      [1, false],
      [2, false],
      [3, false],
      [4, true],
      [9, true],
    ])
  })
})

describe('reconfigure', () => {
  test('keeps the progress of remaining members and drops removed ones', () => {
    const progress = setMatches(createProgressMap(), { 1: 9, 2: 7, 3: 8 })
    const [one, two] = [progress.get(1), progress.get(2)]
    progress.reconfigure(confState({ voters: [1, 4], learners: [2] }), new Set([4]), 20, true)

    expect(progress.get(1)).toBe(one)
    expect(progress.get(2)).toBe(two)
    expect(two?.isLearner).toBe(true)
    expect(progress.get(3)).toBeUndefined()
    expect(progress.get(4)).toMatchObject({ match: 0, next: 20, recentActive: true })
  })

  test('never reuses a session ID', () => {
    const progress = createProgressMap()
    const sessions = progress.all.map(({ session }) => session)
    progress.reconfigure(confState({ voters: [1] }), new Set(), 20, true)
    progress.reconfigure(confState(), new Set(), 20, true)
    sessions.push(...progress.all.filter(({ id }) => id > 1).map(({ session }) => session))

    expect(new Set(sessions).size).toBe(sessions.length)
  })

  test('clears isLearner on promotion', () => {
    const progress = createProgressMap(confState({ voters: [1], learners: [2] }))
    progress.reconfigure(confState({ voters: [1, 2] }), new Set(), 20, true)
    expect(progress.get(2)?.isLearner).toBe(false)
  })
})

describe('quorum indexes', () => {
  test('returns Infinity without voters', () => {
    expect(createProgressMap(confState({ voters: [] })).majorityMatch()).toBe(Infinity)
  })

  test('majorityOf applies the same rule to any value', () => {
    const config = confState({ voters: [1, 2, 3], votersOutgoing: [3, 4, 5], learners: [6] })
    const valueOf = ({ id }: { readonly id: number }): number => [0, 10, 20, 30, 40, 50, 60][id] ?? 0
    expect(createProgressMap(config).majorityOf(valueOf)).toBe(20)
  })
})

describe('quorumActive (thesis §6.2)', () => {
  test.each([
    ['is false with none of three voters active', confState(), [], false],
    ['is false with one of three voters active', confState(), [1], false],
    ['is true with two of three voters active', confState(), [1, 3], true],
    ['ignores learners', confState({ learners: [4, 5] }), [1, 4, 5], false],
    [
      'is false with only one set of a joint configuration active',
      confState({ votersOutgoing: [4, 5, 6] }),
      [1, 2, 3, 4],
      false,
    ],
    [
      'is true with both sets of a joint configuration active',
      confState({ votersOutgoing: [4, 5, 6] }),
      [1, 2, 5, 6],
      true,
    ],
  ])('%s', (_, config, active, expected) => {
    const progress = createProgressMap(config)
    for (const id of active) progress.get(id)!.recentActive = true
    expect(progress.quorumActive()).toBe(expected)
  })
})
