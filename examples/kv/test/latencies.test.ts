import { describe, expect, test } from 'vitest'
import { Latencies } from '../bench/measure.ts'
import { usualP99 } from '../bench/soak.ts'

describe('latencies', () => {
  test('are told by what shares of them were not above, to one part in a thousand', () => {
    const latencies = new Latencies()
    for (let i = 1; i <= 1000; i++) latencies.add(i / 10, true)
    expect(latencies.count).toBe(1000)

    const quantiles = latencies.quantiles(0.5, 0.99, 1)
    for (const [i, expected] of [50, 99, 100].entries()) {
      expect(quantiles[i]).toBeGreaterThanOrEqual(expected)
      expect(quantiles[i]).toBeLessThanOrEqual(expected * 1.001)
    }
  })

  test('count what was answered, and by itself what was not', () => {
    const latencies = new Latencies()
    latencies.add(0, true)
    latencies.add(5, false)
    expect([latencies.count, latencies.failed]).toEqual([1, 1])
    expect(latencies.quantiles(1)).toEqual([0])
  })

  test('are 0 without any', () => {
    expect(new Latencies().quantiles(0.5, 1)).toEqual([0, 0])
  })
})

test('what is usual is said of a time as long as the one that it is compared with: bursts are in it', () => {
  // Every fourth second has fifty writes in a thousand that take 80 ms in place of 5.
  const samples = Array.from({ length: 40 }, (_, second) => {
    const one = new Latencies()
    for (let i = 0; i < 1000; i++) one.add(second % 4 === 0 && i < 50 ? 80 : 5, true)
    return one
  })
  expect(usualP99(samples, 1)).toBeCloseTo(5, 0)
  expect(usualP99(samples, 20)).toBeCloseTo(80, 0)
  expect(usualP99(samples, 100)).toBeCloseTo(80, 0)
})
