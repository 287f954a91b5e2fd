/** The timeline of terms and events. It always covers the whole run, and a slider on top of it seeks. */

import type { App, Frame, Panel } from '../app.ts'
import { type MarkKind, rangeOf } from '../trace/time-series.ts'
import { h, render, setAttr } from './dom.ts'

const glyphs: Readonly<Record<MarkKind, string>> = { leader: '★', crash: '✕', start: '↑', violation: '!' }
/** A long run has more terms and marks than the timeline can tell apart. */
const maxItems = 200
/** A label that starts after this fraction of the timeline would not fit. */
const lastTick = 0.82

export class Timeline implements Panel {
  readonly #slider = h('input', {
    id: 'timeline',
    type: 'range',
    step: 'any',
    'aria-label': 'Time',
  }) as HTMLInputElement
  readonly #track = h('div', { 'aria-hidden': 'true' })
  readonly element = h('div', { class: 'timeline' }, this.#track, this.#slider)

  constructor(app: App) {
    this.#slider.addEventListener('input', () => {
      app.player.isPlaying = false
      app.seek(Math.min(Number(this.#slider.value), app.source.endTime))
    })
  }

  draw({ t, source: { trace, endTime } }: Frame): void {
    const { from, to, ticks } = rangeOf(trace.start, endTime)
    const { terms, marks } = trace.series
    const percent = (at: number): string => `${((100 * (at - from)) / (to - from)).toFixed(1)}%`
    render(this.#track, [trace, to, percent(endTime), terms.length, marks.length], () => [
      ...terms.slice(-maxItems).map(({ at, value }, index, shown) => {
        const end = percent(shown[index + 1]?.at ?? endTime)
        return h(
          'b',
          { style: `left: ${percent(at)}; right: calc(100% - ${end}); --term: ${value}` },
          h('span', {}, h('span', {}, 'term '), String(value)),
        )
      }),
      ...marks
        .slice(-maxItems)
        .map(({ at, kind }) => h('i', { class: kind, style: `left: ${percent(at)}` }, glyphs[kind])),
      ...ticks
        .filter((at) => at - from <= lastTick * (to - from))
        .map((at) => h('small', { style: `left: ${percent(at)}` }, `${at / 1_000_000} s`)),
    ])
    setAttr(this.#slider, 'min', from)
    setAttr(this.#slider, 'max', to)
    setAttr(this.#slider, 'aria-valuetext', formatTime(t))
    this.#slider.value = String(t)
  }
}

/** Formats microseconds as `12.345 s`. */
export function formatTime(t: number): string {
  return `${(t / 1_000_000).toFixed(3)} s`
}
