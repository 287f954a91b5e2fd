/** The Dashboard tab: summary figures, charts and replication lag. */

import type { Frame } from '../app.ts'
import { bucketDuration, type Sample } from '../trace/time-series.ts'
import { commitOf, leaderOf, termOf } from '../trace/view.ts'
import { h, s } from './dom.ts'

/** The time range of the charts. */
const windowMicros = 20_000_000
const minuteMicros = 60_000_000
const redrawIntervalMs = 250

export class Dashboard {
  readonly element = h('div', { class: 'dashboard' })
  #lastDrawMs = -Infinity
  #drawnAt = -1

  draw(frame: Frame): void {
    const now = performance.now()
    if (frame.t === this.#drawnAt || now - this.#lastDrawMs < redrawIntervalMs) return
    this.#lastDrawMs = now
    this.#drawnAt = frame.t
    this.element.replaceChildren(...tiles(frame), ...charts(frame), ...replication(frame))
  }
}

function tiles({ view, source, t }: Frame): HTMLElement[] {
  const { elections, messages } = source.trace.series
  const recentElections = elections.filter((at) => at <= t && at > t - minuteMicros).length
  const bucketIndex = Math.floor(t / bucketDuration)
  const bucketsPerSecond = Math.round(1_000_000 / bucketDuration)
  let sent = 0
  for (let i = Math.max(0, bucketIndex - bucketsPerSecond); i < bucketIndex; i++) sent += messages[i] ?? 0
  const leader = leaderOf(view)
  const tile = (name: string, value: string, className = ''): HTMLElement =>
    h('div', { class: `tile ${className}` }, h('span', {}, name), h('b', {}, value))
  return [
    h(
      'div',
      { class: 'tiles' },
      tile('Leader', leader === null ? 'none' : `n${leader.id}`, leader === null ? 'bad' : 'good'),
      tile('Term', String(termOf(view))),
      tile('Elections / min', String(recentElections)),
      tile('Messages / s', String(sent)),
    ),
  ]
}

function charts({ source, t }: Frame): HTMLElement[] {
  const { terms, commits, messages } = source.trace.series
  const span = { from: Math.max(0, t - windowMicros), to: Math.max(t, windowMicros) }
  const first = Math.floor(span.from / bucketDuration)
  const counts = Array.from({ length: Math.floor(windowMicros / bucketDuration / 2) }, (_, i) => {
    const bucketIndex = first + 2 * i
    return bucketIndex * bucketDuration > t
      ? 0
      : (messages[bucketIndex] ?? 0) + (messages[bucketIndex + 1] ?? 0)
  })
  const upTo = (samples: typeof terms): typeof terms => samples.filter(({ at }) => at <= t)
  return [
    figure('Term', stepChart(upTo(terms), span, t, 'var(--msg-vote)')),
    figure('Committed', stepChart(upTo(commits), span, t, 'var(--leader)')),
    figure('Messages', barChart(counts, 'var(--msg-other)')),
  ]
}

function figure(name: string, chart: SVGElement): HTMLElement {
  return h('figure', {}, h('figcaption', {}, name, h('small', {}, 'the last 20 s')), chart)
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
            title: `n${id}: log ${log.last}, durable ${durable}, committed ${nodeCommit}`,
          },
          h('span', {}, `n${id}`),
          h(
            'i',
            {},
            h('em', { class: 'log', style: `width: ${percent(log.last)}` }),
            h('em', { class: 'durable', style: `width: ${percent(durable)}` }),
            h('em', { class: 'commit', style: `width: ${percent(nodeCommit)}` }),
          ),
          h('small', {}, isUp ? (log.last === last ? 'no lag' : `−${last - log.last}`) : 'down'),
        ),
      ),
    ),
    h('p', { class: 'note' }, 'Solid: committed. Medium: durable. Light: appended.'),
  ]
}

/** A time range. */
interface Span {
  readonly from: number
  readonly to: number
}

const [width, height] = [320, 54]

/** Draws a step function up to `now`. */
function stepChart(samples: readonly Sample[], span: Span, now: number, color: string): SVGElement {
  const shown = samples.filter(({ at }) => at <= span.to)
  const inside = shown.filter(({ at }) => at >= span.from)
  const before = shown.findLast(({ at }) => at < span.from)?.value ?? 0
  const values = [before, ...inside.map(({ value }) => value)]
  const [low, high] = [Math.min(...values), Math.max(...values)]
  const y = (value: number): number => height - 5 - ((value - low) / Math.max(1, high - low)) * (height - 12)
  const x = (at: number): number => ((at - span.from) / (span.to - span.from)) * width
  let d = `M0 ${y(before).toFixed(1)}`
  for (const { at, value } of inside) d += `H${x(at).toFixed(1)}V${y(value).toFixed(1)}`
  d += `H${x(Math.min(span.to, now)).toFixed(1)}`
  return chartSvg(
    s('path', { d, fill: 'none', stroke: color, 'stroke-width': 2, 'stroke-linejoin': 'round' }),
  )
}

function barChart(counts: readonly number[], color: string): SVGElement {
  const max = Math.max(1, ...counts)
  const barWidth = width / Math.max(1, counts.length)
  let d = ''
  for (const [index, count] of counts.entries()) {
    if (count === 0) continue
    const barHeight = (count / max) * (height - 8)
    d += `M${(index * barWidth + barWidth / 2).toFixed(1)} ${height}v${(-barHeight).toFixed(1)}`
  }
  return chartSvg(s('path', { d, stroke: color, 'stroke-width': Math.max(1, barWidth - 1).toFixed(1) }))
}

function chartSvg(content: SVGElement): SVGElement {
  return s(
    'svg',
    { class: 'chart', viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: 'none', 'aria-hidden': 'true' },
    s('path', { d: `M0 ${height - 0.5}H${width}`, stroke: 'var(--line)' }),
    content,
  )
}
