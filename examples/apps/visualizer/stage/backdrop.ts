/** The layer behind the nodes: partition walls and configuration outlines. */

import { render, s, setAttr } from '../panels/dom.ts'
import { nodeName } from '../trace/names.ts'
import { formatCounts, type Side } from '../trace/partition.ts'
import type { ClusterView } from '../trace/view.ts'
import { type Box, boxAround, hull, type Layout, type Point, radius, wallsOf } from './geometry.ts'
import type { LabelSpace } from './label-space.ts'
import { pillSize } from './pill.ts'

/** The height of the heading above each side of a partition. */
export const headingHeight = 34
const lineHeight = 15
const brick = { width: 12, height: 9 }

/** A line of the text in the center of the nodes. `y` is its baseline. */
interface NoteLine extends Point {
  readonly className: string
  readonly text: string
}

export class Backdrop {
  readonly element = s('g', { id: 'backdrop', role: 'img' })

  draw(view: ClusterView, sides: readonly Side[], layout: Layout, space: LabelSpace): void {
    const { positions, columns } = layout
    const note = columns.length > 0 ? [] : placeNote(view, sides, positions, space)
    render(this.element, [layout, JSON.stringify([view.config, sides, note])], () =>
      columns.length > 0
        ? [
            ...columns.map((column, index) => renderSide(sides[index] as Side, column)),
            ...wallsOf(layout).map((x) => renderWall(x, columns[0] as Box)),
          ]
        : [...renderOutlines(view, layout), ...note.map(renderNoteLine)],
    )
    setAttr(this.element, 'aria-label', describeSides(sides))
  }
}

function describeSides(sides: readonly Side[]): string {
  const descriptions = sides.map(
    (side) =>
      `${side.ids.map((id) => nodeName(id)).join(', ')}: ${side.hasMajority ? 'majority' : 'no majority'}, ${formatCounts(side)}`,
  )
  return `${sides.length > 1 ? 'Partition' : 'No partition'}. ${descriptions.join('. ')}`
}

function renderSide(side: Side, { x, y, width, height }: Box): SVGElement {
  const counts = formatCounts(side)
  // Compress text that is wider than its column.
  const fit = (text: string, charWidth: number): Record<string, string | number> =>
    text.length * charWidth > width - 20 ? { textLength: width - 20, lengthAdjust: 'spacingAndGlyphs' } : {}
  const title = side.hasMajority ? 'Majority' : 'No majority'
  return s(
    'g',
    { class: side.hasMajority ? 'side majority' : 'side' },
    s('rect', { x: x + 2, y, width: width - 4, height, rx: 10 }),
    s('text', { class: 'title', x: x + 12, y: y + 16, ...fit(title, 6.6) }, title),
    s('text', { x: x + 12, y: y + 29, ...fit(counts, 5.4) }, counts),
  )
}

function renderWall(x: number, { y, height }: Box): SVGElement {
  const left = x - brick.width / 2
  const rows = Math.round(height / brick.height)
  const rowHeight = height / rows
  const joints = Array.from(
    { length: rows },
    (_, row) =>
      `M${left} ${y + row * rowHeight}h${brick.width}m${-brick.width * (row % 2 === 0 ? 0.33 : 0.67)} 0v${rowHeight}`,
  )
  return s(
    'g',
    { class: 'wall' },
    s('rect', { x: left, y, width: brick.width, height, rx: 2 }),
    s('path', { d: joints.join('') }),
  )
}

/** Outlines the voters, unless every node is a voter of a simple configuration. */
function renderOutlines({ config, nodes }: ClusterView, { positions, scale }: Layout): SVGElement[] {
  const outline = (ids: readonly number[], className: string, padding: number): SVGElement[] => {
    const points = ids.flatMap((id) => positions.get(id) ?? [])
    return points.length < 2
      ? []
      : [s('path', { class: className, d: hull(points, scale * (radius + padding)) })]
  }
  if (config.votersOutgoing.length > 0) {
    return [
      ...outline(config.voters, 'quorum joint incoming', 31),
      ...outline(config.votersOutgoing, 'quorum outgoing', 37),
    ]
  }
  return config.voters.length < nodes.length ? outline(config.voters, 'quorum incoming', 32) : []
}

/** Returns the lines that say that there is no majority, or else what the joint outlines mean. */
function placeNote(
  { config }: ClusterView,
  sides: readonly Side[],
  positions: ReadonlyMap<number, Point>,
  space: LabelSpace,
): NoteLine[] {
  const points = [...positions.values()]
  const [first] = sides
  if (first === undefined || points.length < 3 || config.voters.length === 0) return []
  const majority = sides.find(({ hasMajority }) => hasMajority)
  const names = (ids: readonly number[]): string => ids.map((id) => nodeName(id)).join(' ')
  const lines: [className: string, text: string][] = []
  if (majority === undefined) {
    lines.push(['warning', 'No majority'])
    if (sides.length === 1) lines.push(['', `${formatCounts(first)} available`])
  } else if (sides.length > 1) {
    lines.push(['new', `Majority: ${names(majority.ids)}`])
  } else if (config.votersOutgoing.length > 0) {
    lines.push(
      ['old', `old voters: ${names(config.votersOutgoing)}`],
      ['new', `new voters: ${names(config.voters)}`],
    )
  }
  const x = points.reduce((sum, point) => sum + point.x, 0) / points.length
  const y = points.reduce((sum, point) => sum + point.y, 0) / points.length
  const top = y + 4 - (lineHeight * (lines.length - 1)) / 2
  const placed = lines.map(([className, text], line) => ({ className, text, x, y: top + lineHeight * line }))

  // Labels keep clear of the note. On a small stage, it omits a line that a node would cover.
  return placed.filter((line) =>
    space.claim(boxAround({ x, y: line.y - 4 }, { ...pillSize(line.text, 1), height: 16 })),
  )
}

function renderNoteLine({ className, text, x, y }: NoteLine): SVGElement {
  return s('text', { class: `note ${className}`, x, y }, text)
}
