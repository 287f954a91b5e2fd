import { expect, test } from 'vitest'
import { formatTrace } from '../output/format-trace.ts'

test.each([
  ['already-joint', 'rejected a membership change: already-joint'],
  ['transferring', 'dropped a proposal: transferring'],
] as const)('the verbose log explains a proposal that is dropped as %s', (reason, line) => {
  expect(formatTrace({ node: 1, term: 1, type: 'proposalDropped', reason }, 'leader')).toBe(line)
})
