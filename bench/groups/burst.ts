/** Measures a write to each of many quiesced groups through one host: 64 at a time, and then all at once. */

import { startCluster } from '../node/cluster.ts'
import type { Library } from '../node/libraries.ts'
import { withWorkspace } from '../node/workspace.ts'
import type { Row } from '../report.ts'
import { parseObject } from '../worker.ts'
import { waitUntilQuiesced } from './failover.ts'

export interface BurstResult {
  readonly part: 'burst'
  readonly groups: number
  readonly pacedMs: number
  readonly atOnceMs: number
}

export function measureBurst(library: Library): Promise<BurstResult> {
  return withWorkspace(async (start) => {
    const { cluster } = await startCluster(start, library)
    const { nodes, groups } = cluster
    const writeAll = async (inFlight: number): Promise<number> => {
      await waitUntilQuiesced(nodes, groups)
      const startedAt = performance.now()
      await nodes[0]?.request(`write-all 0 1 ${inFlight}`, parseObject)
      return Math.round(performance.now() - startedAt)
    }
    const result = { groups, pacedMs: await writeAll(64), atOnceMs: await writeAll(groups) }
    await waitUntilQuiesced(nodes, groups)
    await cluster.waitForIdenticalStates('both writes', ({ commands }) => commands >= 2 * groups)
    return { part: 'burst', ...result }
  })
}

export function burstRows({ groups, pacedMs, atOnceMs }: BurstResult): Row[] {
  return [{ 'a write to each of': `${groups} groups`, 'paced ms': pacedMs, 'at once ms': atOnceMs }]
}
