import { expect, test } from 'vitest'
import { type Counters, latencyBounds } from '../../api.ts'
import { formatDashboard, formatHealth, sparkline } from '../../cli/dashboard.ts'
import { Sampler } from '../../cli/sampler.ts'
import { expectExit, run, TestCluster } from '../support/cluster.ts'
import { nodeStatus, reachable, unreachable } from '../support/node-status.ts'

function counters(latenciesMs: readonly number[]): Counters {
  const latencyBuckets = latencyBounds.map((bound) => latenciesMs.filter((ms) => ms / 1000 <= bound).length)
  return { elections: 0, requests: latenciesMs.length, latencyBuckets, sent: {}, received: {} }
}

test('derives rates and latencies from two readings, ignoring a restarted node', () => {
  const sampler = new Sampler()
  const latencies = Array.from({ length: 100 }, (_, i) => (i < 98 ? 2 : 50))
  sampler.add(
    [1, 2].map((id) => nodeStatus(id, { counters: counters([1000]) })),
    0,
  )
  const restarted = nodeStatus(2, { uptimeSeconds: 0, counters: counters([1, 1, 1]) })
  sampler.add([nodeStatus(1, { commit: 60, counters: counters([1000, ...latencies]) }), restarted], 500)
  expect(sampler.samples).toMatchObject([{ operationsPerSecond: 200, committedPerSecond: 100, elections: 0 }])
  const { p50, p99 } = sampler.samples[0]!
  // Quantiles are rounded up to the next bucket bound.
  for (const ratio of [p50! / 2, p99! / 50]) {
    expect(ratio).toBeGreaterThanOrEqual(1)
    expect(ratio).toBeLessThan(1.26)
  }
})

test('counts silently lost messages as failures and charts the last minute', () => {
  const sampler = new Sampler()
  for (let second = 0; second < 70; second++) {
    const node = (id: number, peer: number, received: number) =>
      nodeStatus(id, {
        counters: { ...counters([]), sent: { [peer]: 10 * second }, received: { [peer]: received } },
      })
    sampler.add([node(1, 2, 0), node(2, 1, 9 * second)], second * 1000)
  }
  expect(sampler.samples).toHaveLength(60)
  expect(sampler.samples[0]?.p50).toBeNull()
  expect(formatDashboard([], sampler.samples, 80).at(-1)).toBe(`RPC success ${'█'.repeat(60)}   45.0%`)
})

const majority = [reachable(1), reachable(2)]

test.each([
  ['HEALTHY', 'all nodes follow the leader', [...majority, reachable(3)]],
  ['HEALTHY', 'a node is waiting to join', [...majority, reachable(3), reachable(4, { leader: null })]],
  ['DEGRADED', 'a voter is down', [...majority, unreachable(3)]],
  ['DEGRADED', 'a learner is down', [reachable(1, { voters: ['n1'], learners: ['n2'] }), unreachable(2)]],
  ['DEGRADED', 'a node is campaigning', [...majority, reachable(3, { role: 'pre-candidate', leader: null })]],
  ['DEGRADED', 'there is a stale leader', [...majority, reachable(3, { leader: 'n3', term: 2 })]],
  ['NO LEADER', 'only followers respond', [reachable(2), reachable(3)]],
  ['NO QUORUM', 'two voters are down', [reachable(1), unreachable(2), unreachable(3)]],
  [
    'NO QUORUM',
    'one voter and two learners respond',
    [1, 4, 5].map((id) => reachable(id, { learners: ['n4', 'n5'] })),
  ],
])('reports %s when %s', (health, _, nodes) => {
  expect(formatHealth(nodes).split(' · ')[0]).toBe(health)
})

test('fits the terminal width without truncating a PID', () => {
  for (let columns = 40; columns < 100; columns++) {
    const lines = formatDashboard([reachable(1)], [], columns)
    expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(columns)
    expect(lines[4]).not.toMatch(/MiB +\d{1,4}$/)
  }
  expect(formatDashboard([reachable(1)], [], 120)[4]).toMatch(/MiB +14895 +ready +4d2c09be71a53$/)
})

test('scales a sparkline to its maximum', () => {
  expect(sparkline([0, 1, 2, 4, null])).toBe(' ▂▄█ ')
})

test('prints one plain line per second without a terminal', async () => {
  const cluster = await TestCluster.start(1)
  const result = await run('watch', '--endpoints', cluster.endpoints, '--seconds=2')
  expectExit(
    result,
    0,
    /^(\S+Z {2}HEALTHY · 1 leader · 0 followers · 0 candidates · 0 unreachable .* ops\/s.*\n){2}$/,
  )
  expect(result.output).not.toContain('\u001B')
})
