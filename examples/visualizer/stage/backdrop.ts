/** The layer behind the nodes: configuration outlines and faulty links. */

import { s } from '../panels/dom.ts'
import type { ClusterView, LinkView } from '../trace/view.ts'
import { headingOn, hull, type Point, pointOn, radius, type Curve, curveBetween } from './geometry.ts'

/** The width needed by the joint configuration's legend. */
const legendWidth = 200

export class Backdrop {
  readonly element = s('g', { 'aria-hidden': 'true' })
  #renderKey = ''

  draw(view: ClusterView, positions: ReadonlyMap<number, Point>, scale: number): void {
    const { voters, votersOutgoing } = view.config
    const links = view.links.map(
      ({ from, to, isCut, loss, delay }) => `${from}>${to}${isCut}${loss}.${delay}`,
    )
    const coordinates = [...positions].map(([id, { x, y }]) => `${id}${x}${y}`)
    const key = [voters.join(), votersOutgoing.join(), links.join(), coordinates.join(), scale].join('|')
    if (key === this.#renderKey) return
    this.#renderKey = key
    const isJoint = votersOutgoing.length > 0
    this.element.replaceChildren(
      ...voterOutline(
        voters,
        positions,
        isJoint ? 'quorum joint incoming' : 'quorum incoming',
        scale * (radius + 33),
      ),
      ...(isJoint ? voterOutline(votersOutgoing, positions, 'quorum outgoing', scale * (radius + 41)) : []),
      ...(isJoint ? jointLegend(positions) : []),
      ...view.links.flatMap((link) => renderLink(link, view.links, positions, scale)),
    )
  }
}

function voterOutline(
  ids: readonly number[],
  positions: ReadonlyMap<number, Point>,
  className: string,
  padding: number,
): SVGElement[] {
  const points = ids.flatMap((id) => positions.get(id) ?? [])
  return points.length < 2 ? [] : [s('path', { class: className, d: hull(points, padding) })]
}

/** Draws the legend to the left of the nodes, or in their center if it does not fit. */
function jointLegend(positions: ReadonlyMap<number, Point>): SVGElement[] {
  const points = [...positions.values()]
  const [left, top] = [Math.min(...points.map(({ x }) => x)), Math.min(...points.map(({ y }) => y))]
  const [right, bottom] = [Math.max(...points.map(({ x }) => x)), Math.max(...points.map(({ y }) => y))]
  const isInside = left < legendWidth
  const anchor = isInside
    ? { x: (left + right) / 2, y: (top + bottom) / 2, 'text-anchor': 'middle' }
    : { x: 16, y: bottom + 40 }
  return ['— new voters', '- - old voters (both need a majority)'].map((text, line) =>
    s('text', { ...anchor, class: 'quorum-name', y: anchor.y + 16 * line }, text),
  )
}

function arrowhead(curve: Curve, isCut: boolean): SVGElement {
  const { x, y } = curve.to
  const degrees = (headingOn(curve, 1) * 180) / Math.PI
  return s('path', {
    class: isCut ? 'link-head cut' : 'link-head',
    d: 'M2 0L-9 -5V5Z',
    transform: `translate(${x.toFixed(1)} ${y.toFixed(1)}) rotate(${degrees.toFixed(1)})`,
  })
}

/** Draws a faulty link as an arrow. A link that is cut in both directions is drawn as one line. */
function renderLink(
  { from, to, isCut, loss, delay }: LinkView,
  links: readonly LinkView[],
  positions: ReadonlyMap<number, Point>,
  scale: number,
): SVGElement[] {
  const [a, b] = [positions.get(from), positions.get(to)]
  if (a === undefined || b === undefined) return []
  const isCutBothWays = isCut && links.some((link) => link.isCut && link.from === to && link.to === from)
  if (isCutBothWays && from > to) return []
  const curve = curveBetween(a, b, scale)
  const control = isCutBothWays ? { x: (a.x + b.x) / 2, y: (a.y + b.y) / 2 } : curve.control
  const { x, y } = isCutBothWays ? control : pointOn(curve, 0.5)
  const d = `M${curve.from.x} ${curve.from.y}Q${control.x} ${control.y} ${curve.to.x} ${curve.to.y}`
  const labels = [
    loss > 0 ? `−${Math.round(loss / 10_000)} %` : '',
    delay > 0 ? `+${Math.round(delay / 1000)} ms` : '',
  ]
  return [
    s('path', { class: isCut ? 'link cut' : 'link degraded', d }),
    ...(isCutBothWays ? [] : [arrowhead(curve, isCut)]),
    s('text', { class: 'link-label', x, y }, isCut ? '✕' : labels.filter((text) => text !== '').join(' ')),
  ]
}
