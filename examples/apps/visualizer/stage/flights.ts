/** Draws the messages between nodes: an arrow for each, with a label that moves along it. */

import type { Frame } from '../app.ts'
import { s, setAttr } from '../panels/dom.ts'
import { nodeName } from '../trace/names.ts'
import { lossDuration } from '../trace/reduce.ts'
import type { FlightView, LossView } from '../trace/view.ts'
import { formatMessage } from './format-message.ts'
import {
  type Curve,
  curveBetween,
  fractionBeforeWall,
  headingOn,
  type Layout,
  pathOf,
  type Point,
  pointOn,
  translate,
  wallsOf,
} from './geometry.ts'
import { farOffsets, type LabelSpace } from './label-space.ts'
import { styleOf } from './message-style.ts'
import { Pill, pillSize } from './pill.ts'

/** With more messages in flight, labels would fill the stage, so dots replace them. */
const maxLabeled = 14
/**
 * Labels stay this far from both ends of their arrow, as a fraction of it, so that they do not cover the
 * nodes.
 */
const margin = 0.12
/** At the smallest scale of a label, this gives a target of 44 pixels, which is enough for a finger. */
const targetRadius = 26
const dotRadius = 4

interface Drawing {
  readonly curve: Curve
  readonly text: string | null
  /** The name by which a lesson highlights the message. */
  readonly subject: string
  readonly arrow: SVGElement
  readonly label: SVGElement
  /** An invisible circle around the label, which takes the taps that narrowly miss it. */
  readonly target: SVGElement
}

export class FlightLayer {
  /** Belongs behind the nodes. */
  readonly arrows = s('g', { 'aria-hidden': 'true' })
  /** Belongs in front of the nodes. */
  readonly labels = s('g', { 'aria-hidden': 'true' })
  /** Belongs behind the nodes, so that a dot covers no text. */
  readonly dots = s('g', { 'aria-hidden': 'true' })
  /** Belongs behind the nodes and the dots, so that a target never takes a tap from something visible. */
  readonly targets = s('g', { 'aria-hidden': 'true' })
  readonly #losses = s('g', {})
  readonly #drawn = new Map<FlightView, Drawing>()
  /** The center of each label in the previous frame, or `null` for a dot. */
  readonly #centers = new Map<FlightView, Point | null>()
  #layout: Layout | null = null
  #t = 0

  constructor() {
    this.arrows.append(this.#losses)
  }

  draw({ view, t, scope }: Frame, layout: Layout, space: LabelSpace, reducedMotion: boolean): void {
    const isShown = ({ message }: FlightView | LossView): boolean =>
      scope.parts.has('heartbeats') || styleOf(message).kind !== 'heartbeat'
    const flights = new Set(view.flights.filter(isShown))
    for (const [flight, { arrow, label, target }] of this.#drawn) {
      if (flights.has(flight) && layout === this.#layout) continue
      arrow.remove()
      label.remove()
      target.remove()
      this.#drawn.delete(flight)
    }
    for (const flight of this.#centers.keys()) if (!flights.has(flight)) this.#centers.delete(flight)

    // If the nodes move during a pause, as after opening a link, place all labels afresh.
    if (layout !== this.#layout && t === this.#t) this.#centers.clear()
    this.#layout = layout
    this.#t = t

    const isCrowded = flights.size > maxLabeled
    this.arrows.classList.toggle('crowded', isCrowded)

    const messages = [...flights].flatMap((flight) => {
      const curve = curveOf(flight, layout)
      if (curve === null) return []
      const drawing = this.#drawn.get(flight) ?? this.#add(flight, curve)
      const progress = reducedMotion
        ? 0.5
        : Math.min(1, (t - flight.sentAt) / (flight.arrival - flight.sentAt || 1))
      const fraction = margin + (1 - 2 * margin) * progress
      return { flight, drawing, fraction, isSubject: scope.subjects.has(drawing.subject) }
    })

    // A lesson's subjects get their space first. The other messages follow, from the oldest to the newest.
    const scale = Math.max(0.85, layout.scale)
    messages.sort((a, b) => Number(b.isSubject) - Number(a.isSubject))
    for (const { flight, drawing, fraction, isSubject } of messages) {
      const { curve, text, label, target } = drawing

      // A label moves aside to avoid other text. If it finds no room, it becomes a dot for the rest of the
      // flight, because it would blink if it returned wherever it fits. Only a subject's label returns.
      const previous = this.#centers.get(flight)
      const wantsLabel = text !== null && (isSubject || (previous !== null && !isCrowded))
      const offsets = isSubject ? farOffsets : undefined
      const center = wantsLabel
        ? space.claimNear(curve, fraction, pillSize(text, scale), previous, offsets)
        : null
      this.#centers.set(flight, center)

      const layer = center === null ? this.dots : this.labels
      if (label.parentNode !== layer) layer.append(label)
      setAttr(label, 'data-shape', center === null ? 'dot' : 'label')
      const transform = translate(center ?? pointOn(curve, fraction), scale)
      for (const element of [label, target]) setAttr(element, 'transform', transform)
    }

    this.#losses.replaceChildren(
      ...view.losses.filter(isShown).flatMap((loss) => renderLoss(loss, t, layout)),
    )
  }

  #add(flight: FlightView, curve: Curve): Drawing {
    const { from, to, message } = flight
    const { kind, name, label: text, isResponse } = styleOf(message)
    const className = `message ${kind}${isResponse ? ' response' : ''}`
    const head = `${translate(curve.to)} rotate(${(headingOn(curve, 1) * 180) / Math.PI})`
    const subject = `${message.type} ${from} ${to}`
    const arrow = s(
      'g',
      { class: `${className} arrow`, 'data-subject': subject },
      s('path', { d: pathOf(curve) }),
      s('polygon', { points: '2,0 -7,-4 -7,4', transform: head }),
    )
    const pill = new Pill('', subject)
    pill.draw(text)
    const tip = `${name}, ${nodeName(from)} → ${nodeName(to)}\n${formatMessage(message)}`
    // A phone moves a tap to the nearest element with a click listener. Without one here, that is a node.
    const tappable = { 'data-tip': tip, onclick: () => {} }
    const label = s('g', { class: className, ...tappable }, s('circle', { r: dotRadius }), pill.element)
    const target = s('circle', { class: 'tap-target', r: targetRadius, ...tappable })
    this.arrows.append(arrow)
    this.targets.append(target)

    const drawing = { curve, text, subject, arrow, label, target }
    this.#drawn.set(flight, drawing)
    return drawing
  }
}

function curveOf({ from, to }: FlightView | LossView, { positions, scale }: Layout): Curve | null {
  const [a, b] = [positions.get(from), positions.get(to)]
  return a === undefined || b === undefined || from === to ? null : curveBetween(a, b, scale)
}

/** Draws a fading path that ends in a cross, at the wall or else at the receiver. */
function renderLoss(loss: LossView, t: number, layout: Layout): SVGElement[] {
  const [curve, age] = [curveOf(loss, layout), (t - loss.at) / lossDuration]
  if (curve === null || age > 1) return []
  const fraction = fractionBeforeWall(curve, wallsOf(layout)) ?? 1
  const [{ from }, end] = [curve, pointOn(curve, fraction)]
  const props = {
    class: `message ${styleOf(loss.message).kind} arrow lost`,
    style: `stroke-opacity: ${0.5 * (1 - age)}`,
  }
  const cross = `M${end.x - 4} ${end.y - 4}l8 8m0 -8l-8 8`
  return [s('g', props, s('path', { d: `M${from.x} ${from.y}L${end.x} ${end.y}${cross}` }))]
}
