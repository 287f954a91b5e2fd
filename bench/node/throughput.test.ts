import { expect, it } from 'vitest'
import { type Samples, summarize, throughputTargets } from './throughput.ts'

const workload = { name: 'w', inFlight: 64, payloadBytes: 100, target: 2 }

function samples(library: string, ...rates: number[]): Samples {
  return {
    library,
    version: '1',
    runtime: 'Go',
    turns: rates.map((operations) => ({ operations, failures: 0, firstError: '', wallMicros: 1e6 })),
  }
}

it('evaluates the median of the per-turn ratios against the fastest other library', () => {
  const result = summarize(workload, [
    samples('quorate', 10, 20, 90),
    samples('slow', 1, 2, 9),
    samples('fast', 40, 5, 60),
  ])
  expect(throughputTargets(result)).toEqual([
    { name: 'w: quorate vs. fast', value: 1.5, bound: '>= 2', met: false },
  ])
})

it.each(['quorate', 'other'])('has no target if only %s ran', (library) => {
  expect(throughputTargets(summarize(workload, [samples(library, 1, 2, 3)]))).toEqual([])
})
