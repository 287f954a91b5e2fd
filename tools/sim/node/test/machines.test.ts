import { expect, test } from 'vitest'
import { randomConfig } from '../config.ts'
import { checkRun } from './seeds.ts'

test('a simulated cluster with locks, jobs, watches, clients and the default options satisfies every invariant', async () => {
  const orchestrator = { isPersistent: true, zones: [], rounds: 0 }
  const config = { ...randomConfig(22, ['drop']), voters: 3, faultPhaseMs: 3_000, orchestrator }
  expect(config).toMatchObject({ machine: 'machines', hasDefaults: true })
  const { coverage } = await checkRun(config)
  const reached = [
    'client connected',
    'lock granted',
    'slot run',
    'watcher resumed from another member',
    'calls succeeded during the faults',
  ]
  expect([...coverage.keys()]).toEqual(expect.arrayContaining(reached))
})
