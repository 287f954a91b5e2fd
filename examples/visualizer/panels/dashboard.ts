/** The Dashboard tab: summary figures, charts and replication lag. */

import type { Frame } from '../app.ts'
import { bucketDuration, type Sample } from '../trace/time-series.ts'
import { type ClusterView, commitOf, leaderOf, termOf } from '../trace/view.ts'
import { renderChart } from './chart.ts'
import { h } from './dom.ts'
import { nodeName } from '../trace/names.ts'

/** The time range of the charts. */
const windowMicros = 20_000_000
const minuteMicros = 60_000_000
const redrawIntervalMs = 250

export class Dashboard {
  readonly element = h('div', { class: 'dashboard' })
  #lastDrawMs = -Infinity
  #drawnAt = -1
  #drawnView: ClusterView | null = null

  draw(frame: Frame): void {
    const now = performance.now()
    const isCurrent = frame.t === this.#drawnAt && frame.view === this.#drawnView
    if (isCurrent || now - this.#lastDrawMs < redrawIntervalMs) return
    this.#lastDrawMs = now
    this.#drawnAt = frame.t
    this.#drawnView = frame.view
    this.element.replaceChildren(...tiles(frame), ...charts(frame), ...replication(frame))
  }
}

function tiles(frame: Frame): HTMLElement[] {
  const { view, source, t } = frame
  const { elections } = source.trace.series
  const recentElections = elections.filter((at) => at <= t && at > t - minuteMicros).length
  const leader = leaderOf(view)
  const tile = (name: string, value: string, className = ''): HTMLElement =>
    h('div', { class: `tile ${className}` }, h('span', {}, name), h('b', {}, value))
  return [
    h(
      'div',
      { class: 'tiles' },
      tile('Leader', leader === null ? 'none' : nodeName(leader.id), leader === null ? 'bad' : 'good'),
      tile('Term', String(termOf(view))),
      tile('Elections, last minute', String(recentElections)),
      tile('Messages per second', String(messageRate(frame, t))),
    ),
  ]
}

function charts(frame: Frame): HTMLElement[] {
  const { source, t } = frame
  const { terms, commits } = source.trace.series
  const span = { from: Math.max(0, t - windowMicros), to: Math.max(t, windowMicros), now: t }
  const rates: Sample[] = []
  for (let at = span.from - (span.from % bucketDuration); at <= t; at += bucketDuration)
    rates.push({ at, value: messageRate(frame, at) })
  return [
    { title: 'Term', unit: 'highest of any node', color: 'var(--msg-vote)', samples: terms },
    { title: 'Committed', unit: 'log index', color: 'var(--leader)', samples: commits },
    { title: 'Traffic', unit: 'messages per second', color: 'var(--follower)', samples: rates },
  ].map((chart) => renderChart(chart, span))
}

/** Returns the number of messages sent in the second before `at`. */
function messageRate({ source }: Frame, at: number): number {
  const end = Math.floor(at / bucketDuration)
  const start = Math.max(0, end - 1_000_000 / bucketDuration)
  return source.trace.series.messages.slice(start, end).reduce((sum, count) => sum + count, 0)
}

function replication({ view }: Frame): HTMLElement[] {
  const last = Math.max(1, ...view.nodes.map(({ log }) => log.last))
  const commit = commitOf(view)
  const percent = (index: number): string => `${((100 * Math.min(index, last)) / last).toFixed(1)}%`
  return [
    h('h3', {}, 'Replication', h('small', {}, `up to entry ${last}, committed ${commit}`)),
    h(
      'div',
      { class: 'bars' },
      ...view.nodes.map(({ id, log, durable, commit: nodeCommit, isUp }) =>
        h(
          'div',
          {
            class: isUp ? 'bar' : 'bar down',
            title: `${nodeName(id)}: log ${log.last}, durable ${durable}, committed ${nodeCommit}`,
          },
          h('span', {}, nodeName(id)),
          h(
            'i',
            {},
            h('em', { class: 'log', style: `width: ${percent(log.last)}` }),
            h('em', { class: 'durable', style: `width: ${percent(durable)}` }),
            h('em', { class: 'commit', style: `width: ${percent(nodeCommit)}` }),
          ),
          h('small', {}, isUp ? (log.last === last ? 'up to date' : `${last - log.last} behind`) : 'down'),
        ),
      ),
    ),
    h('p', { class: 'note' }, 'Solid: committed. Medium: on disk. Faint: only in memory.'),
  ]
}
