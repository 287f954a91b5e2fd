/** What the stage shows of values, client requests and partitions, in real runs. */

import {
  type Action,
  faultFreeConfig,
  InteractiveSim,
  type SimConfig,
} from '../../../tools/core-sim/index.ts'
import { describe, expect, test } from 'vitest'
import { axisTicks } from '../panels/chart.ts'
import { encodeKey, encodeValue } from '../session/key-codec.ts'
import { SimSource } from '../source/simulated.ts'
import { transitsAt } from '../stage/client-layer.ts'
import { formatOutcome, formatRequest } from '../trace/client.ts'
import { createLog, type Effect } from '../trace/log.ts'
import { formatCounts, sidesOf } from '../trace/partition.ts'
import { applyEntries, formatState, type State, valuesOf } from '../trace/state-machine.ts'
import { Trace } from '../trace/trace.ts'
import { type ClusterView, isStale, leaderOf } from '../trace/view.ts'

/** A cluster that has a leader. With five voters, it is n4. */
class Cluster {
  readonly source: SimSource

  constructor(overrides: Partial<SimConfig> = {}) {
    const config = { ...faultFreeConfig(7), ...overrides }
    this.source = new SimSource({ config, excludedFaults: [], script: [], checkRecovery: false })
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
    this.act({ kind: 'submit', node, key: encodeKey(key)!, value: encodeValue(value)! }, ms)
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
    cluster.set('x', '1', 20)
    expect(cluster.values()).toEqual(all('no data'))
    cluster.set('y', 'cat')
    expect(cluster.values()).toEqual(all('x=1 y=cat'))
  })

  test('go stale behind a partition, and converge without the overwritten entry', () => {
    const cluster = new Cluster()
    cluster.set('x', '1')
    cluster.act({ kind: 'partition', groups: [[1, 4]] })
    cluster.set('y', '9', 3000, 4)
    cluster.set('x', '2')
    expect(cluster.values()).toEqual(['x=1 stale', 'x=2', 'x=2', 'x=1 stale', 'x=2'])
    expect(cluster.requests()).toContain('set y=9 at n4: waiting')
    cluster.act({ kind: 'heal' }, 4000)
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
    cluster.act({ kind: 'heal' }, 2000)
    expect(cluster.source.trace.records.some(({ type }) => type === 'restored')).toBe(true)
    expect(cluster.values()).toEqual(all('a=1 x=2 y=6'))
  })

  test('match a read after a run with duplicate commands and failed compare-and-swaps', () => {
    const config = { ...faultFreeConfig(7), clients: 4, keys: 1, thinkMs: 20, timeoutMs: 70 }
    const trace = new Trace()
    const sim = new InteractiveSim(
      { config, excludedFaults: [], script: [], checkRecovery: false },
      (record) => trace.push(record),
    )
    for (let at = 2_000_000; at < 3_500_000; at += 50_000) {
      sim.run(at)
      sim.act({ kind: 'read', node: 'leader', key: 0 })
    }
    expect(trace.records.some((record) => record.type === 'applied' && record.skipped === true)).toBe(true)
    const reads = trace.records.flatMap((record, index) => {
      if (record.type !== 'responded') return []
      const [shown] = valuesOf(leaderOf(trace.viewAfter(index))!.state)
      return { shown: Number(shown?.value), read: record.response.value }
    })
    expect(reads.length).toBeGreaterThan(20)
    expect(reads.map(({ shown }) => shown)).toEqual(reads.map(({ read }) => read))
  })

  const stateOf = (...writes: Effect[]): State => {
    const slots = writes.map((write, index) => ({
      index: index + 1,
      term: 1,
      kind: 'command' as const,
      text: '',
      writes: [write],
    }))
    return applyEntries(null, createLog(0, slots), 0, slots.length)
  }
  const put = (key: string, value = '1'): Effect => ({ key, value })

  test('omit deleted keys', () => {
    const deletions = [
      { key: 'b', value: null },
      { key: 'a', value: null, isPrefix: true },
    ]
    expect(formatState(stateOf(put('a1'), put('b'), put('c'), ...deletions, put('a2')), 20)).toBe('a2=1 c=1')
  })

  test('are shortened to the newest keys', () => {
    expect(formatState(stateOf(put('a'), put('c'), put('b')), 8)).toBe('b=1 c=1 …')
    expect(formatState(stateOf(put('color', 'purple')), 8)).toBe('color=p…')
  })
})

describe('the client', () => {
  test('sends a request that waits at its node, and receives the response', () => {
    const cluster = new Cluster()
    const { trace, endTime: sentAt } = cluster.source
    cluster.set('x', '1')
    const respondedAt = cluster.view.requests[0]!.response!.at
    const drawn = (t: number): string[] =>
      transitsAt(trace.view(t).requests, t).map(({ node, text, fraction }) => `${text} n${node} ${fraction}`)
    expect(
      [sentAt - 1, sentAt, respondedAt - 1, respondedAt, respondedAt + 30_000, respondedAt + 40_000].map(
        drawn,
      ),
    ).toEqual([[], ['set x=1 n4 0'], ['set x=1 n4 1'], ['OK n4 1'], ['OK n4 0.25'], []])
  })

  test.each([1, 5])('lists the outcome of each request to %i nodes', (voters) => {
    const cluster = new Cluster({ voters })
    const at = `at n${leaderOf(cluster.view)?.id}`
    const read = { kind: 'read', node: 'leader', key: encodeKey('x')! } as const
    cluster.act(read, 400)
    cluster.set('x', '1')
    cluster.act(read, 400)
    cluster.set('x', '2', 0)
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
    cluster.act({ kind: 'partition', groups: [[2, 4]] })
    expect(cluster.sides()).toEqual(['135: majority, 3 of 5 voters', '24: none, 2 of 5 voters'])
    cluster.act({ kind: 'heal' })
    expect(cluster.sides()).toEqual(['12345: majority, 5 of 5 voters'])
  })

  test('have no majority in an even split', () => {
    const cluster = new Cluster({ voters: 4 })
    cluster.act({ kind: 'partition', groups: [[1, 2]] })
    expect(cluster.sides()).toEqual(['12: none, 2 of 4 voters', '34: none, 2 of 4 voters'])
  })

  test.each(['crash', 'pause'] as const)('do not count a node after a %s', (kind) => {
    const cluster = new Cluster()
    cluster.act({ kind: 'partition', groups: [[1, 2]] })
    cluster.act({ kind, node: 5 }, 1)
    expect(cluster.sides()).toEqual(['12: none, 2 of 5 voters', '345: none, 2 of 5 voters'])
  })

  test('do not count learners', () => {
    const cluster = new Cluster({ voters: 3, learners: 2 })
    cluster.act({ kind: 'partition', groups: [[1, 4, 5]] })
    expect(cluster.sides()).toEqual(['145: none, 1 of 3 voters', '23: majority, 2 of 3 voters'])
  })

  test('need both majorities in a joint configuration', () => {
    const cluster = new Cluster()
    const changes = [
      { type: 'AddNode', nodeId: 6 },
      { type: 'RemoveNode', nodeId: 1 },
    ] as const
    cluster.act({ kind: 'change', changes, transition: 'explicit' }, 1500)
    cluster.act({ kind: 'partition', groups: [[1, 2, 3]] })
    expect(cluster.sides()).toEqual([
      '123: none, 3 of 5 old, 2 of 5 new voters',
      '456: none, 2 of 5 old, 3 of 5 new voters',
    ])
    cluster.act({ kind: 'partition', groups: [[2, 3, 4]] })
    expect(cluster.sides()[1]).toBe('234: majority, 3 of 5 old, 3 of 5 new voters')
  })

  test('are not separated by one-way cuts, but need links in both directions for a majority', () => {
    const cluster = new Cluster({ voters: 3 })
    cluster.act({ kind: 'cut', from: 1, to: 2 })
    cluster.act({ kind: 'cut', from: 1, to: 3 })
    expect(cluster.sides()).toEqual(['123: majority, 2 of 3 voters'])
    cluster.act({ kind: 'cut', from: 2, to: 3 })
    expect(cluster.sides()).toEqual(['123: none, 1 of 3 voters'])
  })
})

test.each([
  [0, 0, [0, 1]],
  [0, 4, [0, 2, 4]],
  [0, 163, [0, 100, 200]],
  [9998, 10_007, [9990, 10_000, 10_010]],
])('labels a chart axis from %i to %i with round numbers', (low, high, ticks) => {
  expect(axisTicks(low, high)).toEqual(ticks)
})
