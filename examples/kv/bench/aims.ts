/** What a soak and the kills of a leader are to show, and whether they do. */

import type { KillsReport } from './kills.ts'
import type { SoakReport } from './soak.ts'

/** Something that should be so. */
export interface Aim {
  readonly what: string
  /** `null` if this run cannot tell. */
  readonly holds: boolean | null
}

/** In a shorter run the heap is still finding its size when the early samples are taken. */
const memoryMinutes = 10

/** MiB: a file of the log, and the commands after which a snapshot is due at the latest. Both are defaults. */
const segment = 64
const everyBytes = 64

export function soakAims(report: SoakReport, joinMegabytes: number): readonly Aim[] {
  const { failed, stoodStill, surprises, largestLog, join } = report
  const limit = logLimit(joinMegabytes)
  return [
    { what: 'no put fails', holds: failed === 0 },
    { what: 'nodes and writes go on all the time', holds: stoodStill === 0 && surprises.length === 0 },
    memoryAim(report, joinMegabytes),
    {
      what: `the log stays within the ${limit} MiB that the snapshot policy allows`,
      holds: largestLog <= limit,
    },
    ...(joinMegabytes > 0 ? [joinerAim(join)] : []),
  ]
}

function joinerAim(join: SoakReport['join']): Aim {
  const what = 'p99 with a joiner is below 3 times normal'
  if (join === null) return { what, holds: null }
  // No joiner makes writes that much faster: beside such a "normal" anything would pass.
  if (join.timesNormal < 0.5)
    return { what: `${what} (something disturbed the time before it came: run it again)`, holds: null }
  return { what, holds: join.timesNormal < 3 }
}

function memoryAim({ minutes, memoryGrowthPercent }: SoakReport, joinMegabytes: number): Aim {
  const what = 'memory grows by at most 5 %'
  if (joinMegabytes > 0) return { what: `${what} (with a joiner snapshots are put off)`, holds: null }
  if (minutes < memoryMinutes)
    return { what: `${what} (that takes a run of ${memoryMinutes} minutes)`, holds: null }
  return { what, holds: memoryGrowthPercent <= 5 }
}

/**
 * In MiB. The 10,000 puts between two snapshots fit into one file many times. With a joiner it goes by bytes, or a quarter of the state:
 * twice that for what is around the commands, and what was put first may still be there.
 */
function logLimit(joinMegabytes: number): number {
  const entries = joinMegabytes === 0 ? segment : joinMegabytes + 2 * Math.max(everyBytes, joinMegabytes / 4)
  // Files go only as a whole, and a new one has its full size before it is used.
  return (Math.ceil(entries / segment) + 2) * segment
}

/** @param electionTimeoutMs - the shortest election timeout; the longest is twice that */
export function killsAims({ kills, p95, surprises }: KillsReport, electionTimeoutMs: number): readonly Aim[] {
  const longest = 2 * electionTimeoutMs
  const limit = 2 * longest + 200
  return [
    { what: 'the cluster comes back after each kill', holds: surprises.length === 0 },
    { what: `95 % within 2 x ${longest} + 200 = ${limit} ms`, holds: kills === 0 ? null : p95 <= limit },
  ]
}

/** For people. */
export function formatAim({ what, holds }: Aim): string {
  return `${holds === null ? 'not judged' : holds ? 'holds' : 'does not hold'}: ${what}`
}
