/** Measures the first burst of a new cluster, which has served only a light load. */

import { median, medianRatio, roundTo, sum } from '../../tools/support/statistics.ts'
import { atMost, type Row, type Target } from '../report.ts'
import { turnOrder } from '../worker.ts'
import { startCluster } from './cluster.ts'
import type { Library } from './libraries.ts'
import { parseTurn } from './protocol.ts'
import { withWorkspace } from './workspace.ts'

export interface BurstResult {
  readonly bench: 'node'
  readonly part: 'burst'
  /** quorate, and then the baseline if there is one. The arrays have one element per turn. */
  readonly samples: readonly { library: string; ms: number[]; failures: number[] }[]
}

const proposals = 10_000
const lightLoad = { inFlight: 4, payloadBytes: 100 }
const maxBaselineRatio = 1.25

/** Every turn starts a new cluster, since a burst warms up the code and the limits for the next one. */
export async function measureBurst(
  libraries: readonly Library[],
  { turns, lightLoadMs }: { readonly turns: number; readonly lightLoadMs: number },
): Promise<BurstResult> {
  const samples = libraries.map(({ name }) => ({
    library: name,
    ms: [] as number[],
    failures: [] as number[],
  }))
  for (let turn = 0; turn < turns; turn++)
    for (const [i, { ms, failures }] of turnOrder([...samples.entries()], turn))
      await withWorkspace(async (start) => {
        const { cluster } = await startCluster(start, libraries[i] as Library)
        await cluster.run(lightLoad, lightLoadMs)
        // `cluster.run` would throw if a proposal failed. Here, failures are part of the result.
        const leader = await cluster.leader()
        const burst = await leader.request(`propose 0 ${proposals} ${lightLoad.payloadBytes}`, parseTurn)
        ms.push(burst.wallMicros / 1000)
        failures.push(burst.failures)
      })
  return { bench: 'node', part: 'burst', samples }
}

export function burstRows({ samples }: BurstResult): Row[] {
  return samples.map(({ library, ms, failures }) => ({
    Library: library,
    'First burst of 10,000, ms': Math.round(median(ms)),
    'Failed in all turns': sum(failures),
  }))
}

export function burstTargets({ samples: [quorate, baseline] }: BurstResult): Target[] {
  if (quorate === undefined || baseline === undefined) return []
  const ratio = roundTo(medianRatio(quorate.ms, baseline.ms), 2)
  return [
    atMost('first burst: time vs. baseline', ratio, maxBaselineRatio),
    atMost('first burst: failed proposals', sum(quorate.failures), 0),
  ]
}
