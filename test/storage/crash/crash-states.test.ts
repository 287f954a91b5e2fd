import { expect, test } from 'vitest'
import { CrashExplorer } from './crash-explorer.ts'
import { workload } from './workload.ts'

test.each([
  { segmentSize: 8192, minTorn: 1, rotationFailureInterval: 2 },
  { segmentSize: 32_768, minTorn: 15, rotationFailureInterval: Infinity },
])(
  'recovers from power loss at every disk call, with segments of $segmentSize bytes',
  ({ minTorn, ...options }) => {
    const explorer = new CrashExplorer({ ...options, statesPerPoint: 5, recoveryCrashInterval: 128 })
    explorer.run(workload)
    expect(explorer.crashPoints).toBeGreaterThan(100)
    expect(explorer.tornTails).toBeGreaterThanOrEqual(minTorn)
  },
)
