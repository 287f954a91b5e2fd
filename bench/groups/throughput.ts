/** Reports the write throughput of several clusters, and the ratios between them. */

import { rates, ratio, type Samples } from '../node/throughput.ts'
import type { Row } from '../report.ts'
import { median, spread, sum } from '../statistics.ts'

export interface ThroughputResult {
  readonly part: 'throughput'
  readonly groups: number
  readonly samples: readonly Samples[]
}

export function throughputRows({ groups, samples }: ThroughputResult): Row[] {
  return samples.map(({ library, turns }) => ({
    groups,
    library,
    'writes/s': Math.round(median(rates(turns))),
    '± %': Math.round(spread(rates(turns)) * 100),
    'quorate speedup': ratio(samples, 'quorate', library) ?? '',
    failed: sum(turns.map(({ failures }) => failures)),
  }))
}
