/** Draws the client, and its requests and responses on their way to and from the nodes. */

import { byId, h, s } from '../panels/dom.ts'
import { formatOutcome, formatRequest, type RequestView } from '../trace/client.ts'
import { curveAround, ease, labelStop, type Layout, type Point, pointOn } from './geometry.ts'

/** The simulator delivers requests and responses instantly. These durations only make them visible. */
const requestDuration = 14_000
const responseDuration = 40_000
const listedRequests = 3

/** A request or response that is on the stage. */
export interface Transit {
  readonly node: number
  readonly text: string
  readonly status: 'waiting' | 'done' | 'lost' | 'unknown'
  /** 0 at the client, 1 at the node. */
  readonly fraction: number
}

/** Returns what to draw at time `t`: one item per node. A request stays at its node until the response. */
export function transitsAt(
  requests: readonly RequestView[],
  t: number,
  reducedMotion = false,
): readonly Transit[] {
  const transits = new Map<number, Transit>()
  for (const request of requests) {
    const { node, sentAt, response } = request
    if (response === null) {
      const fraction = reducedMotion ? 1 : ease((t - sentAt) / requestDuration)
      transits.set(node, { node, text: formatRequest(request), status: 'waiting', fraction })
    } else if (t - response.at < responseDuration) {
      const fraction = reducedMotion ? 0 : 1 - (t - response.at) / responseDuration
      transits.set(node, { node, text: formatOutcome(request), status: response.status, fraction })
    }
  }
  return [...transits.values()]
}

export class ClientLayer {
  /** Belongs behind the nodes. */
  readonly paths = s('g', { 'aria-hidden': 'true' })
  /** Belongs in front of the nodes. */
  readonly labels = s('g', { 'aria-hidden': 'true' })
  readonly #card = byId('client')
  readonly #list = h('ul', {})
  #requests: readonly RequestView[] | null = null
  #renderKey = ''

  constructor() {
    this.#card.append(h('b', {}, 'Client'), this.#list)
  }

  /** @param origin - The point on the client's edge at which the paths start. */
  draw(
    requests: readonly RequestView[],
    t: number,
    origin: Point,
    layout: Layout,
    reducedMotion: boolean,
  ): void {
    if (requests !== this.#requests) this.#drawList(requests)
    const transits = transitsAt(requests, t, reducedMotion)
    const key = transits.length === 0 ? '' : JSON.stringify([transits, origin, [...layout.positions]])
    if (key === this.#renderKey) return
    this.#renderKey = key
    this.paths.replaceChildren()
    this.labels.replaceChildren()
    for (const transit of transits) this.#drawTransit(transit, origin, layout)
  }

  #drawList(requests: readonly RequestView[]): void {
    this.#requests = requests
    const rows = requests
      .slice(-listedRequests)
      .map((request) =>
        h(
          'li',
          { 'data-status': request.response?.status ?? 'waiting' },
          h('span', {}, formatRequest(request)),
          ' ',
          h('em', {}, formatOutcome(request)),
        ),
      )
    this.#list.replaceChildren(...(rows.length > 0 ? rows : [h('li', { class: 'empty' }, 'no requests yet')]))
  }

  #drawTransit({ node, text, status, fraction }: Transit, origin: Point, layout: Layout): void {
    const { positions, scale } = layout
    const target = positions.get(node)
    if (target === undefined) return
    const curve = curveAround(
      origin,
      target,
      [...positions.values()].filter((point) => point !== target),
      scale,
    )
    const { from, control, to } = curve
    const width = 14 + 6.4 * text.length
    // Keep the label off both the client and the nodes.
    const end = labelStop(curve, { width, height: 20 }, target, layout)
    const length = Math.hypot(to.x - from.x, to.y - from.y) || 1
    const start = Math.min(end, (12 + ((width / 2) * Math.abs(to.x - from.x)) / length) / length)
    const { x, y } = pointOn(curve, start + fraction * (end - start))
    this.paths.append(
      s('path', {
        class: 'request-path',
        d: `M${from.x} ${from.y}Q${control.x} ${control.y} ${to.x} ${to.y}`,
      }),
    )
    const label = s(
      'g',
      { class: 'request', 'data-status': status, transform: `translate(${x.toFixed(1)} ${y.toFixed(1)})` },
      s('rect', { x: -width / 2, y: -10, width, height: 20, rx: 5 }),
      s('text', { y: 4 }, text),
    )
    this.labels.append(label)
  }
}
