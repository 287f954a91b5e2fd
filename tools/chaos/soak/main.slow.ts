import { readdirSync } from 'node:fs'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary.ts'
import {
  expectExit,
  randomBasePort,
  runFromSource,
  stubServer,
} from '../../../examples/kv/test/support/cluster.ts'
import type { FailoverReport } from './failover.ts'
import type { SoakReport } from './soak.ts'

const shortSoak = '--minutes=0.03 --rate=50 --connections=3'

async function soak<Report>(args: string): Promise<Report> {
  const { code, output } = await runFromSource(`soak ${args} --json --port=${randomBasePort()}`)
  // Timing checks may fail on a loaded machine, but the exit code must agree with them.
  expect(code, output).toBe(output.includes('"FAIL"') ? 1 : 0)
  return JSON.parse(/^\{.*/m.exec(output)![0]) as Report
}

test('measures the outage after a leader is killed', async () => {
  const report = await soak<FailoverReport>('--kills=2 --connections=4')
  expect(report).toMatchObject({ kills: 2, errors: [] })
  // The outage includes most of an election timeout.
  expect(report.p50).toBeGreaterThan(50)
})

test('adds a node at the end of a soak', async () => {
  const report = await soak<SoakReport>(`${shortSoak} --join-mb=1`)
  expect(report).toMatchObject({ stalledSamples: 0, errors: [] })
  expect(report.samples.length).toBeGreaterThan(0)
  expect(report.join).not.toBeNull()
})

test('removes its data after a successful run', async () => {
  const directory = temporaryDirectory()
  expectExit(
    await runFromSource(`soak ${shortSoak} --port=${randomBasePort()}`, directory),
    0,
    'PASS: no put fails',
  )
  expect(readdirSync(directory).filter((name) => name.startsWith('quorate'))).toEqual([])
})

test.each([
  ['--kills=1', 1],
  [`${shortSoak} --join-mb=1`, 4],
])('%s exits with 2 if node %i cannot start', async (args, id) => {
  const port = randomBasePort()
  await stubServer({}, port + id - 1)
  expectExit(
    await runFromSource(`soak ${args} --port=${port}`),
    2,
    `node n${id} cannot start: listen EADDRINUSE`,
  )
})
