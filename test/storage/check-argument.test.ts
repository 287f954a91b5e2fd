import { describe, expect, test } from 'vitest'
import { checkIndex, flawOf, membersFlaw } from '../../src/storage/check-argument.ts'

const refused = { code: 'ERR_INVALID_ARGUMENT', name: 'UsageError' }

describe('an index that is asked for', () => {
  test.each([0, -1, 5, 2 ** 53])('may be any whole number, stored or not: %o', (index) => {
    expect(() => checkIndex('lo', index)).not.toThrow()
  })

  test.each([NaN, 1.5, Infinity, '1', null, undefined, {}, 1n])('is refused if it is %o', (index) => {
    const act = (): void => checkIndex('lo', index)
    expect(act).toThrow(expect.objectContaining({ ...refused, value: index }))
    expect(act).toThrow(/`lo` to be a whole number/)
  })
})

describe('the first members', () => {
  test.each([{ voters: [1] }, { voters: [1, 2], learners: [3] }, { voters: [1], learners: undefined }])(
    'are voters, and learners if there are any: %o',
    (members) => {
      expect(membersFlaw(members)).toBeNull()
    },
  )

  test.each([
    [null, /no object/],
    ['1,2,3', /no object/],
    [{}, /voters is no array/],
    [{ voters: [] }, /there is no voter/],
    [{ voters: [1, 1] }, /names a node twice/],
    [{ voters: [0] }, /no node id/],
    [{ voters: [1], learners: [1] }, /both voter and learner/],
    [{ voters: [1], learner: [2] }, /there is no `learner`/],
  ])('%o: what is wrong has a name', (members, flaw) => {
    expect(membersFlaw(members)).toMatch(flaw)
  })
})

test('a look that throws finds a flaw', () => {
  expect(flawOf(() => null)).toBeNull()
  expect(flawOf(() => 'bent')).toBe('bent')
  expect(
    flawOf(() => {
      throw new Error('a getter')
    }),
  ).toBe('it cannot be read')
})
