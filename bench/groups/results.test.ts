import { expect, it } from 'vitest'
import { bundleBaseline } from './baseline.ts'
import { failoverTargets } from './failover.ts'
import { idleTargets } from './idle.ts'
import { scaleTargets, type Size } from './scale.ts'
import { throughputTargets } from './throughput.ts'
import type { Samples } from '../node/throughput.ts'
import type { Target } from '../report.ts'

const hello = { version: '1', runtime: 'any' }
const usage = { cpuPercent: 12, rssMegabytes: 600, descriptors: 20, writtenBytesPerSecond: 100 }

function outcomes(targets: readonly Target[]): [number, boolean][] {
  return targets.map(({ value, met }) => [value, met])
}

function samples(library: string, ...rates: number[]): Samples {
  const turns = rates.map((operations) => ({ operations, failures: 0, firstError: '', wallMicros: 1e6 }))
  return { library, ...hello, turns }
}

function size(groups: number, overrides: Partial<Size>): Size {
  return {
    groups,
    quiesced: groups,
    ...usage,
    heapMegabytes: 10,
    createMs: 1,
    openMs: 100,
    leadersMs: 1000,
    ...overrides,
  }
}

it('compares the idle cost with that of dragonboat, if both libraries ran', () => {
  const quorate = { library: 'quorate', ...hello, ...usage, cpuPercent: 3, rssMegabytes: 240 }
  const dragonboat = { library: 'dragonboat', ...hello, ...usage }
  expect(outcomes(idleTargets({ part: 'idle', groups: 10, libraries: [dragonboat, quorate] }))).toEqual([
    [0.25, true],
    [0.4, false],
  ])
  expect(idleTargets({ part: 'idle', groups: 10, libraries: [quorate] })).toEqual([])
})

it('subtracts the empty host from the memory per group, and compares growth with the smaller size', () => {
  const small = size(1000, { descriptors: 30, openMs: 200 })
  const large = size(10_000, {
    heapMegabytes: 210,
    rssMegabytes: 1000,
    descriptors: 30,
    writtenBytesPerSecond: 150,
    openMs: 2200,
    leadersMs: 4000,
  })
  expect(outcomes(scaleTargets({ part: 'scale', sizes: [size(0, {}), small, large] }))).toEqual([
    [20, true],
    [40, false],
    [1, true],
    [1.5, false],
    [11, false],
    [4, true],
  ])
})

it('evaluates the throughput ratios of the pairs that ran', () => {
  const result = [samples('openHost', 8, 16, 90), samples('openNode', 10, 20, 30)]
  expect(throughputTargets({ part: 'single', groups: 1, inFlight: 64, samples: result })).toEqual([
    { name: '1 group, 64 in flight: openHost vs. openNode', value: 0.8, bound: '>= 0.9', met: false },
  ])
})

it('evaluates the slowest failover', () => {
  const turns = [2, 6, 3].map((electionTimeouts) => ({
    electionTimeouts,
    lostLeaders: 1,
    elections: 1,
    preVotes: 1,
  }))
  expect(outcomes(failoverTargets({ part: 'failover', scenario: 'idle', groups: 3, turns }))).toEqual([
    [6, false],
  ])
})

it('reports an unknown baseline as a missing prerequisite', () => {
  expect(() => bundleBaseline('no-such-ref', 'unused.mjs')).toThrow(
    expect.objectContaining({ name: 'UnavailableError' }),
  )
})
