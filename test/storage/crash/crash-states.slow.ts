import { expect, test } from 'vitest'
import { CrashExplorer } from './crash-explorer.ts'
import { workload } from './workload.ts'

const statesPerPoint = Number(process.env['QUORATE_CRASH_STATES'] ?? 20)

test.each([
  { segmentSize: 8192, maxInFlight: 1, minTorn: 1, rotationFailureInterval: 2 },
  { segmentSize: 32_768, maxInFlight: 1, minTorn: 15, rotationFailureInterval: Infinity },
  { segmentSize: 8192, maxInFlight: 3, minTorn: 1, rotationFailureInterval: 3 },
  { segmentSize: 32_768, maxInFlight: 4, minTorn: 5, rotationFailureInterval: Infinity },
])(
  'recovers from power loss at every disk call, with segments of $segmentSize bytes and $maxInFlight writes in flight',
  async ({ minTorn, ...options }) => {
    const explorer = new CrashExplorer({ ...options, statesPerPoint, recoveryCrashInterval: 16 })
    await explorer.run(workload)
    expect(explorer.crashPoints).toBeGreaterThan(options.maxInFlight === 1 ? 100 : 60)
    expect(explorer.sharedRecords).toBeGreaterThanOrEqual(options.maxInFlight === 1 ? 0 : 5)
    expect(explorer.tornTails).toBeGreaterThanOrEqual(minTorn)
  },
)
