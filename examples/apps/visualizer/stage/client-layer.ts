/** Draws the client, and its requests and responses on their way to and from the nodes. */

import type { Frame } from '../app.ts'
import { byId, h, render, s, setText } from '../panels/dom.ts'
import { byLastChange, formatOutcome, formatRequest, positionOf, type RequestView } from '../trace/client.ts'
import { shorten } from '../trace/text.ts'
import { curveAround, labelStop, type Layout, pathOf, type Point, translate } from './geometry.ts'
import type { LabelSpace } from './label-space.ts'
import { Pill, pillSize } from './pill.ts'

const maxLabelLength = 24

export class ClientLayer {
  /** Belongs behind the nodes. */
  readonly paths = s('g', { 'aria-hidden': 'true' })
  /** Belongs in front of the nodes. */
  readonly labels = s('g', { 'aria-hidden': 'true' })
  /** A narrow box has one row. This counts the others, which appear while the box has the focus. */
  readonly #more = h('small', {})
  readonly #list = h('ul', {})

  constructor() {
    byId('client').append(h('b', {}, 'Client', this.#more), this.#list)
  }

  /** @param origin - The point on the client's edge at which the paths start. */
  draw(frame: Frame, origin: Point, layout: Layout, space: LabelSpace, reducedMotion: boolean): void {
    const { view, t, scope } = frame
    this.#drawList(rowsOf(frame))

    this.paths.replaceChildren()
    this.labels.replaceChildren()
    if (!scope.parts.has('client')) return

    // Of several requests to one node, only the last is drawn.
    const underway = view.requests.filter((request) => positionOf(request, t) !== null)
    for (const request of new Map(underway.map((item) => [item.node, item])).values())
      this.#drawRequest(request, reducedMotion ? 1 : (positionOf(request, t) ?? 0), origin, layout, space)
  }

  #drawList(rows: readonly Row[]): void {
    const hasChanged = render(this.#list, rows.flat(), () =>
      rows.map(([text, outcome, status]) =>
        h('li', { 'data-status': status }, h('span', {}, text), ' ', h('em', {}, outcome)),
      ),
    )
    if (!hasChanged) return

    const others = rows.slice(0, -1)
    const waiting = others.filter(([, , status]) => status === 'waiting').length
    const count = waiting > 0 ? `+${waiting} waiting` : `+${others.length} more`
    setText(this.#more, others.length === 0 ? '' : count)
    this.#list.scrollTo(0, this.#list.scrollHeight)
  }

  #drawRequest(
    request: RequestView,
    position: number,
    origin: Point,
    layout: Layout,
    space: LabelSpace,
  ): void {
    const { positions, scale } = layout
    const target = positions.get(request.node)
    if (target === undefined) return
    const others = [...positions.values()].filter((point) => point !== target)
    const curve = curveAround(origin, target, others, scale, space.bounds)
    this.paths.append(s('path', { class: 'request-path', d: pathOf(curve) }))

    const text = shorten(
      request.response === null ? formatRequest(request) : formatOutcome(request),
      maxLabelLength,
    )
    const labelScale = Math.max(1, scale)
    const size = pillSize(text, labelScale)
    const center = space.claimNear(curve, position * labelStop(curve, size, target, scale), size)
    if (center === null) return

    const pill = new Pill('request', 'client')
    pill.draw(text)
    const transform = translate(center, labelScale)
    this.labels.append(
      s('g', { 'data-status': request.response?.status ?? 'waiting', transform }, pill.element),
    )
  }
}

type Row = readonly [request: string, outcome: string, status: string]

/** Returns the rows of the client's box. The last is the latest change. */
function rowsOf({ view, t, refusal }: Frame): Row[] {
  const rows = byLastChange(view.requests, t).map((request): Row => {
    // The client learns an outcome when the response arrives, not when it leaves.
    const status = positionOf(request, t) === null ? request.response?.status : undefined
    return [
      formatRequest(request),
      status === undefined ? 'waiting' : formatOutcome(request),
      status ?? 'waiting',
    ]
  })

  // A refused request is not part of the run. It is listed while its reason is shown, so that the user does
  // not take the outcome of the previous request for its own.
  const action = refusal?.action
  if (action?.kind === 'submit' || action?.kind === 'read')
    rows.push([formatRequest({ value: null, ...action }), 'refused', 'refused'])

  return rows
}
