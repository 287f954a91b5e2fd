import { describe, expect, test } from 'vitest'
import type { Action } from '../../../../tools/sim/core/index.ts'
import { defaultRecording, firstElectionTime } from '../session/default-run.ts'
import { SimSource } from '../source/simulated.ts'
import { describeRecord, formatReason } from '../trace/describe.ts'
import { type ClusterView, leaderOf } from '../trace/view.ts'

const second = 1_000_000

/** A log's array is shared with later versions, so only its bounds are compared. */
function summarize({ nodes, flights }: ClusterView): string {
  return JSON.stringify([nodes.map(({ log, ...node }) => [log.base, log.last, node]), flights])
}

function change(type: 'AddLearnerNode' | 'RemoveNode', nodeId: number): Action {
  return { kind: 'change', transition: 'auto', changes: [{ type, nodeId }] }
}

describe('a trace', () => {
  const run = new SimSource(defaultRecording(7))
  run.advance(3 * second)
  for (let value = 1; value <= 24; value++) {
    run.act({ kind: 'submit', node: 'leader', key: 'x', value: String(value) })
    run.advance(run.endTime + 50_000)
  }
  run.act({ kind: 'crash', node: 'leader' })
  run.advance(6 * second)
  run.act({ kind: 'partition', nodes: [2, 3] })
  run.advance(8 * second)

  test('returns the same views in any access order', () => {
    const times = Array.from({ length: 60 }, (_, i) => Math.floor((i * 8 * second) / 59))
    const forwards = times.map((t) => summarize(run.trace.view(t)))
    const order = times.map((_, i) => (i * 37) % times.length)
    expect(order.map((i) => summarize(run.trace.view(times[i]!)))).toEqual(order.map((i) => forwards[i]))
    expect(new Set(forwards).size).toBeGreaterThan(30)
  })

  test('agrees with the status of each node', () => {
    for (const { status, log, commit, applied } of run.trace
      .view(8 * second)
      .nodes.filter(({ isUp }) => isUp))
      expect(status).toMatchObject({ lastIndex: log.last, firstIndex: log.base + 1, commit, applied })
  })

  test('rewinds to an identical past that can then diverge', () => {
    const t = 4 * second
    const rewound = run.rewind(t)
    expect(summarize(rewound.trace.view(t))).toBe(summarize(run.trace.view(t)))
    rewound.advance(6 * second)
    expect([rewound, run].map(({ trace }) => leaderOf(trace.view(6 * second))?.id === 4)).toEqual([
      true,
      false,
    ])
  })

  test('describes every record without missing values', () => {
    const descriptions = run.trace.records.map((record) => describeRecord(record)?.text ?? '')
    expect(descriptions.some((text) => text.includes('leads term 1'))).toBe(true)
    expect(descriptions.filter((text) => /undefined|\[object|NaN/.test(text))).toEqual([])
  })

  test('explains a refused membership change of a script', () => {
    const action = { kind: 'change', transition: 'auto', changes: [] } as const
    const source = new SimSource({ ...defaultRecording(7), script: [{ at: 3 * second, action }] })
    source.advance(3 * second)

    expect(source.trace.records.map(describeRecord)).toContainEqual(
      expect.objectContaining({
        topic: 'member',
        text: expect.stringContaining(
          'rejects the membership change: the configuration is not joint',
        ) as string,
      }),
    )
  })

  test('names the sender of an ignored message, and the reason', () => {
    const source = new SimSource(defaultRecording(7))
    source.advance(2 * second)
    source.act(change('RemoveNode', 1))
    source.advance(3 * second)

    expect(source.trace.records.map((record) => describeRecord(record)?.text)).toContain(
      'n4 ignores the append response from n1: the sender is not a member',
    )
  })

  test('of the default run starts during an election', () => {
    const { flights } = run.trace.view(firstElectionTime(defaultRecording(7)))
    expect(flights.some(({ message }) => message.type === 'MsgVote')).toBe(true)
  })
})

describe('a refused action', () => {
  const submit: Action = { kind: 'submit', node: 'leader', key: 'x', value: '1' }

  test.each<[reason: string, earlier: Action, refused: Action]>([
    ['there is no leader', { kind: 'crash', node: 4 }, submit],
    ['the leader, n4, is paused', { kind: 'pause', node: 4 }, change('AddLearnerNode', 6)],
    ['the leader, n4, is paused', { kind: 'pause', node: 4 }, { kind: 'transfer', to: 1 }],
    ['n1 is paused', { kind: 'pause', node: 1 }, { kind: 'campaign', node: 1 }],
    ['another change is in progress', change('AddLearnerNode', 6), change('AddLearnerNode', 7)],
    ['a leadership transfer is in progress', { kind: 'transfer', to: 1 }, change('RemoveNode', 2)],
    ['the node is not a voter', change('AddLearnerNode', 6), { kind: 'campaign', node: 6 }],
    // The core aborts the first transfer before it refuses the second.
    ['the node is already the leader', { kind: 'transfer', to: 1 }, { kind: 'transfer', to: 4 }],
  ])('changes neither the past nor the future of a run: %s', (reason, earlier, refused) => {
    const [tried, untried] = [0, 1].map(() => {
      const source = new SimSource(defaultRecording(7))
      source.advance(2 * second)
      source.act(earlier)
      return source
    }) as [SimSource, SimSource]

    expect(formatReason(tried.act(refused) ?? 'accepted')).toContain(reason)

    for (const source of [tried, untried]) source.advance(2.5 * second)
    expect(tried.recording).toEqual(untried.recording)
    expect(JSON.stringify(tried.trace.records)).toBe(JSON.stringify(untried.trace.records))
  })
})
