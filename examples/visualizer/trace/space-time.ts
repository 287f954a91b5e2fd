/** Renders a space-time diagram: one horizontal lane per node, with messages as lines between lanes. */

import { formatMessage } from '../stage/format-message.ts'
import { styleOf } from '../stage/message-style.ts'
import type { Trace } from './trace.ts'
import { nodeName } from './names.ts'

export interface DiagramOptions {
  readonly from: number
  readonly to: number
  readonly width: number
  /** The preferred height. The result can differ, because lane height is clamped. */
  readonly height: number
  /** The position of the playback cursor. */
  readonly now: number
  /** Resolves a CSS custom property such as `--text`. */
  readonly color: (name: string) => string
}

const [minLaneHeight, maxLaneHeight] = [26, 46]
/** The width of an axis label. */
const labelWidth = 74
const [left, top, right, bottom] = [54, 30, 36, 14]
/** More messages would make the diagram illegible. */
const maxMessages = 1500

interface Line {
  readonly from: number
  readonly to: number
  readonly sentAt: number
  arrival: number
  isLost: boolean
  readonly colorVar: string
  readonly isResponse: boolean
  readonly text: string
}

/** Returns the diagram as a standalone SVG document. */
export function spaceTime(
  trace: Trace,
  { from, to, width, height: preferredHeight, now, color }: DiagramOptions,
): string {
  const ids = trace.view(to).nodes.map(({ id }) => id)
  const laneHeight = Math.min(
    maxLaneHeight,
    Math.max(minLaneHeight, (preferredHeight - top - bottom) / Math.max(1, ids.length)),
  )
  const x = (at: number): number => left + ((at - from) / (to - from)) * (width - left - right)
  const y = (id: number): number => top + laneHeight * (ids.indexOf(id) + 0.5)
  const height = top + laneHeight * Math.max(1, ids.length) + bottom
  const parts = [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" height="${height}" font-family="system-ui, sans-serif" font-size="12">`,
    `<rect width="${width}" height="${height}" fill="${color('--surface')}"/>`,
    ...axisTicks(from, to, (width - left) / labelWidth).map(
      (at) =>
        `<path d="M${px(x(at))} ${top - 6}V${height - 8}" stroke="${color('--line')}"/><text x="${px(x(at))}" y="16" text-anchor="middle" fill="${color('--text-3')}">${(at / 1000).toLocaleString('en')} ms</text>`,
    ),
    ...ids.map(
      (id) =>
        `<path d="M${left} ${px(y(id))}H${width - right}" stroke="${color('--text-3')}"/><text x="${left - 12}" y="${px(y(id) + 4)}" text-anchor="end" font-weight="600" fill="${color('--text')}">${nodeName(id)}</text>`,
    ),
  ]
  parts.push(
    `<path d="M${px(x(now))} ${top - 6}V${height - 8}" stroke="${color('--accent')}" stroke-width="1.5"/>`,
  )
  parts.push(...linesOf(trace, from, to).map((line) => renderLine(line, { from, to, color, x, y })))
  parts.push(
    ...marksOf(trace, from, to).map(
      ({ at, node, glyph, colorVar, text }) =>
        `<g><title>${escape(text)}</title><circle cx="${px(x(at))}" cy="${px(y(node))}" r="8" fill="${color('--surface')}" stroke="${color(colorVar)}" stroke-width="1.5"/><text x="${px(x(at))}" y="${px(y(node) + 4)}" text-anchor="middle" font-weight="700" font-size="11" fill="${color(colorVar)}">${glyph}</text></g>`,
    ),
  )
  return `${parts.join('')}</svg>`
}

/** Renders a message, clipped to the diagram's time range. */
function renderLine(
  { sentAt, arrival, isLost, isResponse, colorVar, text, ...ends }: Line,
  {
    from,
    to,
    color,
    x,
    y,
  }: Pick<DiagramOptions, 'from' | 'to' | 'color'> & Readonly<Record<'x' | 'y', (value: number) => number>>,
): string {
  const until = sentAt + (arrival - sentAt) * (isLost ? 0.6 : 1)
  const [visibleFrom, visibleTo] = [Math.max(from, sentAt), Math.min(to, until)]
  if (visibleTo < visibleFrom) return ''
  const yAt = (at: number): number => {
    const fraction = arrival > sentAt ? (at - sentAt) / (arrival - sentAt) : 1
    return y(ends.from) + (y(ends.to) - y(ends.from)) * fraction
  }
  const [x1, y1, x2, y2] = [x(visibleFrom), yAt(visibleFrom), x(visibleTo), yAt(visibleTo)]
  const dash = isResponse ? ' stroke-dasharray="2 4"' : ''
  const path = `<path d="M${px(x1)} ${px(y1)}L${px(x2)} ${px(y2)}" stroke="${color(colorVar)}" stroke-width="1.5"${dash}/>`
  const end = isLost
    ? `<path d="M${px(x2 - 4)} ${px(y2 - 4)}l8 8m0 -8l-8 8" stroke="${color('--warn')}" stroke-width="2"/>`
    : `<circle cx="${px(x2)}" cy="${px(y2)}" r="2.6" fill="${color(colorVar)}"/>`
  return `<g><title>${escape(text)}</title>${path}${visibleTo < until ? '' : end}</g>`
}

function linesOf(trace: Trace, from: number, to: number): readonly Line[] {
  const lines = new Map<number, Line>()
  const lost: Line[] = []
  // Include messages that were sent before the range and arrive within it.
  const first = trace.countAt(from - 500_000)
  for (let index = first; index < trace.records.length; index++) {
    const record = trace.records[index]
    if (record === undefined || record.at > to) break
    if (record.type === 'sent') {
      const { colorVar, isResponse } = styleOf(record.message)
      const { type, to: receiver } = record.message
      const text = `${type} ${nodeName(record.node)} → ${nodeName(receiver)}: ${formatMessage(record.message)}`
      lines.set(record.id, {
        from: record.node,
        to: receiver,
        sentAt: record.at,
        arrival: record.arrival,
        isLost: false,
        colorVar,
        isResponse,
        text,
      })
    } else if (record.type === 'delayed') {
      const line = lines.get(record.id)
      if (line !== undefined) line.arrival = record.arrival
    } else if (record.type === 'lost') {
      const line = record.id === null ? undefined : lines.get(record.id)
      const { colorVar, isResponse } = styleOf(record.message)
      if (line !== undefined) line.isLost = true
      else if (record.id === null)
        lost.push({
          from: record.node,
          to: record.message.to,
          sentAt: record.at,
          arrival: record.at + 37_000,
          isLost: true,
          colorVar,
          isResponse,
          text: `${record.message.type}, lost`,
        })
    }
    if (lines.size + lost.length > maxMessages) break
  }
  return [...lines.values(), ...lost].filter((line) => line.arrival >= from && line.sentAt <= to)
}

interface DiagramMark {
  readonly at: number
  readonly node: number
  readonly glyph: string
  readonly colorVar: string
  readonly text: string
}

function marksOf(trace: Trace, from: number, to: number): readonly DiagramMark[] {
  const styles: Readonly<Record<string, readonly [glyph: string, colorVar: string, text: string]>> = {
    election: ['?', '--msg-vote', 'starts an election'],
    leader: ['★', '--leader', 'leads'],
    crash: ['✕', '--warn', 'crashes'],
    start: ['↑', '--text-2', 'starts'],
    snapshot: ['■', '--msg-snap', 'restores a snapshot'],
  }
  return trace.series.marks.flatMap(({ at, node, kind }) => {
    const style = styles[kind]
    if (style === undefined || node === null || at < from || at > to) return []
    return [{ at, node, glyph: style[0], colorVar: style[1], text: `${nodeName(node)} ${style[2]}` }]
  })
}

function axisTicks(from: number, to: number, maxTicks: number): readonly number[] {
  const step =
    [1e4, 2e4, 5e4, 1e5, 2e5, 5e5, 1e6, 2e6, 5e6, 1e7].find(
      (interval) => (to - from) / interval <= maxTicks,
    ) ?? 6e7
  const ticks: number[] = []
  for (let at = Math.ceil(from / step) * step; at <= to; at += step) ticks.push(at)
  return ticks
}

function px(value: number): string {
  return value.toFixed(1)
}

function escape(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;')
}
