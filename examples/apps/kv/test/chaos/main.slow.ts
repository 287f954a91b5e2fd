import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { freeBasePort } from '../../../../../tools/support/ports.ts'
import { TestProcess } from '../../../../../tools/support/processes.ts'
import { temporaryDirectory } from '../../../../../tools/support/temporary.ts'
import { expectExit, runFromSource, stubServer } from '../support/cluster.ts'

test.each(['chaos', 'chaos --leases'])('passes a short run of %s and writes its history', async (command) => {
  const history = join(temporaryDirectory(), 'history.ndjson')
  const { code, output } = await runFromSource(
    `${command} --minutes=0.15 --nodes=3 --clients=8 --seed=1 --history=${history} --json`,
  )
  expect(code, output).toBe(0)
  const report = JSON.parse(output) as Record<string, unknown>
  expect(report).toMatchObject({ verdict: 'linearizable', recoveryError: null, unexpectedExits: [] })
  expect(report['acknowledged']).toBeGreaterThan(50)
  expect(report['totalFaults']).toBeGreaterThan(0)

  const checker = new TestProcess([
    '--import',
    'tsx',
    'tools/chaos/linearizability/main.ts',
    history,
    '--json',
  ])
  expect(await checker.exited, checker.output).toBe(0)
  const verdict = JSON.parse(checker.output) as Record<string, unknown>
  expect(verdict).toMatchObject({ verdict: 'linearizable', keys: report['keys'] })
  expect(verdict['operations']).toBeGreaterThanOrEqual(report['acknowledged'] as number)
})

test('detects stale reads', async () => {
  const result = await runFromSource('chaos --stale-reads --minutes=0.25 --seed=1')
  expectExit(result, 1, 'FAIL: the history is not linearizable')
})

test('exits with 2 before the run if the history cannot be written', async () => {
  const history = join(temporaryDirectory(), 'missing', 'history.ndjson')
  expectExit(await runFromSource(`chaos --minutes=60 --history=${history}`), 2, 'ENOENT')
})

test('exits with 2 if a node cannot start', async () => {
  const port = await freeBasePort(3)
  await stubServer({}, port)
  expectExit(
    await runFromSource(`chaos --nodes=3 --port=${port}`),
    2,
    'node n1 cannot start: listen EADDRINUSE',
  )
})

test('passes a short soak and removes its data', async () => {
  const directory = temporaryDirectory()
  const soak = 'soak --minutes=0 --events=kill-leader,deploy,backup --keys=2000'
  expectExit(await runFromSource(soak, directory), 0, 'PASS: each acknowledged write was applied once')
  expect(readdirSync(directory).filter((name) => name.startsWith('quorate'))).toEqual([])
})

test('detects repeated transfers in a soak', async () => {
  const soak = 'soak --minutes=0 --events=kill-leader --rounds=20 --keys=10 --repeat-transfers'
  expectExit(await runFromSource(soak), 1, /^FAIL: transfer \d+ was applied twice$/m)
})
