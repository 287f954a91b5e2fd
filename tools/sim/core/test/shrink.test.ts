// tools/sim/cli.test.ts shrinks a failing run.

import { expect, test } from 'vitest'
import { faultFreeConfig } from '../config.ts'
import { noFaults } from '../faults/faults.ts'
import { shrink } from '../shrink.ts'
import { simulateRawNode } from '../simulate.ts'

const config = { ...faultFreeConfig(1), clients: 4, faultPhaseMs: 1000 }

test('accepts only runs that violate the same invariant, and returns one that reproduces it', () => {
  // No message is delivered, so no leader is elected.
  const result = simulateRawNode({ ...config, linkCapacity: 0 })
  expect(result.failure?.invariant).toBe('Liveness')
  const shrunk = shrink(result, 20)
  expect(shrunk.config.faultPhaseMs).toBeLessThan(500)
  expect(shrunk.config.voters).toBeLessThan(config.voters)
  const { failure, hash } = simulateRawNode(shrunk.config, { excludedFaults: shrunk.excludedFaults })
  expect([failure?.invariant, hash]).toEqual(['Liveness', shrunk.result.hash])

  const other = shrink({ ...result, failure: { ...result.failure!, invariant: 'StateMachineSafety' } }, 20)
  expect([other.config, other.runs]).toEqual([result.config, 20])
})

test('can remove all clients without causing a liveness failure', () => {
  expect(simulateRawNode({ ...config, voters: 2, clients: 0, faultPhaseMs: 0 }).failure).toBeNull()
})

test('can exclude each fault by name, also across node restarts', () => {
  const faults = { ...noFaults, crash: 1000, slowSync: 300_000 }
  const { faultNames } = simulateRawNode({ ...config, faultPhaseMs: 10_000, faults }, { recordFaults: true })
  expect(faultNames.length).toBeGreaterThan(20)
  expect(new Set(faultNames).size).toBe(faultNames.length)
})
