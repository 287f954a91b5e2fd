import fc from 'fast-check'
import { expect, test } from 'vitest'
import { commands, Coverage, SharedModel } from './shared-model.ts'

test('the logs of a SharedWal match a model, with a power loss at every disk call', async () => {
  const coverage = new Coverage()
  const property = fc.asyncProperty(commands(400), fc.constantFrom(0, 8000), (steps, cacheSize) =>
    new SharedModel(coverage, cacheSize).run(steps),
  )
  await fc.assert(property, { numRuns: 5, seed: 1, endOnFailure: true })
  expect(coverage.crashStates).toBeGreaterThan(1000)
  expect(coverage.relocatedBytes).toBeGreaterThan(3000)
  expect(coverage.rejectedWrites).toBeGreaterThan(3)
  expect(coverage.recreatedLogs).toBeGreaterThan(3)
})
