/** The contract suites must pass correct implementations and fail broken ones. */

import { storageSuite, transportSuite } from 'quorate/testing'
import { describe, expect, test } from 'vitest'
import { brokenImplementations } from './broken-implementations.ts'
import { runSuite } from './run-suite.ts'
import { hooksFor, JournalStorage } from './storage-suite/journal-storage.ts'
import { FakeNetwork, SimulatedClock } from './transport-suite/fake-transport.ts'

describe('MemStorage with a simulated disk', () => {
  storageSuite({ test, ...hooksFor(() => new JournalStorage()) })
})

describe('a correct transport in simulated time', () => {
  const clock = new SimulatedClock()
  transportSuite({
    test,
    create: () => new FakeNetwork(clock),
    wait: (ms) => clock.wait(ms),
    timeoutMs: 200,
    overloadBytes: 2 ** 24,
  })
})

test.each(brokenImplementations)('detects %s', async (_, registerSuite, detectedBy) => {
  const [outcome] = await runSuite(registerSuite, detectedBy)
  expect(outcome?.error).toBeInstanceOf(Error)
})
