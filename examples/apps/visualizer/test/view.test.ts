/** What the page shows of values, requests, partitions and logs, in real runs. */

import { describe, expect, test } from 'vitest'
import { type Action, faultFreeConfig, type SimConfig } from '../../../../tools/sim/core/index.ts'
import { axisTicks } from '../panels/chart.ts'
import { emptyRecording } from '../session/default-run.ts'
import { SimSource } from '../source/simulated.ts'
import { explainEntry } from '../stage/logs.ts'
import { nodeStateOf } from '../stage/node-glyph.ts'
import { formatOutcome, formatRequest, positionOf } from '../trace/client.ts'
import { createLog, type Effect } from '../trace/log.ts'
import { formatCounts, sidesOf } from '../trace/partition.ts'
import { referenceOf, replicationOf } from '../trace/replication.ts'
import { applyEntries, formatState, type State } from '../trace/state-machine.ts'
import { rangeOf } from '../trace/time-series.ts'
import { type ClusterView, isCommitted, isStale, leaderOf, nodeOf } from '../trace/view.ts'

/** A cluster that has a leader. With five voters, it is n4. */
class Cluster {
  readonly source: SimSource

  constructor(overrides: Partial<SimConfig> = {}) {
    this.source = new SimSource(emptyRecording({ ...faultFreeConfig(7), ...overrides }))
    this.source.advance(2_000_000)
  }

  get view(): ClusterView {
    return this.source.trace.view(Infinity)
  }

  /** Performs an action, then runs for `ms`. */
  act(action: Action, ms = 0): void {
    expect(this.source.act(action)).toBeNull()
    this.source.advance(this.source.endTime + 1000 * ms)
  }

  set(key: string, value: string, ms = 400, node: number | 'leader' = 'leader'): void {
    this.act({ kind: 'submit', node, key, value }, ms)
  }

  values(): string[] {
    const { view } = this
    return view.nodes.map((node) => `${formatState(node.state, 20)}${isStale(node, view) ? ' stale' : ''}`)
  }

  requests(): string[] {
    return this.view.requests.map(
      (request) => `${formatRequest(request)} at n${request.node}: ${formatOutcome(request)}`,
    )
  }

  sides(): string[] {
    return sidesOf(this.view).map(
      (side) => `${side.ids.join('')}: ${side.hasMajority ? 'majority' : 'none'}, ${formatCounts(side)}`,
    )
  }
}

const all = (text: string): string[] => Array.from({ length: 5 }, () => text)

describe('values', () => {
  test('change when an entry is applied, not when it is appended', () => {
    const cluster = new Cluster()
    cluster.set('x', '1', 45)
    expect(cluster.values()).toEqual(all('no data'))
    cluster.set('name', 'Alice')
    expect(cluster.values()).toEqual(all('name=Alice x=1'))
  })

  test('go stale behind a partition, and converge without the overwritten entry', () => {
    const cluster = new Cluster()
    cluster.set('x', '1')
    cluster.act({ kind: 'partition', nodes: [1, 4] })
    cluster.set('y', '9', 3000, 4)
    cluster.set('x', '2')
    expect(cluster.values()).toEqual(['x=1 stale', 'x=2', 'x=2', 'x=1 stale', 'x=2'])
    expect(cluster.requests()).toContain('set y=9 at n4: waiting')
    cluster.act({ kind: 'partition', nodes: [] }, 4000)
    expect(cluster.values()).toEqual(all('x=2'))
    expect(cluster.requests()).toContain('set y=9 at n4: failed')
  })

  test('are restored from the node’s own snapshot and from the leader’s', () => {
    const cluster = new Cluster({ snapshotEvery: 4, trailingEntries: 0 })
    cluster.set('a', '1')
    for (const value of ['1', '2']) cluster.set('x', value)
    cluster.act({ kind: 'crash', node: 1 })
    for (const value of ['3', '4', '5', '6']) cluster.set('y', value)
    cluster.act({ kind: 'restart', node: 1 })
    expect(cluster.values()[0]).toBe('a=1 x=2 stale')
    cluster.act({ kind: 'partition', nodes: [] }, 2000)
    expect(cluster.source.trace.records.some(({ type }) => type === 'restored')).toBe(true)
    expect(cluster.values()).toEqual(all('a=1 x=2 y=6'))
  })

  test('do not change with a duplicate command or a failed compare-and-swap', () => {
    const { trace } = new Cluster({ clients: 4, keys: 1, thinkMs: 20, timeoutMs: 70 }).source
    const changes = trace.records.flatMap((record) =>
      record.type === 'applied' && record.skipped === true
        ? nodeOf(trace.view(record.at), record.node)?.state?.index === record.index
        : [],
    )
    expect(new Set(changes)).toEqual(new Set([false]))
  })

  const stateOf = (...writes: Effect[]): State => {
    const slots = writes.map((write, index) => ({
      index: index + 1,
      term: 1,
      kind: 'command' as const,
      text: '',
      write,
    }))
    return applyEntries(null, createLog(0, slots), 0, slots.length)
  }
  const put = (key: string, value = '1'): Effect => ({ key, value })

  test('are shortened to the newest keys', () => {
    expect(formatState(stateOf(put('a'), put('c'), put('b')), 8)).toBe('b=1 c=1 …')
    expect(formatState(stateOf(put('color', 'purple')), 8)).toBe('color=p…')
  })
})

describe('the client', () => {
  test('has its request drawn at the leader before the leader appends or sends the entry', () => {
    const cluster = new Cluster()
    const { trace, endTime: sentAt } = cluster.source
    cluster.set('x', '1')
    const appendedAt = trace.records.find(({ at }) => nodeOf(trace.view(at), 4)?.log.last === 3)!.at
    const respondedAt = cluster.view.requests[0]!.response!.at
    const times = [sentAt, appendedAt, respondedAt, respondedAt + 12_500, respondedAt + 25_000]
    expect(times.map((t) => positionOf(trace.view(t).requests[0]!, t))).toEqual([0, 1, 1, 0.5, null])
  })

  test('keeps the newest outcomes, even if they belong to the oldest requests', () => {
    const cluster = new Cluster()
    cluster.act({ kind: 'partition', nodes: [4] })
    cluster.set('old', '1', 3000, 4)
    for (let value = 1; value <= 7; value++) cluster.set('new', String(value))
    cluster.act({ kind: 'partition', nodes: [] }, 2000)
    cluster.set('last', '1')

    expect(cluster.requests().map((text) => text.replace(/^set | at n\d/g, ''))).toEqual([
      'old=1: failed',
      ...[2, 3, 4, 5, 6, 7].map((value) => `new=${value}: OK`),
      'last=1: OK',
    ])
  })

  test.each([1, 5])('lists the outcome of each request to %i nodes', (voters) => {
    const cluster = new Cluster({ voters })
    const at = `at n${leaderOf(cluster.view)?.id}`
    const read = { kind: 'read', node: 'leader', key: 'x' } as const
    cluster.act(read, 400)
    cluster.set('x', '1')
    cluster.act(read, 400)
    cluster.set('x', '2', 25)
    cluster.act({ kind: 'crash', node: 'leader' })
    expect(cluster.requests()).toEqual([
      `read x ${at}: not set`,
      `set x=1 ${at}: OK`,
      `read x ${at}: x=1`,
      `set x=2 ${at}: unknown`,
    ])
  })
})

describe('sides', () => {
  test('are found for non-adjacent nodes, and merge when the network heals', () => {
    const cluster = new Cluster()
    cluster.act({ kind: 'partition', nodes: [2, 4] })
    expect(cluster.sides()).toEqual(['135: majority, 3 of 5 voters', '24: none, 2 of 5 voters'])
    cluster.act({ kind: 'partition', nodes: [] })
    expect(cluster.sides()).toEqual(['12345: majority, 5 of 5 voters'])
  })

  test('have no majority in an even split', () => {
    const cluster = new Cluster({ voters: 4 })
    cluster.act({ kind: 'partition', nodes: [1, 2] })
    expect(cluster.sides()).toEqual(['34: none, 2 of 4 voters', '12: none, 2 of 4 voters'])
  })

  test.each(['crash', 'pause'] as const)('do not count a node after a %s', (kind) => {
    const cluster = new Cluster()
    cluster.act({ kind: 'partition', nodes: [1, 2] })
    cluster.act({ kind, node: 5 }, 1)
    expect(cluster.sides()).toEqual(['345: none, 2 of 5 voters', '12: none, 2 of 5 voters'])
  })

  test('do not count learners', () => {
    const cluster = new Cluster({ voters: 3, learners: 2 })
    cluster.act({ kind: 'partition', nodes: [1, 4, 5] })
    expect(cluster.sides()).toEqual(['23: majority, 2 of 3 voters', '145: none, 1 of 3 voters'])
  })

  test('need both majorities in a joint configuration', () => {
    const cluster = new Cluster()
    const changes = [
      { type: 'AddNode', nodeId: 6 },
      { type: 'RemoveNode', nodeId: 1 },
    ] as const
    cluster.act({ kind: 'change', changes, transition: 'explicit' }, 1500)
    cluster.act({ kind: 'partition', nodes: [1, 2, 3] })
    expect(cluster.sides()).toEqual([
      '456: none, 2 of 5 old, 3 of 5 new voters',
      '123: none, 3 of 5 old, 2 of 5 new voters',
    ])
    cluster.act({ kind: 'partition', nodes: [2, 3, 4] })
    expect(cluster.sides()[1]).toBe('234: majority, 3 of 5 old, 3 of 5 new voters')
  })
})

test('marks a replaced leader as old, and reports its log of the same length as different', () => {
  const cluster = new Cluster()
  cluster.act({ kind: 'partition', nodes: [4, 5] }, 75)
  cluster.set('x', '1', 0, 4)
  while (leaderOf(cluster.view)?.id === 4) cluster.source.advance(cluster.source.endTime + 1000)
  const { view } = cluster
  expect(view.nodes.map((node) => nodeStateOf(node, view))).toEqual([
    'follower',
    'leader',
    'follower',
    'old leader',
    'follower',
  ])
  expect(view.nodes.map(({ log }) => log.last)).toEqual([2, 3, 2, 3, 3])
  expect(view.nodes.map((node) => replicationOf(node, referenceOf(view)!).text)).toEqual([
    '1 behind',
    'up to date',
    '1 behind',
    'differs from index 3',
    'differs from index 3',
  ])
})

test('keeps an entry committed, and explains why, when a restart lowers the commit index', () => {
  const cluster = new Cluster()
  cluster.set('x', '1')
  const restarted = [1, 2, 3, 4, 5].flatMap((node) => {
    for (const kind of ['crash', 'restart', 'crash', 'restart'] as const) cluster.act({ kind, node })
    return cluster.view.nodes.filter(({ id, commit }) => id === node && commit < 3)
  })
  expect(restarted.length).toBeGreaterThan(0)
  for (const node of restarted) {
    expect(isCommitted(node, 3)).toBe(true)
    expect(explainEntry(node, 3)).toMatch(/restart has reset/)
  }
})

test.each([
  [0, 0.9, 1],
  [0, 12.1, 25],
  [0, 3600, 5000],
  [60, 64, 65],
])('fits the timeline to a run from %d s to %d s', (from, end, to) => {
  expect(rangeOf(from * 1e6, end * 1e6).to).toBe(to * 1e6)
})

test.each([
  [0, 0, [0, 1]],
  [0, 4, [0, 2, 4]],
  [0, 163, [0, 100, 200]],
  [9998, 10_007, [9990, 10_000, 10_010]],
])('labels a chart axis from %i to %i with round numbers', (low, high, ticks) => {
  expect(axisTicks(low, high)).toEqual(ticks)
})
