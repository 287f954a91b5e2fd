/** Commands that run a cluster of their own under load, for longer than `npm test` may take: `npm run test:slow`. */

import { expect, test } from 'vitest'
import { run } from './processes.ts'

// What README advises for busy machines.
const slow = ['--heartbeat-ms', '100', '--election-ms', '500']

/** Also with all that are counted from it, below the range that the system hands out: another program could have one of them. */
const anyPort = (): number => 20_000 + Math.floor(Math.random() * 10_000)

const reportIn = (output: string): string => /^\{.*/m.exec(output)?.[0] ?? output

test('a little chaos finds nothing wrong, and says how much it has tried', async () => {
  const port = anyPort()
  const args = [
    'chaos',
    '--minutes',
    '0.08',
    '--nodes',
    '3',
    '--clients',
    '8',
    '--port',
    `${port}`,
    ...slow,
    '--seed',
    '1',
  ]
  const { code, output } = await run(...args, '--json')
  const report = JSON.parse(output) as Record<string, unknown>
  expect([code, report['verdict'], report['allEqual'], report['surprises']]).toEqual([
    0,
    'linearizable',
    true,
    [],
  ])
  expect(report['acknowledged']).toBeGreaterThan(50)
  expect(report['totalFaults']).toBeGreaterThan(0)
})

test('a leader is killed under load, and a steady load is kept up, by commands that say what that cost', async () => {
  const port = anyPort()
  const [kills, soak] = await Promise.all([
    run('bench', ...slow, '--kills', '1', '--connections', '4', '--port', `${port}`, '--json'),
    run(
      'bench',
      ...slow,
      ...'--soak --minutes 0.03 --rate 200 --join-mb 1 --json --port'.split(' '),
      `${port + 100}`,
    ),
  ])
  // Whether times hold is up to the machine; that the exit code says so is not.
  for (const { code, output } of [kills, soak]) expect(code).toBe(output.includes('"holds":false') ? 1 : 0)
  const killed = JSON.parse(reportIn(kills.output)) as Record<string, number>
  expect(killed).toMatchObject({ kills: 1, surprises: [] })
  // No election is over sooner than a follower notices that nobody leads.
  expect(killed['p50']).toBeGreaterThan(50)
  const soaked = JSON.parse(reportIn(soak.output)) as { samples: unknown[]; join: Record<string, number> }
  expect(soaked).toMatchObject({ stoodStill: 0, surprises: [] })
  expect(soaked.samples.length).toBeGreaterThan(0)
  expect(soaked.join['seconds']).toBeGreaterThan(0)
})
