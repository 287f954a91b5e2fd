import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { TestProcess } from '../../../../../tools/support/processes.ts'
import { type Counters, latencyBounds } from '../../api.ts'
import { formatDashboard, health, sparkline } from '../../cli/dashboard.ts'
import { Sampler, summarize } from '../../cli/sampler.ts'
import { bundle, eventually, expectExit, run, TestCluster } from '../support/cluster.ts'
import { nodeStatus, reachable, unreachable } from '../support/node-status.ts'

function counters(latenciesMs: readonly number[]): Counters {
  const latencyBuckets = latencyBounds.map((bound) => latenciesMs.filter((ms) => ms / 1000 <= bound).length)
  const latencySeconds = latenciesMs.reduce((sum, ms) => sum + ms / 1000, 0)
  return {
    elections: 0,
    requests: latenciesMs.length,
    latencySeconds,
    latencyBuckets,
    sent: {},
    received: {},
  }
}

test('derives rates and latencies from two readings, counting a restarted node from zero', () => {
  const sampler = new Sampler()
  const latencies = Array.from({ length: 97 }, (_, i) => (i < 95 ? 2 : 50))
  sampler.add(
    [1, 2].map((id) => nodeStatus(id, { counters: counters([1000]) })),
    0,
  )
  const restarted = nodeStatus(2, { startedAt: 2, counters: counters([2, 2, 2]) })
  sampler.add([nodeStatus(1, { commit: 60, counters: counters([1000, ...latencies]) }), restarted], 500)
  const { p50, p99, average, ...rates } = summarize(sampler.samples)
  expect(rates).toMatchObject({ operationsPerSecond: 200, committedPerSecond: 100, elections: 0 })
  expect(average).toBeCloseTo(2.96)
  // Quantiles are rounded up to the next bucket bound.
  for (const ratio of [p50! / 2, p99! / 50]) {
    expect(ratio).toBeGreaterThanOrEqual(1)
    expect(ratio).toBeLessThan(1.26)
  }
})

test('shows the last minute, and counts silently lost messages as failures', () => {
  const sampler = new Sampler()
  for (let second = 0; second < 100; second++) {
    const node = (id: number, peer: number, received: number) =>
      nodeStatus(id, {
        commit: 20 * second,
        counters: {
          ...counters(Array.from({ length: second }, () => 2)),
          // Only the second election is within the last minute.
          elections: id === 1 ? [10, 90].filter((time) => time <= second).length : 0,
          sent: { [peer]: 10 * second },
          received: { [peer]: received },
        },
      })
    sampler.add([node(1, 2, 0), node(2, 1, 9 * second)], second * 1000)
  }
  const nodes = [reachable(1), reachable(2), unreachable(3)]
  const lines = formatDashboard(nodes, sampler.samples, new Date('2030-01-02T03:04:05Z'), 70)
  expect(lines.join('\n')).toMatchInlineSnapshot(`
    "quorate kv · DEGRADED · term 3 · 2030-01-02 03:04:05 UTC
    3 nodes: 1 leader · 1 follower · 0 candidates · 1 unreachable
    2 of 3 nodes reachable; node n1 is leader in term 3

    node  http            role         term  commit  applied  log  keys
    n1    127.0.0.1:8001  leader       3     10      10       10   4
    n2    127.0.0.1:8002  follower     3     10      10       10   4
    n3    127.0.0.1:8003  unreachable

                                                             now last 60 s
    ops/s       ███████████████████████████████████████        2         2
    latency avg ███████████████████████████████████████     2 ms      2 ms
    latency p50 ███████████████████████████████████████   2.3 ms    2.3 ms
    latency p99 ███████████████████████████████████████   2.3 ms    2.3 ms
    elections                                █                 0         1
    committed/s ███████████████████████████████████████       20        20
    RPC success ███████████████████████████████████████    45.0%     45.0%

    In the last 60 s: 120 operations, 1,200 entries committed, 1 election"
  `)
})

test.each([
  ['its data', { commit: 900 }, 1010],
  ['empty directories', { clusterId: 'new', commit: 5 }, 15],
  ['a backup', { clusterId: 'new', commit: 1e9 }, 1e9 + 10],
])('measures the commit rate after the cluster restarts from %s', (_, restarted, commit) => {
  const sampler = new Sampler()
  sampler.add([nodeStatus(1, { commit: 1000 })], 0)
  sampler.add([], 1000)
  sampler.add([nodeStatus(1, { startedAt: 2, ...restarted })], 2000)
  sampler.add([nodeStatus(1, { startedAt: 2, ...restarted, commit })], 3000)
  expect(sampler.samples.map(({ committed }) => committed)).toEqual([0, 0, 10])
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
  ['DEGRADED', 'the client reaches only the leader', [reachable(1), unreachable(2), unreachable(3)]],
  ['UNREACHABLE', 'no node responds', [unreachable(1)]],
  ['NO QUORUM', 'a node reports it', [reachable(1, { leader: null, health: 'no-quorum' }), unreachable(2)]],
  [
    'NO LEADER',
    'only one node is cut off',
    [reachable(2), reachable(3, { leader: null, health: 'no-quorum' })],
  ],
])('reports %s when %s', (expected, _, nodes) => {
  expect(health(nodes)).toBe(expected)
})

test('fits the terminal width without truncating a PID', () => {
  for (let columns = 40; columns < 100; columns++) {
    const lines = formatDashboard([reachable(1)], [], new Date(), columns)
    expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(columns)
    expect(lines[5]).not.toMatch(/MiB +\d{1,4}$/)
  }
  expect(formatDashboard([reachable(1)], [], new Date(), 120)[5]).toMatch(/MiB +14895 +ready +4d2c09be71a53$/)
})

test('scales a sparkline to its maximum', () => {
  expect(sparkline([0, 1, 2, 4, null])).toBe(' ▂▄█ ')
})

describe('the command', async () => {
  const cluster = await TestCluster.create(1, 0, afterAll)
  beforeAll(() => cluster.startAll())

  test('prints one plain line per second without a terminal', async () => {
    const result = await run('watch', '--endpoints', cluster.endpoints, '--seconds=2')
    expectExit(
      result,
      0,
      /^(\S+Z {2}HEALTHY · 1 leader · 0 followers · 0 candidates · 0 unreachable .* ops\/s.*\n){2}$/,
    )
    expect(result.output).not.toContain('\u001B')
  })

  test.for([
    ['q', 'q'],
    ['Ctrl-C', '\u0003'],
  ] as const)('quits on %s and restores the terminal', async ([, key], { skip }) => {
    skip(process.platform !== 'linux', 'requires script from util-linux')
    const commands = `stty rows 24 cols 80; "${process.execPath}" "${bundle}" watch --endpoints ${cluster.endpoints}; echo exit $?; stty -a`
    // `script` runs the commands in a pseudo-terminal.
    const terminal = new TestProcess([], {
      commandPrefix: ['sh', '-c', 'exec script -qc "$0" /dev/null', commands],
    })
    onTestFinished(async () => void (await terminal.kill()))
    await eventually(
      () => terminal.output.includes('Press q to quit'),
      () => terminal.output,
    )
    terminal.child.stdin.write(key)
    await terminal.exited
    const [screen, after] = terminal.output.split('\u001B[?25h\u001B[?1049l')
    expect(screen).toContain('HEALTHY')
    expect(after).toMatch(/^exit 0\r\n[^]* icanon [^]*\secho /)
  })
})
