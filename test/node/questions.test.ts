import { IncompleteChangeError, OutcomeUnknownError, RefusedError } from 'quorate'
import { expect, test } from 'vitest'
import { decodeAnswer, encodeError } from '../../src/node/questions.ts'
import { confState } from '../support/entries.ts'

/** What who has asked node 3 hears of it. */
function heard(error: unknown): unknown {
  try {
    return decodeAnswer(encodeError(error), 3)
  } catch (thrown) {
    return thrown
  }
}

test('what a leader throws is the same kind of error to whom it was asked for', () => {
  const refused = heard(new RefusedError('learner-behind', 'Node 9 lags', 2))
  expect(refused).toBeInstanceOf(RefusedError)
  expect(refused).toMatchObject({ reason: 'learner-behind', leader: 2, applied: 'no' })
  const reached = { confState: confState({ voters: [1, 2, 3], learners: [9] }), confIndex: 17 }
  const incomplete = heard(new IncompleteChangeError('learner-behind', 'Node 9 lags', reached))
  expect(incomplete).toBeInstanceOf(IncompleteChangeError)
  expect(incomplete).toMatchObject({ reason: 'learner-behind', ...reached, applied: 'partly' })
  expect((incomplete as Error).message).toMatch(/Node 3 responded: .*Node 9 lags/)
  expect(heard(new Error('boom'))).toBeInstanceOf(OutcomeUnknownError)
})
