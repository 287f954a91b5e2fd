import { expect, test } from 'vitest'
import {
  expectExit,
  randomBasePort,
  runFromSource,
  stubServer,
} from '../../examples/kv/test/support/cluster.ts'

test('passes a short chaos run', async () => {
  const { code, output } = await runFromSource(
    `chaos --minutes=0.15 --nodes=3 --clients=8 --seed=1 --json --port=${randomBasePort()}`,
  )
  expect(code, output).toBe(0)
  const report = JSON.parse(output) as Record<string, unknown>
  expect(report).toMatchObject({ verdict: 'linearizable', converged: true, unexpectedExits: [] })
  expect(report['acknowledged']).toBeGreaterThan(50)
  expect(report['totalFaults']).toBeGreaterThan(0)
})

test('exits with 2 on an invalid option', async () => {
  expectExit(await runFromSource('chaos --minutes=few'), 2, 'Expected a positive number')
})

test('exits with 2 if a node cannot start', async () => {
  const port = randomBasePort()
  await stubServer({}, port + 1)
  expectExit(
    await runFromSource(`chaos --nodes=3 --port=${port}`),
    2,
    'node 1 cannot start: listen EADDRINUSE',
  )
})
