import { expect, test } from 'vitest'
import { brokenImplementations } from './broken-implementations.ts'
import { runSuite } from './run-suite.ts'

test('every contract test fails for some broken implementation', { timeout: 300_000 }, async () => {
  const names = new Set<string>()
  const failed = new Set<string>()
  for (const [description, registerSuite] of brokenImplementations) {
    const outcomes = await runSuite(registerSuite)
    // An implementation that failed every test would make this check vacuous.
    const passesSome = outcomes.some(({ error }) => error === null)
    expect({ description, passesSome }).toEqual({ description, passesSome: true })
    for (const { name, error } of outcomes) {
      names.add(name)
      if (error !== null) failed.add(name)
    }
  }
  expect([...names].filter((name) => !failed.has(name))).toEqual([])
})
