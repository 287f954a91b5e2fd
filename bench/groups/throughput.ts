/** Reports the write throughput of several clusters, and the ratios between them. */

import { rates, ratio, type Samples } from '../node/throughput.ts'
import { atLeast, type Row, type Target } from '../report.ts'
import { median, roundTo, spread, sum } from '../statistics.ts'

export interface ThroughputResult {
  readonly part: 'throughput'
  readonly groups: number
  readonly inFlight: number
  readonly samples: readonly Samples[]
}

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

export function throughputTargets({ groups, inFlight, samples }: ThroughputResult): Target[] {
  const value = ratio(samples, 'quorate', 'dragonboat')
  return value === null
    ? []
    : [atLeast(`${groups} groups, ${inFlight} in flight: quorate vs. dragonboat`, value, 1)]
}
