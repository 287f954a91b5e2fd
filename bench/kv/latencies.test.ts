import { expect, test } from 'vitest'
import { Latencies } from './latencies.ts'
import { baselineP99 } from './soak.ts'

test('computes percentiles to within 0.1%', () => {
  const latencies = new Latencies()
  for (let i = 1; i <= 1000; i++) latencies.record(i / 10)
  for (const percent of [50, 99, 100]) {
    expect(latencies.percentile(percent)).toBeGreaterThanOrEqual(percent)
    expect(latencies.percentile(percent)).toBeLessThanOrEqual(percent * 1.001)
  }
})

test('handles an empty histogram and a latency of zero', () => {
  const latencies = new Latencies()
  expect(latencies.summary()).toEqual({ p50: 0, p99: 0, max: 0 })
  latencies.record(0)
  expect([latencies.count, latencies.percentile(100)]).toEqual([1, 0])
})

test('includes periodic bursts in the baseline of a long window', () => {
  // In every fourth interval, 5% of the writes take 80 ms instead of 5 ms.
  const intervals = Array.from({ length: 40 }, (_, index) => {
    const latencies = new Latencies()
    for (let i = 0; i < 1000; i++) latencies.record(index % 4 === 0 && i < 50 ? 80 : 5)
    return latencies
  })
  expect(baselineP99(intervals, 1)).toBeCloseTo(5, 0)
  expect(baselineP99(intervals, 20)).toBeCloseTo(80, 0)
  expect(baselineP99(intervals, 100)).toBeCloseTo(80, 0)
})
