import { expect, it, vi } from 'vitest'
import { coreBenchmark, type CoreResult } from './core.bench.ts'
import { reportTargets } from './report.ts'

it.each([
  [0, 2500, 'met'],
  [1, 2501, 'MISSED'],
])('returns exit code %i for %i bytes per entry, regardless of throughput', (code, bytesPerEntry, status) => {
  const result = { inFlight: 1, coalesceAppends: true, entriesPerSecond: 1, bytesPerEntry } as CoreResult
  const print = vi.fn<(text: string) => void>()
  expect(reportTargets(coreBenchmark.targets?.(result) ?? [], print)).toBe(code)
  expect(print).toHaveBeenCalledWith(expect.stringContaining(status))
})
