/** Renders throughput and latency against offered load as an SVG chart with logarithmic scales. */

import type { Level, SweepResult } from './sweep.ts'

const [width, height] = [880, 400]
const plot = { width: 350, top: 85, bottom: 345 }

const style = `
  svg { font: 13px system-ui, sans-serif }
  .page { fill: #fff } text { fill: #1f2328 } .muted { fill: #59636e } .grid { stroke: #d1d9e0 }
  .series0 { color: #0969da } .series1 { color: #bc4c00 } .strong { font-weight: 600 }
  polyline { fill: none; stroke: currentColor; stroke-width: 2.5; stroke-linejoin: round } .dashed { stroke-dasharray: 6 5 }
  @media (prefers-color-scheme: dark) {
    .page { fill: #0d1117 } text { fill: #f0f6fc } .muted { fill: #9198a1 } .grid { stroke: #3d444d }
    .series0 { color: #4493f8 } .series1 { color: #f0883e }
  }
  circle, text.legend { fill: currentColor }
`

export function renderChart(sweeps: readonly SweepResult[]): string {
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" role="img" aria-labelledby="title">`,
    '<title id="title">Throughput and latency against offered load</title>',
    `<style>${style}</style>`,
    `<rect class="page" width="${width}" height="${height}"/>`,
    ...sweeps.map(({ name }, i) => text(`legend strong series${i}`, 60 + 180 * i, 28, `● ${name}`, 'start')),
    ...panel(60, 'Successful writes per second', sweeps, ['succeeded']),
    ...panel(500, 'Latency in ms: median, and p99 (dashed)', sweeps, ['p50', 'p99']),
    '</svg>\n',
  ].join('\n')
}

/** Draws a line for each sweep and metric. The lines of all metrics but the first are dashed. */
function panel(
  left: number,
  title: string,
  sweeps: readonly SweepResult[],
  metrics: (keyof Level)[],
): string[] {
  const all = sweeps.flatMap(({ levels }) => levels)
  const right = left + plot.width
  const x = logScale(
    all.map(({ offered }) => offered),
    left,
    right,
  )
  const y = logScale(
    all.flatMap((level) => metrics.map((metric) => level[metric])),
    plot.bottom,
    plot.top,
  )
  const line = (levels: readonly Level[], metric: keyof Level): string => {
    const points = levels.map((level) => [x.at(level.offered), y.at(level[metric])])
    const dots = points.map(([cx, cy]) => `<circle cx="${cx}" cy="${cy}" r="3.5"/>`)
    return `<polyline class="${metric === metrics[0] ? 'solid' : 'dashed'}" points="${points.join(' ')}"/>${dots.join('')}`
  }
  return [
    text('strong', left, plot.top - 20, title, 'start'),
    text('muted', left + plot.width / 2, plot.bottom + 42, 'Offered writes per second', 'middle'),
    ...x.ticks.map((tick) => text('muted', x.at(tick), plot.bottom + 20, formatTick(tick), 'middle')),
    ...y.ticks.map(
      (tick) =>
        `<path class="grid" d="M${left} ${y.at(tick)}H${right}"/>` +
        text('muted', left - 8, y.at(tick) + 4, formatTick(tick), 'end'),
    ),
    ...sweeps.map(
      ({ levels }, i) =>
        `<g class="series${i}">${metrics.map((metric) => line(levels, metric)).join('')}</g>`,
    ),
  ]
}

/** Maps the powers of ten around `values` to the positions from `start` to `end`. */
function logScale(
  values: number[],
  start: number,
  end: number,
): { at(value: number): number; ticks: number[] } {
  const exponents = values.filter((value) => value > 0).map(Math.log10)
  const low = Math.floor(Math.min(...exponents))
  const decades = Math.floor(Math.max(...exponents)) + 1 - low
  return {
    at: (value) => Math.round(start + ((end - start) * Math.max(0, Math.log10(value) - low)) / decades),
    ticks: Array.from({ length: decades + 1 }, (_, i) => 10 ** (low + i)),
  }
}

function text(classes: string, x: number, y: number, content: string, anchor: string): string {
  return `<text class="${classes}" x="${x}" y="${y}" text-anchor="${anchor}">${content}</text>`
}

function formatTick(value: number): string {
  return value.toLocaleString('en-US', { notation: 'compact' })
}
