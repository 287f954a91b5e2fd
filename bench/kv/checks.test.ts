import { expect, test } from 'vitest'
import { checkFailover, checkSoak, formatCheck } from './checks.ts'
import type { SoakReport } from './soak.ts'

const passing = {
  minutes: 30,
  failed: 0,
  stalledSamples: 0,
  errors: [],
  maxWalMiB: 128,
  memoryGrowthPercent: 5,
  join: null,
}

test.each([
  [{}, 0, /^$/],
  [{ failed: 1 }, 0, /^FAIL: no put/],
  [{ memoryGrowthPercent: 5.1 }, 0, /^FAIL: memory/],
  [{ memoryGrowthPercent: 50, minutes: 1 }, 0, /^SKIP: memory.*$/],
  [{ memoryGrowthPercent: 50, join: { p99Ratio: 2.9 } }, 500, /^SKIP: memory.*$/],
  [{ join: { p99Ratio: 3 } }, 500, /FAIL: p99/],
  [{ join: { p99Ratio: 0.2 } }, 500, /SKIP: p99.*noisy/],
  [{ maxWalMiB: 256 }, 0, /^FAIL: the WAL/],
])('evaluates a soak report with %j', (overrides, joinMb, expected) => {
  const checks = checkSoak({ ...passing, ...overrides } as unknown as SoakReport, joinMb)
  const lines = checks.filter(({ result }) => result !== 'PASS').map(formatCheck)
  expect(lines.join('\n')).toMatch(expected)
})

test('scales the failover limit with the election timeout', () => {
  const result = (p95: number, electionTimeoutMs: number) =>
    checkFailover({ kills: 9, p50: 1, p95, max: 900, puts: 9, errors: [] }, electionTimeoutMs).at(-1)?.result
  expect([result(800, 150), result(801, 150), result(801, 500)]).toEqual(['PASS', 'FAIL', 'PASS'])
})
