/** Draws the client, and its requests and responses on their way to and from the nodes. */

import { byId, h, render, s } from '../panels/dom.ts'
import { formatOutcome, formatRequest, positionOf, type RequestView } from '../trace/client.ts'
import { curveAround, labelStop, type Layout, pathOf, type Point, pointOn, translate } from './geometry.ts'
import { charWidth, Pill } from './pill.ts'

const listedRequests = 3
const maxLabelLength = 24

export class ClientLayer {
  /** Belongs behind the nodes. */
  readonly paths = s('g', { 'aria-hidden': 'true' })
  /** Belongs in front of the nodes. */
  readonly labels = s('g', { 'aria-hidden': 'true' })
  readonly #list = h('ul', {})

  constructor() {
    byId('client').append(h('b', {}, 'Client'), this.#list)
  }

  /** @param origin - The point on the client's edge at which the paths start. */
  draw(
    requests: readonly RequestView[],
    t: number,
    origin: Point,
    layout: Layout,
    reducedMotion: boolean,
  ): void {
    // The client learns an outcome when the response arrives, not when it leaves.
    const rows = requests.slice(-listedRequests).map((request) => {
      const status = positionOf(request, t) === null ? request.response?.status : undefined
      return [
        formatRequest(request),
        status === undefined ? 'waiting' : formatOutcome(request),
        status ?? 'waiting',
      ] as const
    })
    render(this.#list, rows.flat(), () =>
      rows.map(([text, outcome, status]) =>
        h('li', { 'data-status': status }, h('span', {}, text), ' ', h('em', {}, outcome)),
      ),
    )
    this.paths.replaceChildren()
    this.labels.replaceChildren()
    // Of several requests to one node, only the last is drawn.
    const underway = requests.filter((request) => positionOf(request, t) !== null)
    for (const request of new Map(underway.map((item) => [item.node, item])).values())
      this.#drawRequest(request, reducedMotion ? 1 : (positionOf(request, t) ?? 0), origin, layout)
  }

  #drawRequest(request: RequestView, position: number, origin: Point, layout: Layout): void {
    const { positions, scale } = layout
    const target = positions.get(request.node)
    if (target === undefined) return
    const others = [...positions.values()].filter((point) => point !== target)
    const curve = curveAround(origin, target, others, scale)
    const { from, to } = curve
    const text = (request.response === null ? formatRequest(request) : formatOutcome(request)).slice(
      0,
      maxLabelLength,
    )
    const labelScale = Math.max(1, scale)
    const width = (12 + charWidth * text.length) * labelScale
    // Keep the label off both the client and the nodes.
    const end = labelStop(curve, { width, height: 18 * labelScale }, target, layout)
    const length = Math.hypot(to.x - from.x, to.y - from.y) || 1
    const start = Math.min(end, (12 + ((width / 2) * Math.abs(to.x - from.x)) / length) / length)
    const transform = translate(pointOn(curve, start + position * (end - start)), labelScale)
    const pill = new Pill('request', 'client')
    pill.draw(text)
    this.paths.append(s('path', { class: 'request-path', d: pathOf(curve) }))
    this.labels.append(
      s('g', { 'data-status': request.response?.status ?? 'waiting', transform }, pill.element),
    )
  }
}
