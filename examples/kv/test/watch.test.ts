/** The dashboard: what it makes of what the nodes say. */

import { expect, test } from 'vitest'
import type { Seen } from '../commands/cluster.ts'
import { bounds, Meter, quantile } from '../server/meter.ts'
import { Moments } from '../watch/history.ts'
import { bars, dashboard, health, plainLine } from '../watch/screen.ts'
import { Processes, run } from './processes.ts'

/** A node that says this of itself; without a meter it does not answer. */
function seen(id: number, meter: Meter | null, commit = 10, sent = 100): Seen {
  const address = { host: '127.0.0.1', port: 8000 + id }
  if (meter === null) return { id, address, status: null }
  const status = {
    id,
    role: id === 1 ? 'leader' : 'follower',
    leader: 1,
    term: 3,
    commit,
    applied: commit,
    firstIndex: 1,
    lastIndex: commit,
    voters: [1, 2, 3],
    learners: [],
    progress: [],
    keys: 4,
    bytes: 40,
    uptimeSeconds: 1,
    memoryBytes: 2 ** 26,
    peers: [{ id: 3 - id, sentMessages: sent, droppedMessages: sent / 10, receivedMessages: sent }],
    counts: structuredClone(meter.counts),
  }
  return { id, address, status: status as unknown as NonNullable<Seen['status']> }
}

test('rates and latencies come from two looks, and a node that has started again does not count backwards', () => {
  const meter = new Meter()
  const moments = new Moments()
  meter.done('put', 200, 1000)
  moments.add([seen(1, meter), seen(2, new Meter())], 0)
  for (let i = 0; i < 100; i++) meter.done('put', 200, i < 98 ? 2 : 50)
  moments.add([seen(1, meter, 60, 200), seen(2, new Meter(), 60, 50)], 500)
  const [moment, ...more] = moments.list
  expect(more).toEqual([])
  expect(moment).toMatchObject({ operationsPerSecond: 200, committedPerSecond: 100, elections: 0 })
  expect(moment!.p50).toBeGreaterThanOrEqual(2)
  expect(moment!.p50).toBeLessThan(2.6)
  expect(moment!.p99).toBeGreaterThanOrEqual(50)
  expect(moment!.p99).toBeLessThan(63)
})

test('a quantile is never below the true one, and at most a quarter above it', () => {
  const meter = new Meter()
  const times = Array.from({ length: 500 }, (_, i) => 0.11 * 1.02 ** i)
  for (const ms of times) meter.done('get', 200, ms)
  const { buckets } = meter.counts.operations.get
  for (const share of [0.1, 0.5, 0.9, 0.99]) {
    const truth = times[Math.ceil(times.length * share) - 1]!
    expect(quantile(buckets, share)! / truth).toBeGreaterThan(0.995)
    expect(quantile(buckets, share)! / truth).toBeLessThan(1.26)
  }
  expect(
    quantile(
      bounds.map(() => 0),
      0.5,
    ),
  ).toBeNull()
})

test('the dashboard says how the cluster is, and fits into the window', () => {
  const meter = new Meter()
  const all = [seen(1, meter), seen(2, meter), seen(3, null)]
  expect(health(all)).toBe('DEGRADED · 1 leader · 1 follower · 0 candidates · 1 unreachable')
  expect(health([seen(1, meter), seen(2, null), seen(3, null)])).toMatch(/^NO MAJORITY/)
  expect(health([seen(2, meter), seen(3, meter)])).toMatch(/^NO LEADER/)
  expect(health([1, 2, 3].map((id) => seen(id, meter)))).toMatch(/^HEALTHY/)
  const moments = new Moments()
  for (let second = 0; second < 70; second++) moments.add(all, second * 1000)
  expect(moments.list.length).toBe(60)
  for (const columns of [40, 80, 200]) {
    const lines = dashboard(all, moments.list, columns)
    expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(columns)
    expect(lines.join('\n')).toContain('2 of 3 nodes answer')
  }
  expect(bars([0, 1, 2, 4, null])).toBe(' ▂▄█ ')
  expect(plainLine(all, undefined, new Date(0))).toMatch(/^1970-01-01T00:00:00.000Z {2}DEGRADED/)
})

test('without a terminal watch prints a line each second', async () => {
  const nodes = await Processes.start(1)
  const { code, output } = await run('watch', '--at', nodes.at, '--seconds', '2')
  expect(code).toBe(0)
  expect(output.trim().split('\n')).toEqual([
    expect.stringMatching(/HEALTHY · 1 leader .* node 1 leads/),
    expect.stringMatching(/operations\/s/),
  ])
  expect(output).not.toContain('\u001B')
})

/** A node that says something else than usual. */
function saying(id: number, fields: object = {}): Seen {
  const one = seen(id, new Meter())
  return { ...one, status: { ...one.status!, ...fields } }
}

test('only voters make a majority, and all members follow one leader in a healthy cluster', () => {
  const withLearners = [1, 4, 5].map((id) => saying(id, { learners: [4, 5] }))
  expect(health([...withLearners, seen(2, null), seen(3, null)])).toMatch(/^NO MAJORITY/)
  expect(health([saying(1, { voters: [1], learners: [2] }), seen(2, null)])).toMatch(/^DEGRADED/)
  for (const third of [
    { role: 'pre-candidate', leader: null },
    { role: 'leader', leader: 3, term: 2 },
  ])
    expect(health([saying(1), saying(2), saying(3, third)])).toMatch(/^DEGRADED/)
  expect(health([saying(1), saying(2), saying(3), saying(4, { leader: null })])).toMatch(/^HEALTHY/)
})

test('what is sent into a silent cut is no success, and 80 columns show a minute of it', () => {
  const moments = new Moments()
  for (let second = 0; second <= 60; second++) {
    const link = { sentMessages: 9 * second, droppedMessages: second }
    const deaf = saying(1, { peers: [{ ...link, id: 2, receivedMessages: 0 }] })
    moments.add(
      [deaf, saying(2, { peers: [{ ...link, id: 1, receivedMessages: 9 * second }] })],
      second * 1000,
    )
  }
  expect(dashboard([], moments.list, 80).at(-1)).toBe(`RPC success ${'█'.repeat(60)}  45.0 %`)
})

test('a process id is shown whole, or not at all', () => {
  for (let columns = 70; columns < 85; columns++)
    expect(dashboard([saying(1, { pid: 14_895 })], [], columns)[4]).toMatch(/(MiB|14895)$/)
})
