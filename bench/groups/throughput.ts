/** Reports the write throughput of several clusters, and the ratios between them. */

import { rates, type Samples } from '../node/throughput.ts'
import { atLeast, type Row, type Target } from '../report.ts'
import { median, medianRatio, roundTo, spread, sum } from '../statistics.ts'

export interface ThroughputResult {
  readonly part: 'throughput' | 'single'
  readonly groups: number
  readonly inFlight: number
  readonly samples: readonly Samples[]
}

/** The minimum ratios of the first library's rate to the second one's. */
const comparisons = [
  ['quorate', 'dragonboat', 1],
  ['openHost', 'openNode', 0.9],
  ['openNode', 'baseline', 0.9],
  ['openHost', 'baseline', 0.9],
] as const

export function throughputRows({ groups, inFlight, samples }: ThroughputResult): Row[] {
  return samples.map(({ library, turns }) => {
    const delays = turns.flatMap(({ eventLoopDelay }) => eventLoopDelay?.p99 ?? [])
    return {
      groups,
      'in flight': inFlight,
      library,
      'writes/s': Math.round(median(rates(turns))),
      '± %': Math.round(spread(rates(turns)) * 100),
      failed: sum(turns.map(({ failures }) => failures)),
      'loop p99 ms': delays.length === 0 ? '' : roundTo(median(delays), 1),
    }
  })
}

/** Evaluates the median of the per-turn ratios for each pair of libraries that ran. */
export function throughputTargets({ groups, inFlight, samples }: ThroughputResult): Target[] {
  const ratesByLibrary = new Map(samples.map(({ library, turns }) => [library, rates(turns)]))
  const workload = `${groups} ${groups === 1 ? 'group' : 'groups'}, ${inFlight} in flight`
  return comparisons.flatMap(([subject, reference, min]) => {
    const numerators = ratesByLibrary.get(subject)
    const denominators = ratesByLibrary.get(reference)
    if (numerators === undefined || denominators === undefined) return []
    return atLeast(
      `${workload}: ${subject} vs. ${reference}`,
      roundTo(medianRatio(numerators, denominators), 2),
      min,
    )
  })
}
