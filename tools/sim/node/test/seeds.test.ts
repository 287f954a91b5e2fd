import { describe, expect, test } from 'vitest'
import { configOf, randomConfig } from '../config.ts'
import { checkRun } from './seeds.ts'

describe('a simulated cluster satisfies every invariant', () => {
  test.each([
    ['async', 1],
    ['disk', 2],
  ] as const)('with the %s state machine', async (machine, seed) => {
    const { calls } = await checkRun(configOf(seed, 2, machine))
    expect(calls.succeeded).toBeGreaterThan(0)
  })
})

test.each([1, 5_001, 2 ** 31])(
  'of 100 seeds from %d, a quarter have machines and a quarter the defaults',
  (first) => {
    const configs = Array.from({ length: 100 }, (_, i) => randomConfig(first + i)).filter(
      ({ load }) => load === null,
    )
    expect(configs.filter(({ machine }) => machine === 'machines').length).toBeGreaterThanOrEqual(25)
    expect(configs.filter(({ hasDefaults }) => hasDefaults).length).toBeGreaterThanOrEqual(25)
    expect(configs.some(({ disturbsFormation }) => disturbsFormation)).toBe(true)
  },
)
