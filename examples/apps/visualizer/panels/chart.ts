/** A small SVG chart of a value over time, with labeled axes. */

import type { Sample, TimeRange } from '../trace/time-series.ts'
import { h, s } from './dom.ts'

export interface Chart {
  readonly title: string
  readonly unit: string
  readonly color: string
  /** Each value holds until the next sample. The value before the first is 0. */
  readonly samples: readonly Sample[]
}

const [width, height] = [340, 78]
const plot = { left: 36, right: width - 12, top: 6, bottom: height - 18 }

/** Returns two or three round integers that enclose `low` and `high`. */
export function axisTicks(low: number, high: number): readonly number[] {
  for (let magnitude = 1; ; magnitude *= 10) {
    for (const step of [magnitude, 2 * magnitude, 5 * magnitude]) {
      const first = Math.floor(low / step) * step
      if (high <= first + step) return [first, first + step]
      if (high <= first + 2 * step) return [first, first + step, first + 2 * step]
    }
  }
}

/** The line ends at `now`. */
export function renderChart(
  { title, unit, color, samples }: Chart,
  { from, to, ticks: times }: TimeRange,
  now: number,
): HTMLElement {
  const initial = samples.findLast(({ at }) => at <= from)?.value ?? 0
  const visible = samples.filter(({ at }) => at > from && at <= now)
  const values = [initial, ...visible.map(({ value }) => value)]
  const ticks = axisTicks(
    values.reduce((a, b) => Math.min(a, b)),
    values.reduce((a, b) => Math.max(a, b)),
  )
  const [low = 0, high = 1] = [ticks[0], ticks.at(-1)]

  const x = (at: number): number => plot.left + ((at - from) / (to - from)) * (plot.right - plot.left)
  const y = (value: number): number => plot.bottom - ((value - low) / (high - low)) * (plot.bottom - plot.top)
  const steps = visible.map(({ at, value }) => `H${x(at).toFixed(1)}V${y(value).toFixed(1)}`)

  return h(
    'figure',
    {},
    h('figcaption', {}, title, h('small', {}, unit), h('b', {}, String(values.at(-1)))),
    s(
      'svg',
      { class: 'chart', viewBox: `0 0 ${width} ${height}`, 'aria-hidden': 'true' },
      s('path', { class: 'grid', d: ticks.map((tick) => `M${plot.left} ${y(tick)}H${plot.right}`).join('') }),
      ...ticks.map((tick) => s('text', { class: 'y', x: plot.left - 6, y: y(tick) + 3.5 }, String(tick))),
      ...times.map((at) => s('text', { class: 'x', x: x(at), y: height - 3 }, `${at / 1_000_000} s`)),
      s('path', {
        class: 'line',
        stroke: color,
        d: `M${plot.left} ${y(initial)}${steps.join('')}H${x(now)}`,
      }),
    ),
  )
}
