/** Measures what idle groups cost. Each group has applied one command. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Hello } from '../worker.ts'
import { startCluster, type StartedCluster } from '../node/cluster.ts'
import type { Library } from '../node/libraries.ts'
import { withWorkspace } from '../node/workspace.ts'
import type { Row } from '../report.ts'
import { measureUsage, type Usage } from './usage.ts'

export interface IdleSchedule {
  /** The time between the last request and the measurement. */
  readonly settleMs: number
  readonly windowMs: number
}

export interface IdleResult {
  readonly part: 'idle'
  readonly groups: number
  readonly libraries: readonly (Hello & Usage & { readonly library: string })[]
}

/** dragonboat quiesces after 20 election timeouts without activity. The rest is a margin. */
const dragonboatQuiesceMs = 25_000

/** Measures all libraries during the same period. */
export function measureIdle(
  libraries: readonly Library[],
  groups: number,
  { settleMs, windowMs }: IdleSchedule,
): Promise<IdleResult> {
  return withWorkspace(async (start) => {
    const clusters: (StartedCluster & { library: string })[] = []
    for (const library of libraries)
      clusters.push({ library: library.name, ...(await startCluster(start, library)) })
    const hasDragonboat = libraries.some(({ name }) => name === 'dragonboat')
    await sleep(Math.max(settleMs, hasDragonboat ? dragonboatQuiesceMs : 0))
    const results = await Promise.all(
      clusters.map(async ({ library, hello, cluster }) => {
        const usage = await measureUsage(cluster.nodes, windowMs)
        return { library, ...hello, ...usage }
      }),
    )
    // A group that has lost its leader would be cheap for the wrong reason.
    for (const { cluster } of clusters) await cluster.run({ inFlight: groups, payloadBytes: 100 }, 0)
    return { part: 'idle', groups, libraries: results }
  })
}

export function usageColumns(usage: Usage): Row {
  return {
    'CPU %': usage.cpuPercent,
    'RSS MB': usage.rssMegabytes,
    descriptors: usage.descriptors,
    'written B/s': usage.writtenBytesPerSecond,
  }
}

export function idleRows({ groups, libraries }: IdleResult): Row[] {
  return libraries.map(({ library, version, ...usage }) => ({
    'idle groups': groups,
    'per process': `${library} ${version}`,
    ...usageColumns(usage),
  }))
}
