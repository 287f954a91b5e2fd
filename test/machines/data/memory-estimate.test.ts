/**
 * Compares the estimate that `maxDataBytes` limits with the growth of the heap.
 *
 * This file has its own worker (see vitest.config.ts). In a shared worker, the objects of earlier tests can
 * be freed during a measurement, which would lower its result.
 */

import { defineMachine, table } from 'quorate-raft/machines'
import { afterAll, expect, test } from 'vitest'
import { MachineSet } from '../../../src/machines/machine-set.ts'
import { retainedBytes } from '../../support/gc.ts'
import { skipOn } from '../../support/runtimes.ts'

const notes = defineMachine({
  state: () => ({ rows: table<string>() }),
  commands: {
    putAll: ({ state }, rows: [string, string][]) => rows.forEach((row) => state.rows.set(...row)),
  },
})

const entry = { revision: 1, term: 1, timestamp: 0, elapsed: 0, version: 1 }

/** Keeps each case's data until the end, so that it is not freed during a later case. */
const measuredSets: unknown[] = []
afterAll(() => void measuredSets.splice(0))

test.each([
  ['tiny rows', 50_000, ''],
  ['Latin-1 text', 2000, 'é'.repeat(3000)],
  ['text with one character outside Latin-1', 1000, `€${'x'.repeat(3000)}`],
])('the estimate is close to the memory of %s', (_, count, text) => {
  skipOn('Deno', 'on Deno, `process.memoryUsage()` reports no `arrayBuffers`')
  const set = new MachineSet({ notes })
  measuredSets.push(set)
  const before = retainedBytes()
  for (let first = 0; first < count; first += 20) {
    const rows = Array.from({ length: 20 }, (__, i) => [`key-${first + i}`, `${text}${first + i}`])
    set.apply(['notes', 'putAll', rows], entry)
  }
  const ratio =
    (retainedBytes() - before) / set['quorate:integration'].metrics(() => 0).machines[0]!.dataBytes
  expect(ratio).toBeGreaterThan(0.6)
  expect(ratio).toBeLessThan(1.2)
})
