/** Pass criteria of the failover and soak tests. */

import type { FailoverReport } from './failover.ts'
import type { SoakReport } from './soak.ts'

export interface Check {
  readonly result: 'PASS' | 'FAIL' | 'SKIP'
  readonly description: string
}

/** In shorter runs, the heap is still growing to its working size when the baseline is taken. */
const minMemoryMinutes = 10
// The service's defaults for the WAL segment size and the size-based snapshot threshold.
const segmentMiB = 64
const snapshotThresholdMiB = 64

function check(description: string, passed: boolean, skipReason?: string): Check {
  if (skipReason !== undefined) return { result: 'SKIP', description: `${description} (${skipReason})` }
  return { result: passed ? 'PASS' : 'FAIL', description }
}

export function checkFailover({ kills, p95, errors }: FailoverReport, electionTimeoutMs: number): Check[] {
  // Allow two elections at the longest randomized timeout, plus 200 ms.
  const limitMs = 2 * (2 * electionTimeoutMs) + 200
  return [
    check('the cluster recovers after every kill', errors.length === 0),
    check(`p95 outage is at most ${limitMs} ms`, p95 <= limitMs, kills === 0 ? 'no samples' : undefined),
  ]
}

export function checkSoak(report: SoakReport, joinMb: number): Check[] {
  const walLimit = walLimitMiB(joinMb)
  let skipMemory: string | undefined
  if (joinMb > 0) skipMemory = '--join-mb defers snapshots'
  else if (report.minutes < minMemoryMinutes) skipMemory = `needs a run of ${minMemoryMinutes} minutes`
  const checks = [
    check('no put fails', report.failed === 0),
    check('no stalls or node failures', report.stalledSamples === 0 && report.errors.length === 0),
    check('memory grows by at most 5%', report.memoryGrowthPercent <= 5, skipMemory),
    check(`the WAL stays within ${walLimit} MiB`, report.maxWalMiB <= walLimit),
  ]
  if (report.join !== null) {
    const { p99Ratio } = report.join
    // Adding a node cannot halve the latency, so such a ratio indicates a disturbed baseline.
    checks.push(
      check(
        'p99 during catch-up is below 3x baseline',
        p99Ratio < 3,
        p99Ratio < 0.5 ? 'noisy baseline' : undefined,
      ),
    )
  }
  return checks
}

/**
 * Returns the WAL size that the snapshot policy allows. Normally the entries between two snapshots fit
 * in one segment. With --join-mb, a snapshot is due after 64 MiB or a quarter of the state, whichever is
 * larger. That amount is doubled for record overhead, and the preloaded entries may still be retained.
 */
function walLimitMiB(joinMb: number): number {
  const entriesMiB = joinMb === 0 ? segmentMiB : joinMb + 2 * Math.max(snapshotThresholdMiB, joinMb / 4)
  // Add one partly compacted segment and one preallocated segment.
  return (Math.ceil(entriesMiB / segmentMiB) + 2) * segmentMiB
}

export function formatCheck({ result, description }: Check): string {
  return `${result}: ${description}`
}
