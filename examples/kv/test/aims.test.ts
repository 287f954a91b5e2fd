/** The verdicts of soak, kills and chaos. */

import { expect, test } from 'vitest'
import { formatAim, killsAims, soakAims } from '../bench/aims.ts'
import type { SoakReport } from '../bench/soak.ts'
import { within } from '../bench/within.ts'
import { isWell } from '../chaos/run.ts'

const good = {
  minutes: 30,
  failed: 0,
  stoodStill: 0,
  surprises: [],
  largestLog: 128,
  memoryGrowthPercent: 5,
  join: null,
}

test.each([
  [{}, 0, /^$/],
  [{ failed: 1 }, 0, /^does not hold: no put/],
  [{ memoryGrowthPercent: 5.1 }, 0, /^does not hold: memory/],
  [{ memoryGrowthPercent: 50, minutes: 1 }, 0, /^not judged: memory.*$/],
  [{ memoryGrowthPercent: 50, join: { timesNormal: 2.9 } }, 500, /^not judged: memory.*$/],
  [{ join: { timesNormal: 3 } }, 500, /does not hold: p99/],
  [{ join: { timesNormal: 0.2 } }, 500, /not judged: p99.*disturbed/],
  [{ largestLog: 256 }, 0, /^does not hold: the log/],
])('a soak with %j', (fields, megabytes, told) => {
  const aims = soakAims({ ...good, ...fields } as unknown as SoakReport, megabytes)
  expect(
    aims
      .filter(({ holds }) => holds !== true)
      .map(formatAim)
      .join('\n'),
  ).toMatch(told)
})

test('kills are judged by the election timeout', () => {
  const report = { kills: 9, min: 1, p50: 1, max: 900, puts: 9, surprises: [] }
  const holds = (p95: number, electionTimeoutMs: number) =>
    killsAims({ ...report, p95 }, electionTimeoutMs).at(-1)?.holds
  expect([holds(800, 150), holds(801, 150), holds(801, 500)]).toEqual([true, false, true])
})

test('writes that never go on are waited for until the time is over, or Ctrl-C', async () => {
  const never = new Promise(() => {})
  expect(await within(never, 1, new AbortController().signal)).toBeNull()
  expect(await within(never, 1e6, AbortSignal.timeout(1))).toBeNull()
})

test('chaos in which nothing was done has not passed', () => {
  const run = { verdict: 'linearizable', allEqual: true, surprises: [] } as const
  expect([0, 1].map((acknowledged) => isWell({ ...run, acknowledged }))).toEqual([false, true])
})
