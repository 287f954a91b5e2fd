import fc from 'fast-check'
import { test } from 'vitest'
import { commands, Coverage, SharedModel } from './shared-model.ts'

const numRuns = Number(process.env['QUORATE_MODEL_RUNS'] ?? 30)

test('the logs of a SharedWal match a model in runs with random seeds', async () => {
  const property = fc.asyncProperty(commands(800), fc.constantFrom(0, 8000), (steps, cacheSize) =>
    new SharedModel(new Coverage(), cacheSize).run(steps),
  )
  await fc.assert(property, { numRuns, endOnFailure: true })
})
