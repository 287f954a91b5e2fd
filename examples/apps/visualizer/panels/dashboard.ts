/** The Dashboard tab: summary figures, charts and replication lag. */

import type { Frame } from '../app.ts'
import { nodeName } from '../trace/names.ts'
import { referenceOf, replicationOf } from '../trace/replication.ts'
import { bucketDuration, rangeOf, type Sample } from '../trace/time-series.ts'
import { leaderOf, termOf } from '../trace/view.ts'
import { renderChart } from './chart.ts'
import { h, render } from './dom.ts'

const minuteMicros = 60_000_000
/** The number of points in the chart of the traffic. */
const trafficSamples = 100

export class Dashboard {
  readonly element = h('div', {})

  draw(frame: Frame): void {
    render(this.element, [frame.view, frame.t], () => [
      ...tiles(frame),
      ...replication(frame),
      ...charts(frame),
    ])
  }
}

function tiles(frame: Frame): HTMLElement[] {
  const { view, source, t } = frame
  const { elections } = source.trace.series
  const recentElections = [...elections.values()].filter((at) => at <= t && at > t - minuteMicros).length
  // A live feed has no history of elections.
  const period = source.kind === 'live' && t < minuteMicros ? ' since loading' : ', last minute'
  const leader = leaderOf(view)
  const tile = (name: string, value: string, className = ''): HTMLElement =>
    h('div', { class: `tile ${className}` }, h('span', {}, name), h('b', {}, value))
  return [
    h(
      'div',
      { class: 'tiles' },
      tile('Leader', leader === null ? 'none' : nodeName(leader.id), leader === null ? 'bad' : 'good'),
      tile('Term', String(termOf(view))),
      tile(`Elections${period}`, String(recentElections)),
      tile('Messages per second', String(messageRate(frame, t))),
    ),
  ]
}

function charts(frame: Frame): HTMLElement[] {
  const { source, t } = frame
  const { terms, commits } = source.trace.series
  const range = rangeOf(source.trace.start, source.endTime)
  const rates: Sample[] = []
  for (let at = range.from; at <= t; at += (range.to - range.from) / trafficSamples)
    rates.push({ at, value: messageRate(frame, at) })
  return [
    { title: 'Term', unit: 'highest of any node', color: 'var(--msg-vote)', samples: terms },
    { title: 'Committed', unit: 'log index', color: 'var(--leader)', samples: commits },
    { title: 'Traffic', unit: 'messages per second', color: 'var(--follower)', samples: rates },
  ].map((chart) => renderChart(chart, range, t))
}

/** Returns the number of messages sent in the second before `at`. */
function messageRate({ source }: Frame, at: number): number {
  const end = Math.floor(at / bucketDuration)
  const start = Math.max(0, end - 1_000_000 / bucketDuration)
  return source.trace.series.messages.slice(start, end).reduce((sum, count) => sum + count, 0)
}

function replication({ view }: Frame): HTMLElement[] {
  const reference = referenceOf(view)
  if (reference === undefined) return []

  const rows = view.nodes.map((node) => ({ node, ...replicationOf(node, reference) }))
  const longest = Math.max(1, ...rows.map(({ last }) => last))
  const segment = (className: string, index: number): HTMLElement =>
    h('em', { class: className, style: `width: ${((100 * index) / longest).toFixed(1)}%` })

  const bars = rows.map(({ node, match, last, text }) =>
    h(
      'div',
      { class: 'bar' },
      h('span', {}, nodeName(node.id)),
      h('i', {}, segment('differs', last), segment('matches', match), segment('commit', node.commit)),
      h('small', {}, node.isUp ? text : node.status === null ? 'not connected' : `down, ${text}`),
    ),
  )

  return [
    h('h3', {}, 'Replication', h('small', {}, `compared with ${nodeName(reference.id)}; solid is committed`)),
    ...bars,
  ]
}
