import { expect, test } from 'vitest'
import { CrashExplorer } from './crash-explorer.ts'
import { workload } from './workload.ts'

const statesPerPoint = Number(process.env['QUORATE_CRASH_STATES'] ?? 20)

test.each([
  { segmentSize: 8192, minTorn: 1, rotationFailureInterval: 2 },
  { segmentSize: 32_768, minTorn: 15, rotationFailureInterval: Infinity },
])(
  'recovers from power loss at every disk call, with segments of $segmentSize bytes',
  ({ minTorn, ...options }) => {
    const explorer = new CrashExplorer({ ...options, statesPerPoint, recoveryCrashInterval: 16 })
    explorer.run(workload)
    expect(explorer.crashPoints).toBeGreaterThan(100)
    expect(explorer.tornTails).toBeGreaterThanOrEqual(minTorn)
  },
)
