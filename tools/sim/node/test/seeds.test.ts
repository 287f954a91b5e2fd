import { describe, expect, test } from 'vitest'
import { configOf, randomConfig } from '../config.ts'
import { builtInApplication } from '../counters.ts'
import { run } from '../run.ts'
import { checkRun } from './seeds.ts'

describe('a simulated cluster satisfies every invariant', () => {
  test.each([
    ['async', 1, { hasDefaults: false }],
    ['disk', 18, { hasDefaults: true, node: { leases: true } }],
  ] as const)('with the %s state machine', async (machine, seed, settings) => {
    const { calls, config, faults } = await checkRun(configOf(seed, 2, machine))
    expect(calls.succeeded).toBeGreaterThan(0)

    // A change to the simulator can give a seed a run that tests little. Choose another seed then.
    expect(config).toMatchObject(settings)
    expect(config.voters).toBeGreaterThanOrEqual(3)
    expect(faults.size).toBeGreaterThanOrEqual(3)
  })
})

test('a revocation that times out behind the backlog of five overloaded members succeeds when retried', async () => {
  const config = configOf(3_012_522_675, 10)
  expect(config).toMatchObject({ load: 'slowApply', voters: 5, applyMs: 40 })
  const { failure, exemptions } = await run(config, builtInApplication(config))
  expect(failure).toBeNull()
  expect(exemptions).toContain('load: revoke() retried behind a backlog')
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
