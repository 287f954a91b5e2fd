/** The results as a picture: entries for each second of the processor over what is outstanding, for three nodes. */

import type { PeerResult } from './result.ts'

type Point = Pick<PeerResult, 'peer' | 'nodes' | 'outstanding' | 'entriesPerCpuSecond'>

const [width, height] = [840, 470]
/** Of the part with the lines; beside it on the right are their names. */
const area = { left: 70, right: 610, top: 70, bottom: 410 }
const labelGap = 17

/** Hue of an implementation; the other way to drive it is dashed. */
const looks: Readonly<Record<string, { readonly hue: string; readonly isDashed: boolean }>> = {
  quorate: { hue: 'own', isDashed: false },
  'quorate, not coalesced': { hue: 'own', isDashed: true },
  'etcd-io/raft': { hue: 'etcd', isDashed: false },
  'etcd-io/raft, proposals together': { hue: 'etcd', isDashed: true },
  'raft-rs': { hue: 'rust', isDashed: false },
  'raft-rs, batch_append': { hue: 'rust', isDashed: true },
  'raft-rs, and skip_bcast_commit': { hue: 'rust', isDashed: true },
  coaty: { hue: 'coaty', isDashed: false },
  'coaty, strings for bytes': { hue: 'coaty', isDashed: true },
}

const style = `
  svg { font: 13px system-ui, sans-serif }
  .page { fill: #fff } text { fill: #1f2328 } .quiet { fill: #59636e } .grid { stroke: #d1d9e0 }
  .line { fill: none; stroke-width: 2.5; stroke-linejoin: round } .dashed { stroke-dasharray: 6 5 }
  .own { color: #0969da } .etcd { color: #1a7f37 } .rust { color: #bc4c00 } .coaty { color: #8250df }
  .line { stroke: currentColor } .dot, .name { fill: currentColor } .strong { font-weight: 600 }
  @media (prefers-color-scheme: dark) {
    .page { fill: #0d1117 } text { fill: #f0f6fc } .quiet { fill: #9198a1 } .grid { stroke: #3d444d }
    .own { color: #4493f8 } .etcd { color: #3fb950 } .rust { color: #f0883e } .coaty { color: #ab7df8 }
    .name { fill: currentColor }
  }
`

/**
 * @param results - of `npm run bench:peers -- --json`
 * @returns an SVG
 * @throws Error if there is nothing of three nodes in it
 */
export function chartOf(results: readonly Point[]): string {
  const points = results.filter(({ nodes }) => nodes === 3)
  if (points.length === 0) throw new Error('there is nothing to draw: no result of three nodes')
  const outstandings = [...new Set(points.map(({ outstanding }) => outstanding))].toSorted((a, b) => a - b)
  const x = (outstanding: number): number =>
    area.left + ((area.right - area.left) * (outstandings.indexOf(outstanding) + 0.5)) / outstandings.length
  const rates = points.map(({ entriesPerCpuSecond }) => entriesPerCpuSecond)
  const y = logarithmic(Math.min(...rates), Math.max(...rates))
  const lines = Object.entries(looks)
    .map(([peer, { hue, isDashed }]) => ({
      peer,
      hue,
      isDashed,
      points: points.filter((point) => point.peer === peer),
    }))
    .filter((line) => line.points.length > 0)
  const ends = lines.map((line) => y.at(line.points.at(-1)?.entriesPerCpuSecond ?? 1))
  const labels = apart(ends)
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" role="img" aria-labelledby="title">`,
    `<title id="title">Committed entries for each second of the processor, by proposals outstanding</title>`,
    `<style>${style}</style>`,
    `<rect class="page" width="${width}" height="${height}"/>`,
    `<text class="strong" x="${area.left}" y="28">Committed entries for each second of the processor</text>`,
    `<text class="quiet" x="${area.left}" y="48">3 nodes in one thread, 100 bytes each; a logarithmic scale</text>`,
    ...y.lines.map(
      (value) =>
        `<line class="grid" x1="${area.left}" x2="${area.right - 44}" y1="${y.at(value)}" y2="${y.at(value)}"/>` +
        `<text class="quiet" text-anchor="end" x="${area.left - 8}" y="${y.at(value) + 4}">${short(value)}</text>`,
    ),
    ...outstandings.map(
      (value) =>
        `<text class="quiet" text-anchor="middle" x="${x(value)}" y="${area.bottom + 20}">${value}</text>`,
    ),
    `<text class="quiet" text-anchor="middle" x="${(area.left + area.right) / 2}" y="${area.bottom + 42}">proposals outstanding</text>`,
    ...lines.map(({ points: own, ...look }, i) =>
      drawLine(
        look,
        own.map((point) => [x(point.outstanding), y.at(point.entriesPerCpuSecond)]),
        labels[i] ?? 0,
      ),
    ),
    '</svg>\n',
  ].join('\n')
}

function drawLine(
  { peer, hue, isDashed }: { readonly peer: string; readonly hue: string; readonly isDashed: boolean },
  places: readonly (readonly [number, number])[],
  label: number,
): string {
  const dots = places.map(([cx, cy]) => `<circle class="dot" cx="${cx}" cy="${cy}" r="3.5"/>`)
  return `<g class="${hue}">
<polyline class="line${isDashed ? ' dashed' : ''}" points="${places.map((place) => place.join(',')).join(' ')}"/>
${dots.join('\n')}
<text class="name" x="${area.right - 36}" y="${label + 4}">${peer}</text>
</g>`
}

/** Reads lines of JSON. */
export function readResults(text: string): readonly Point[] {
  return text
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map((line, i) => {
      const point = JSON.parse(line) as Partial<Point>
      const { peer, nodes, outstanding, entriesPerCpuSecond: rate } = point
      if (typeof peer !== 'string' || !Object.hasOwn(looks, peer))
        throw new Error(`line ${i + 1} is no result of this bench: ${line}`)
      if (![nodes, outstanding, rate].every((value) => typeof value === 'number' && value > 0))
        throw new Error(`line ${i + 1} has numbers that cannot be: ${line}`)
      return point as Point
    })
}

/** From the power of ten, or twice or five times one, that is below all, to the one that is above. */
function logarithmic(least: number, most: number): { at(value: number): number; lines: readonly number[] } {
  const steps = Array.from({ length: 40 }, (_, i) => ([1, 2, 5][i % 3] ?? 1) * 10 ** Math.floor(i / 3))
  const [low, high] = [
    steps.findLast((step) => step <= least) ?? 1,
    steps.find((step) => step >= most) ?? most,
  ]
  const scale = (area.bottom - area.top) / Math.log(high / low)
  return {
    at: (value) => Math.round((area.bottom - Math.log(value / low) * scale) * 10) / 10,
    lines: steps.filter((step) => step >= low && step <= high),
  }
}

/** Moves names down until none is written over another. */
function apart(places: readonly number[]): readonly number[] {
  const moved = [...places]
  let last = Number.NEGATIVE_INFINITY
  for (const i of [...places.keys()].toSorted((a, b) => (places[a] ?? 0) - (places[b] ?? 0))) {
    last = Math.max(places[i] ?? 0, last + labelGap)
    moved[i] = last
  }
  return moved
}

function short(value: number): string {
  return value >= 1_000_000 ? `${value / 1_000_000} M` : `${value / 1000} k`
}
