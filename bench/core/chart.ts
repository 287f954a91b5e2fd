/** Renders three-node throughput against proposals in flight as an SVG chart. */

import type { CoreResult } from './results.ts'

/** A line of `--json` output. */
export type RecordedResult = CoreResult & { readonly machine: string; readonly date: string }

const [width, height] = [840, 470]
/** The plot area. Series labels go to its right. */
const area = { left: 70, right: 610, top: 70, bottom: 410 }
const labelGap = 17

/** Each library has one color. Non-default configurations are dashed. */
const seriesStyles: Readonly<Record<string, { readonly colorClass: string; readonly isDashed: boolean }>> = {
  quorate: { colorClass: 'quorate', isDashed: false },
  'quorate, not coalesced': { colorClass: 'quorate', isDashed: true },
  'etcd-io/raft': { colorClass: 'etcd', isDashed: false },
  'etcd-io/raft, batched proposals': { colorClass: 'etcd', isDashed: true },
  'raft-rs': { colorClass: 'rust', isDashed: false },
  'raft-rs, batch_append': { colorClass: 'rust', isDashed: true },
  'raft-rs, batch + skip_bcast_commit': { colorClass: 'rust', isDashed: true },
}

const style = `
  svg { font: 13px system-ui, sans-serif }
  .page { fill: #fff } text { fill: #1f2328 } .muted { fill: #59636e } .grid { stroke: #d1d9e0 }
  .line { fill: none; stroke-width: 2.5; stroke-linejoin: round } .dashed { stroke-dasharray: 6 5 }
  .quorate { color: #0969da } .etcd { color: #1a7f37 } .rust { color: #bc4c00 }
  .line { stroke: currentColor } .dot, .name { fill: currentColor } .strong { font-weight: 600 }
  @media (prefers-color-scheme: dark) {
    .page { fill: #0d1117 } text { fill: #f0f6fc } .muted { fill: #9198a1 } .grid { stroke: #3d444d }
    .quorate { color: #4493f8 } .etcd { color: #3fb950 } .rust { color: #f0883e }
    .name { fill: currentColor }
  }
`

/** Returns the SVG source. Throws if there are no three-node results. */
export function renderChart(results: readonly RecordedResult[]): string {
  const points = results.filter(({ nodes }) => nodes === 3)
  if (points.length === 0) throw new Error('Cannot render the chart: no three-node results')
  const levels = [...new Set(points.map(({ inFlight }) => inFlight))].toSorted((a, b) => a - b)
  const x = (inFlight: number): number =>
    area.left + ((area.right - area.left) * (levels.indexOf(inFlight) + 0.5)) / levels.length
  const rates = points.map(({ entriesPerCpuSecond }) => entriesPerCpuSecond)
  const y = logScale(Math.min(...rates), Math.max(...rates))
  const lines = Object.entries(seriesStyles)
    .map(([implementation, { colorClass, isDashed }]) => ({
      implementation,
      colorClass,
      isDashed,
      points: points.filter((point) => point.implementation === implementation),
    }))
    .filter((line) => line.points.length > 0)
  const ends = lines.map((line) => y.at(line.points.at(-1)?.entriesPerCpuSecond ?? 1))
  const labels = separateLabels(ends)
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" role="img" aria-labelledby="title">`,
    `<title id="title">Committed entries per CPU second, by proposals in flight</title>`,
    `<style>${style}</style>`,
    `<rect class="page" width="${width}" height="${height}"/>`,
    `<text class="strong" x="${area.left}" y="28">Committed entries per CPU second</text>`,
    `<text class="muted" x="${area.left}" y="48">3 nodes in one thread, 100-byte entries, logarithmic scale</text>`,
    ...y.gridLines.map(
      (value) =>
        `<line class="grid" x1="${area.left}" x2="${area.right - 44}" y1="${y.at(value)}" y2="${y.at(value)}"/>` +
        `<text class="muted" text-anchor="end" x="${area.left - 8}" y="${y.at(value) + 4}">${formatRate(value)}</text>`,
    ),
    ...levels.map(
      (value) =>
        `<text class="muted" text-anchor="middle" x="${x(value)}" y="${area.bottom + 20}">${value}</text>`,
    ),
    `<text class="muted" text-anchor="middle" x="${(area.left + area.right) / 2}" y="${area.bottom + 42}">proposals in flight</text>`,
    ...lines.map((line, i) =>
      drawLine(
        line,
        line.points.map((point) => [x(point.inFlight), y.at(point.entriesPerCpuSecond)]),
        labels[i] ?? 0,
      ),
    ),
    '</svg>\n',
  ].join('\n')
}

function drawLine(
  {
    implementation,
    colorClass,
    isDashed,
  }: { readonly implementation: string; readonly colorClass: string; readonly isDashed: boolean },
  positions: readonly (readonly [number, number])[],
  labelY: number,
): string {
  const dots = positions.map(([cx, cy]) => `<circle class="dot" cx="${cx}" cy="${cy}" r="3.5"/>`)
  return `<g class="${colorClass}">
<polyline class="line${isDashed ? ' dashed' : ''}" points="${positions.map((position) => position.join(',')).join(' ')}"/>
${dots.join('\n')}
<text class="name" x="${area.right - 36}" y="${labelY + 4}">${implementation}</text>
</g>`
}

/** Parses the output of `npm run bench -- core --json`. */
export function parseResults(text: string): readonly RecordedResult[] {
  return text
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map((line, i) => {
      const point = JSON.parse(line) as Partial<RecordedResult>
      const { implementation, nodes, inFlight, entriesPerCpuSecond: rate } = point
      if (typeof implementation !== 'string' || !Object.hasOwn(seriesStyles, implementation))
        throw new Error(`line ${i + 1} has an unknown implementation: ${line}`)
      if (![nodes, inFlight, rate].every((value) => typeof value === 'number' && value > 0))
        throw new Error(`line ${i + 1} has a missing or non-positive number: ${line}`)
      return point as RecordedResult
    })
}

/** Returns a logarithmic scale that covers the range, with grid lines at 1, 2 and 5 times each power of ten. */
function logScale(min: number, max: number): { at(value: number): number; gridLines: readonly number[] } {
  const steps = Array.from({ length: 40 }, (_, i) => ([1, 2, 5][i % 3] ?? 1) * 10 ** Math.floor(i / 3))
  const [low, high] = [steps.findLast((step) => step <= min) ?? 1, steps.find((step) => step >= max) ?? max]
  const scale = (area.bottom - area.top) / Math.log(high / low)
  return {
    at: (value) => Math.round((area.bottom - Math.log(value / low) * scale) * 10) / 10,
    gridLines: steps.filter((step) => step >= low && step <= high),
  }
}

/** Moves labels down until none overlap. */
function separateLabels(positions: readonly number[]): readonly number[] {
  const moved = [...positions]
  let last = Number.NEGATIVE_INFINITY
  for (const i of [...positions.keys()].toSorted((a, b) => (positions[a] ?? 0) - (positions[b] ?? 0))) {
    last = Math.max(positions[i] ?? 0, last + labelGap)
    moved[i] = last
  }
  return moved
}

function formatRate(value: number): string {
  return value >= 1_000_000 ? `${value / 1_000_000} M` : `${value / 1000} k`
}
