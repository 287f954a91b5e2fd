import { expect, test } from 'vitest'
import { CrashExplorer } from './crash-explorer.ts'
import { workload } from './workload.ts'

const statesPerPoint = Number(process.env['QUORATE_CRASH_STATES'] ?? 20)

test.each([
  { segmentSize: 8192, minTorn: 1 },
  { segmentSize: 32_768, minTorn: 15 },
])(
  'recovers from power loss at every disk call, with segments of $segmentSize bytes',
  ({ segmentSize, minTorn }) => {
    const explorer = new CrashExplorer({ segmentSize, statesPerPoint, recoveryCrashInterval: 16 })
    explorer.run(workload)
    expect(explorer.crashPoints).toBeGreaterThan(100)
    expect(explorer.tornTails).toBeGreaterThanOrEqual(minTorn)
  },
)
