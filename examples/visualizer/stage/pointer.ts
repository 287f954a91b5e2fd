/** Mouse and touch input on the stage: selection, tooltips, message dragging and the partition lasso. */

import type { App } from '../app.ts'
import { byId, h, s } from '../panels/dom.ts'
import { type Slot, slotAt } from '../trace/log.ts'
import { nodeOf, type NodeView } from '../trace/view.ts'
import type { Point } from './geometry.ts'
import { styleOf } from './message-style.ts'
import { describeNode, nodeStateOf } from './node-glyph.ts'
import { formatMessage } from './format-message.ts'
import { nodeName } from '../trace/names.ts'

const dragThreshold = 6
/** The hit radius of a message, in pixels. */
const hitRadius = { mouse: 14, touch: 26 }

const zones = [
  { operation: 'delay', text: 'Delay 100 ms', delay: 100_000 },
  { operation: 'repeat', text: 'Duplicate', delay: 40_000 },
  { operation: 'drop', text: 'Drop', delay: 0 },
] as const

export class StagePointer {
  readonly #app: App
  #pressPoint: Point | null = null
  #draggedId: number | null = null
  #wasPlaying = false
  #lasso: Point[] | null = null
  readonly #outline = s('path', { class: 'lasso' })
  /** The next drag draws a lasso. */
  isLasso = false
  onLassoEnd: () => void = () => {}

  constructor(app: App) {
    this.#app = app
    const { element, scene } = app.stage
    scene.append(this.#outline)
    byId('zones').append(...zones.map(({ text }) => h('span', { class: 'zone' }, text)))
    element.addEventListener('pointerdown', (event) => {
      this.#onPointerDown(event)
    })
    element.addEventListener('pointermove', (event) => {
      this.#onPointerMove(event)
    })
    element.addEventListener('pointerup', (event) => {
      this.#onPointerUp(event)
    })
    element.addEventListener('pointercancel', () => {
      this.#endGesture()
    })
    element.addEventListener('pointerleave', () => {
      app.stage.hideTooltip()
    })
    const logs = byId('log-canvas')
    logs.addEventListener('pointermove', (event) => {
      this.#hoverLogs(event)
    })
    logs.addEventListener('pointerleave', () => {
      app.stage.hideTooltip()
    })
    logs.addEventListener('wheel', (event) => {
      event.preventDefault()
      this.#scroll(Math.sign(event.deltaY + event.deltaX) * -2)
    })
    logs.addEventListener('keydown', ({ key }) => {
      if (key === 'ArrowLeft') this.#scroll(1)
      else if (key === 'ArrowRight') this.#scroll(-1)
    })
  }

  #onPointerDown(event: PointerEvent): void {
    if (event.target instanceof Element && event.target.closest('button') !== null) return
    const point = this.#app.stage.pointOf(event)
    this.#pressPoint = point
    if (this.isLasso) {
      this.#lasso = [point]
      this.#app.stage.element.setPointerCapture(event.pointerId)
      return
    }
    const { stage } = this.#app
    // Use the small radius on a node, so that a tap does not select a nearby message instead.
    const isPrecise = event.pointerType === 'mouse' || stage.nodeAt(point, 0) !== null
    const flight = stage.flightAt(point, isPrecise ? hitRadius.mouse : hitRadius.touch)
    if (flight === null) return
    // Put the drop zones in the opposite half of the stage, to avoid accidental drops.
    byId('zones').classList.toggle('above', point.y > stage.element.clientHeight / 2)
    // Pause during the drag.
    this.#wasPlaying = this.#app.player.isPlaying
    this.#app.player.isPlaying = false
    this.#draggedId = flight.id
    this.#app.select({ flight: flight.id, property: null })
    stage.element.setPointerCapture(event.pointerId)
  }

  #onPointerMove(event: PointerEvent): void {
    const { stage } = this.#app
    const point = stage.pointOf(event)
    if (this.#lasso !== null) {
      this.#lasso.push(point)
      this.#outline.setAttribute('d', `M${this.#lasso.map(({ x, y }) => `${x} ${y}`).join('L')}Z`)
      return
    }
    if (this.#draggedId !== null && this.#pressPoint !== null) {
      if (Math.hypot(point.x - this.#pressPoint.x, point.y - this.#pressPoint.y) < dragThreshold) return
      const isSimulated = this.#app.source.kind === 'simulated'
      byId('zones').hidden = !isSimulated
      if (isSimulated) stage.dragged = { id: this.#draggedId, ...point }
      stage.hideTooltip()
      const hoveredZone = this.#zoneAt(event)
      for (const [index, zone] of [...byId('zones').children].entries())
        zone.classList.toggle('over', index === hoveredZone)
      return
    }
    this.#hover(point)
  }

  #onPointerUp(event: PointerEvent): void {
    const { stage } = this.#app
    const point = stage.pointOf(event)
    if (this.#lasso !== null) this.#finishLasso(this.#lasso)
    else if (this.#draggedId !== null) {
      const zone = zones[this.#zoneAt(event)]
      const isDrag = !byId('zones').hidden
      if (zone !== undefined && isDrag)
        this.#app.act({ kind: 'message', id: this.#draggedId, operation: zone.operation, delay: zone.delay })
      if (isDrag) this.#app.player.isPlaying = this.#wasPlaying
    } else if (this.#pressPoint !== null) {
      const node = stage.nodeAt(point, 10)
      this.#app.select(
        node === null ? { flight: null, property: null } : { node, flight: null, property: null },
      )
    }
    this.#endGesture()
  }

  #endGesture(): void {
    this.#pressPoint = null
    this.#draggedId = null
    this.#app.stage.dragged = null
    this.#lasso = null
    this.#outline.setAttribute('d', '')
    byId('zones').hidden = true
  }

  #zoneAt({ clientX, clientY }: PointerEvent): number {
    return [...byId('zones').children].findIndex((zone) => {
      const { left, right, top, bottom } = zone.getBoundingClientRect()
      return clientX >= left && clientX <= right && clientY >= top && clientY <= bottom
    })
  }

  /** Partitions the nodes inside the lasso from the rest. */
  #finishLasso(lasso: readonly Point[]): void {
    const inside = [...this.#app.stage.positions]
      .filter(([, point]) => isInside(point, lasso))
      .map(([id]) => id)
    this.isLasso = false
    this.onLassoEnd()
    const nodeCount = this.#app.view.nodes.length
    if (inside.length === 0 || inside.length === nodeCount)
      return void this.#app.announce('Draw around at least one node, but not all of them')
    this.#app.act({ kind: 'partition', groups: [inside] })
  }

  #hover(point: Point): void {
    const { stage, view } = this.#app
    const flight = stage.flightAt(point, hitRadius.mouse)
    stage.hovered = flight?.id ?? null
    if (flight !== null)
      return stage.showTooltip(
        [
          `${styleOf(flight.message).name}, ${nodeName(flight.from)} → ${nodeName(flight.to)}`,
          formatMessage(flight.message),
          ...(this.#app.source.kind === 'simulated' ? ['Drag it to delay, duplicate or drop it.'] : []),
        ],
        point,
      )
    const id = stage.nodeAt(point, 6)
    const node = id === null ? undefined : nodeOf(view, id)
    if (node === undefined) return stage.hideTooltip()
    const { status } = node
    const nodeState = nodeStateOf(node, view)
    const hint =
      status?.role === 'leader'
        ? 'Its heartbeats reset the followers’ election timers.'
        : nodeState === 'follower'
          ? 'The outer ring is its election timer. When it expires, the node starts an election.'
          : ''
    stage.showTooltip([`${nodeName(node.id)}: ${nodeState}`, describeNode(node, view), hint], point)
  }

  #hoverLogs(event: PointerEvent): void {
    const { stage, view } = this.#app
    const { left, top } = byId('log-canvas').getBoundingClientRect()
    const position = stage.logs.at(event.clientX - left, event.clientY - top)
    const node = position === null ? undefined : nodeOf(view, position.node)
    const lines = node === undefined || position === null ? null : entryTooltip(node, position.index)
    if (lines === null) return stage.hideTooltip()
    const point = stage.pointOf(event)
    stage.showTooltip(lines, { x: point.x, y: Math.min(point.y - 84, stage.element.clientHeight - 90) })
  }

  #scroll(columns: number): void {
    const { logs } = this.#app.stage
    logs.scrollOffset = Math.max(0, logs.scrollOffset + columns)
    this.#app.redraw()
  }
}

/** Returns the tooltip for a log index, or `null` if the log ends before it. */
function entryTooltip({ id, log, commit, durable }: NodeView, index: number): string[] | null {
  if (index === 1 && log.base === 1) return [`${nodeName(id)}, index 1`, 'The initial list of members.']
  if (index <= log.base)
    return [
      `${nodeName(id)}: a snapshot covers the log up to index ${log.base}`,
      'It contains the state machine and the configuration.',
    ]
  const slot = slotAt(log, index)
  if (slot === undefined) return null
  const state = index <= commit ? 'committed' : 'not known to be committed here'
  const disk = index <= durable ? 'durable' : 'not synced yet'
  return [
    `${nodeName(id)}, entry ${index} of term ${slot.term}: ${slot.text}`,
    explainEntry(slot),
    `${state}, ${disk}`,
  ]
}

function explainEntry({ kind, writes = [] }: Slot): string {
  if (kind === 'empty')
    return 'A new leader appends this entry to commit the earlier ones. It changes no value.'
  if (kind === 'change') return 'A membership change. It changes no value.'
  const keys = writes.map(({ key }) => key).join(', ')
  return writes.length === 0 ? 'A command.' : `Once committed, this command is applied to ${keys}.`
}

function isInside({ x, y }: Point, outline: readonly Point[]): boolean {
  let inside = false
  for (const [index, a] of outline.entries()) {
    const b = outline[(index + 1) % outline.length] as Point
    if (a.y > y !== b.y > y && x < ((b.x - a.x) * (y - a.y)) / (b.y - a.y) + a.x) inside = !inside
  }
  return inside
}
